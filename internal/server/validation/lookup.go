package validation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/schema"
	"chronik/internal/schema/registry"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/schema/walk"
)

// lookupPause lies between two lookups (rule 2).
const lookupPause = 10 * time.Millisecond

// Job returns the job that asks the registry. It sleeps while there are no questions.
func (v *Validator) Job() jobs.Job {
	return jobs.Job{
		Name:    "look-up-schemas",
		Do:      v.lookUp,
		Wake:    []jobs.Event{v.asked.Wait},
		Retry:   time.Second,
		Failure: "topics with schema validation take only records whose schemas the node already knows",
		Advice:  "'chronik topic describe " + registry.Topic + "' shows whether the registry has a leader",
		Needs:   jobs.Majority,
	}
}

// lookUp asks the open questions. After a failure it also asks without any, to learn when the registry is back.
func (v *Validator) lookUp(ctx context.Context) error {
	v.mu.Lock()
	l := v.next
	if len(l.questions) == 0 && v.failure == nil {
		v.mu.Unlock()
		return nil
	}
	v.next, v.busySince = newLookup(), time.Now()
	blank := answer{lookup: v.lookups.Add(1), at: v.busySince}
	v.mu.Unlock()

	err := v.fillCache(ctx, l.questions, blank)

	v.mu.Lock()
	v.failure, v.busySince = err, time.Time{}
	v.mu.Unlock()
	close(l.done)
	task.Sleep(ctx, lookupPause)
	return err
}

// fillCache gets the answers to questions. Each is a copy of blank.
func (v *Validator) fillCache(ctx context.Context, questions []question, blank answer) error {
	verdicts, err := v.verdicts(ctx, questions)
	if err != nil {
		return err
	}
	for i, q := range questions {
		a := blank
		a.Verdict = verdicts[i]
		switch old := v.cached(q); {
		case !q.parse || !a.Holds():
		case old != nil && old.checker != nil && old.GUID == a.GUID:
			a.parsed = old.parsed
		default:
			if a.parsed, err = v.load(ctx, schemaclient.SubjectVersion{Subject: a.Subject, Version: a.Version}); err != nil {
				return err
			}
		}
		v.mu.Lock()
		v.cache.put(q, &a)
		v.mu.Unlock()
	}
	return nil
}

func (v *Validator) verdicts(ctx context.Context, questions []question) (all []registry.Verdict, _ error) {
	claims := make([]registry.Claim, len(questions))
	for i, q := range questions {
		claims[i] = registry.Claim{Subject: q.subject(), ID: q.id.Number}
		if q.id.IsGUID {
			claims[i].GUID = q.id.String()
		}
	}
	body, err := json.Marshal(claims)
	if err != nil {
		return nil, err
	}
	err = v.request(ctx, &registry.Request{Method: http.MethodPost, Path: registry.ClaimsPath, Body: body}, &all)
	if err == nil && len(all) != len(claims) {
		err = fmt.Errorf("the schema registry has answered %d of %d requests", len(all), len(claims))
	}
	return all, err
}

// request sends a request to the registry, and decodes its answer.
func (v *Validator) request(ctx context.Context, req *registry.Request, into any) error {
	req.Local = true
	a := v.opt.Ask(ctx, req)
	if a.Status == http.StatusOK {
		return codec.UnmarshalJSON(a.Body, into)
	}
	refusal := &schemaclient.Error{Status: a.Status}
	_ = codec.UnmarshalJSON(a.Body, refusal) // the status decides
	if a.Status >= http.StatusInternalServerError {
		return fmt.Errorf("%w: %w", ErrUnavailable, refusal)
	}
	return refusal
}

// load gets a version with its references, and parses it. An error means that the registry is away.
func (v *Validator) load(ctx context.Context, place schemaclient.SubjectVersion) (parsed, error) {
	texts := &textFinder{v: v}
	var s schema.Schema
	root, err := texts.ByVersion(ctx, place)
	if err == nil {
		s, err = schemaclient.Load(ctx, texts, root)
	}
	switch {
	case errors.Is(err, ErrUnavailable):
		return parsed{}, err
	case err != nil: // another registry may have stored it
		return parsed{invalid: errors.New(schemaclient.Printable(err.Error()))}, nil
	}
	return parsed{checker: s.(walk.Checker), isProtobuf: root.Format() == schema.Protobuf, textBytes: texts.bytes}, nil
}

// textFinder gets the texts of one schema, and counts their bytes.
type textFinder struct {
	v     *Validator
	bytes int
}

// ByVersion implements schemaclient.VersionFinder.
func (f *textFinder) ByVersion(ctx context.Context, p schemaclient.SubjectVersion) (*schemaclient.Schema, error) {
	var s schemaclient.Schema
	path := fmt.Sprintf("/subjects/%s/versions/%d", url.PathEscape(p.Subject), p.Version)
	err := f.v.request(ctx, &registry.Request{Method: http.MethodGet, Path: path, Query: "deleted=true"}, &s)
	f.bytes += len(s.Text)
	return &s, err
}
