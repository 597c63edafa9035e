package schemaclient

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
)

// dryRunPath is the prefix under which Chronik's registry decides a request, and changes nothing. Other registries do
// not know the path, so they cannot carry out the request by accident.
const dryRunPath = "/chronik/dry-run"

// DryRuns returns a client whose requests are dry runs, or nil if the registry has none. It needs no Close.
func (c *Client) DryRuns(ctx context.Context) (*Client, error) {
	dry := &Client{servers: slices.Clone(c.servers), http: c.http}
	dry.current.Store(c.current.Load())
	for i, s := range dry.servers {
		dry.servers[i].URL = s.URL.JoinPath(dryRunPath)
	}
	mode, err := dry.Own(ctx, Mode, "")
	switch {
	case unavailable(err) || ctx.Err() != nil:
		return nil, err
	case err != nil || mode == "":
		return nil, nil
	}
	return dry, nil
}

// writer has the requests with which an import changes its target. Client is one.
type writer interface {
	Register(ctx context.Context, s Schema, normalize bool) (int32, error)
	Delete(ctx context.Context, p SubjectVersion, permanent bool) error
	putSettings(ctx context.Context, s Setting, subject string, all Settings) error
}

// rehearsal is the writer of a dry run. The registry decides each request alone. So the rehearsal itself checks the
// references, which depend on the earlier requests.
type rehearsal struct {
	dry *Client // nil if the registry has no dry runs
	// versions are those that the target would have by now.
	versions map[SubjectVersion]*version
	// importers has the versions that refer to a version.
	importers map[SubjectVersion][]SubjectVersion
}

func newRehearsal(dry *Client, target *Contents) *rehearsal {
	r := &rehearsal{dry: dry, versions: maps.Clone(target.versions), importers: map[SubjectVersion][]SubjectVersion{}}
	for _, p := range target.subjectVersions() {
		r.add(target.versions[p])
	}
	return r
}

func (r *rehearsal) add(v *version) {
	r.versions[v.Place()] = v
	for _, target := range targets(v.Schema) {
		r.importers[target] = append(r.importers[target], v.Place())
	}
}

func refused(code int, format string, args ...any) error {
	return &Error{Status: http.StatusUnprocessableEntity, Code: code, Message: fmt.Sprintf(format, args...)}
}

func (r *rehearsal) Register(ctx context.Context, s Schema, normalize bool) (int32, error) {
	if r.dry != nil {
		if _, err := r.dry.Register(ctx, s, normalize); err != nil {
			return 0, err
		}
	}
	for _, ref := range s.References {
		if target := ref.Target(s.Subject); r.versions[target] == nil {
			return 0, refused(codeInvalidSchema, "a reference names %s, which does not exist", target)
		}
	}
	r.add(&version{Schema: &s})
	return s.ID, nil
}

func (r *rehearsal) Delete(ctx context.Context, p SubjectVersion, permanent bool) error {
	if r.dry != nil {
		err := r.dry.Delete(ctx, p, false)
		if err != nil && !HasCode(err, CodeNoSubject, CodeNoVersion, CodeSubjectDeleted, codeReferenced) {
			return err
		}
	}
	if permanent { // the placeholder, which nothing refers to
		return nil
	}
	if r.versions[p] == nil {
		return &Error{Status: http.StatusNotFound, Code: CodeNoVersion, Message: p.String() + " does not exist"}
	}
	for _, importer := range r.importers[p] {
		if !r.versions[importer].deleted {
			return refused(codeReferenced, "%s refers to %s", importer, p)
		}
	}
	r.versions[p] = &version{Schema: r.versions[p].Schema, deleted: true}
	return nil
}

func (r *rehearsal) putSettings(ctx context.Context, s Setting, subject string, all Settings) error {
	if r.dry == nil {
		return nil
	}
	return r.dry.putSettings(ctx, s, subject, all)
}

// The codes of errors that only an import handles.
const (
	codeInvalidSchema = 42201
	codeInvalidConfig = 42203
	codeReferenced    = 42206
)
