package apply

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	schemacli "chronik/internal/cli/schema"
	"chronik/internal/schema"
	"chronik/internal/schema/schemaclient"
)

// subject is an entry of schemas. The one without a name has the level of the whole registry.
type subject struct {
	name     string
	line     int
	level    string
	versions []*version
	// listed: the file has the key versions, so the number in a reference counts in this list.
	listed bool
	// rank is higher than that of each subject to which this one refers. It is -1 while it is computed.
	rank int
}

type version struct {
	schemaclient.Schema
	line int
	// number is that of the version in the registry, or 0 while the registry lacks it.
	number int32
}

// levels are the compatibility levels. The first is the default.
var levels = []string{
	"BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE",
}

func (r *fileReader) level(n *yaml.Node) string {
	level := strings.ToUpper(r.text(n, "compatibility"))
	if level != "" && !slices.Contains(levels, level) {
		r.add(n.Line, "compatibility: %q is not one of %s", n.Value, strings.Join(levels, ", "))
	}
	return level
}

var versionKeys = []string{"file", "schema", "format", "references"}

func (r *fileReader) subject(p pair) {
	s, what := &subject{name: schema.Qualify(schema.DefaultContext, p.name), line: p.key.Line}, "subject "+p.name
	r.once(s.line, "subject "+s.name)
	before := len(r.list)
	f := r.fields(p.value, what, append([]string{"compatibility", "versions"}, versionKeys...)...)
	s.level, s.listed = r.level(f["compatibility"]), f["versions"] != nil
	single := slices.ContainsFunc(versionKeys, func(key string) bool { return f[key] != nil })
	switch {
	case s.listed && single:
		r.add(s.line, "%s has versions, so %s belong into that list", what, strings.Join(versionKeys, ", "))
	case s.listed:
		for _, n := range r.items(f["versions"], "versions") {
			s.versions = append(s.versions, r.version(s, n.Line, r.fields(n, "a version", versionKeys...)))
		}
	case single:
		s.versions = append(s.versions, r.version(s, s.line, f))
	case s.level == "" && len(r.list) == before:
		r.add(s.line, "%s needs a file, a schema, versions or a compatibility", what)
	}
	r.subjects = append(r.subjects, s)
}

// version reads one schema. After an error, it has no text.
func (r *fileReader) version(s *subject, line int, f map[string]*yaml.Node) *version {
	v, before := &version{line: line}, len(r.list)
	name, inline := r.text(f["file"], "file"), f["schema"]
	switch {
	case (f["file"] == nil) == (inline == nil):
		r.add(line, "a schema needs either the key file or the key schema")
	case name != "":
		data, err := r.open(name)
		if err == nil {
			v.Text, err = schemacli.ReadText(bytes.NewReader(data), name)
		}
		r.check(f["file"].Line, err)
	case inline != nil && inline.Kind != yaml.ScalarNode:
		v.Text = string(r.appendJSON(nil, inline))
	default:
		v.Text = r.text(inline, "schema")
	}
	format := schema.Format(strings.ToUpper(r.text(f["format"], "format")))
	v.Subject, v.Type = s.name, cmp.Or(format, schemacli.FormatOf(name, v.Text))
	if len(r.list) == before && !slices.Contains(schema.Formats, v.Type) {
		r.add(cmp.Or(f["format"], inline, f["file"]).Line, "the schema needs a format: avro, json or protobuf")
	}
	if format == "" && v.Type == schema.JSON {
		r.check(f["file"].Line, schemacli.CheckJSONFile(name, v.Text, "'format: json'"))
	}
	for _, p := range r.pairs(f["references"], "references") {
		place, err := schemacli.ParsePlace(r.text(p.value, "the reference "+p.name))
		r.check(p.key.Line, err)
		v.References = append(v.References, schemaclient.Reference{Name: p.name, SubjectVersion: place})
	}
	if len(r.list) > before {
		v.Text, v.References = "", nil
	}
	return v
}

// finder finds the versions that references name. The first version of a subject in the file has the number
// firstInFile, and the following ones count down from there. Higher numbers are those of the registry.
type finder struct {
	subjects map[string]*subject
	registry *schemaclient.Client // nil while a file is read
}

const firstInFile = schemaclient.Latest - 1

// errNotYet means that a schema cannot be parsed while the file is read. The reason is reported elsewhere.
var errNotYet = errors.New("the version is not known yet")

func newFinder(f *File, registry *schemaclient.Client) *finder {
	subjects := map[string]*subject{}
	for _, s := range f.subjects {
		subjects[s.name] = s
	}
	return &finder{subjects, registry}
}

// inFile returns the version of the file at a place, or nil.
func (f *finder) inFile(p schemaclient.SubjectVersion) *version {
	if p.Version > firstInFile {
		return nil
	}
	return f.subjects[p.Subject].versions[firstInFile-p.Version]
}

// ByVersion implements schemaclient.VersionFinder.
func (f *finder) ByVersion(ctx context.Context, p schemaclient.SubjectVersion) (*schemaclient.Schema, error) {
	switch v := f.inFile(p); {
	case v != nil && v.Text != "":
		return &v.Schema, nil
	case v == nil && f.registry != nil:
		return f.registry.ByVersion(ctx, p)
	}
	return nil, errNotYet
}

// linkSchemas lets references name the versions of the file, sorts the subjects, and parses the schemas.
func (r *fileReader) linkSchemas() {
	find := newFinder(r.File, nil)
	for _, s := range r.subjects {
		r.link(find, s)
	}
	slices.SortStableFunc(r.subjects, func(a, b *subject) int { return a.rank - b.rank })
	for _, s := range r.subjects {
		for _, v := range s.versions {
			_, err := schemaclient.Load(context.Background(), find, &v.Schema)
			if err != nil && v.Text != "" && !errors.Is(err, errNotYet) {
				r.add(v.line, "subject %s: %v", s.name, err)
			}
		}
	}
}

func (r *fileReader) link(find *finder, s *subject) {
	if s.rank != 0 {
		return
	}
	rank := 1
	if len(s.versions) > 0 { // the level of a context comes before its subjects
		rank = 2
	}
	s.rank = -1
	for _, v := range s.versions {
		for i := range v.References {
			ref := &v.References[i]
			to := find.subjects[ref.Target(s.name).Subject]
			if to == nil || len(to.versions) == 0 || (!to.listed && ref.Version != schemaclient.Latest) {
				continue
			}
			r.link(find, to)
			switch count := int32(len(to.versions)); {
			case to.rank < 0:
				r.add(v.line, "the references of %s and %s form a circle", s.name, to.name)
				v.Text = ""
			case ref.Version > count:
				r.add(v.line, "the reference %s: the file lists only %d versions of %s", ref.Name, count, to.name)
			case ref.Version == schemaclient.Latest:
				ref.Version = firstInFile - (count - 1)
			default:
				ref.Version = firstInFile - (ref.Version - 1)
			}
			rank = max(rank, to.rank+1)
		}
	}
	s.rank = rank
}
