package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/schema/schemaclient"
)

// The kinds of things that --prune removes.
const (
	pruneTopics   = "topics"
	pruneSettings = "settings"
	pruneACLs     = "acls"
	pruneQuotas   = "quotas"
)

var pruneKinds = []string{pruneTopics, pruneSettings, pruneACLs, pruneQuotas}

// The actions of changes.
const (
	actionCreate = "create"
	actionChange = "change"
	actionDelete = "delete"
)

// change is one difference between the file and the cluster.
type change struct {
	Action string  `json:"action"`
	Kind   string  `json:"kind"`
	Name   string  `json:"name"`
	Fields []field `json:"fields,omitempty"`
	// Warnings name effects that a person should agree to.
	Warnings []string `json:"warnings,omitempty"`
	State    string   `json:"state"`
	Error    string   `json:"error,omitempty"`
	line     int
}

// field is a value that changes. Before is nil for a new one, and After for one that is removed.
type field struct {
	Name   string  `json:"name"`
	Before *string `json:"before"`
	After  *string `json:"after"`
}

// set adds a field that has no value yet.
func (c *change) set(name string, after any) {
	c.Fields = append(c.Fields, field{name, nil, new(fmt.Sprint(after))})
}

// compare adds a field for each value that differs.
func (c *change) compare(before, after map[string]string) {
	shown := func(values map[string]string, name string) *string {
		if value, ok := values[name]; ok {
			return new(withUnit(name, value))
		}
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(merged(before, after))) {
		from, to := shown(before, name), shown(after, name)
		if from == nil || to == nil || before[name] != after[name] {
			c.Fields = append(c.Fields, field{name, from, to})
		}
	}
}

// step makes changes with one request. With dryRun, it only checks them. The refusals are by the changes' names.
type step struct {
	changes []*change
	run     func(ctx context.Context, dryRun bool) (operate.Refusals, error)
}

// single returns the step of one change.
func single(c *change, run func(ctx context.Context, dryRun bool) error) step {
	return step{[]*change{c}, func(ctx context.Context, dryRun bool) (operate.Refusals, error) {
		return nil, run(ctx, dryRun)
	}}
}

// batch collects changes of one kind, each with its part of a request.
type batch[T any] struct {
	changes []*change
	parts   []T
	weights []int
}

// The limits of a request: its changes, and the sum of their weights. A new partition has the weight 1.
const (
	maxChanges = 500
	maxWeight  = 2000
)

func (b *batch[T]) add(c *change, part T, weight int) {
	b.changes, b.parts, b.weights = append(b.changes, c), append(b.parts, part), append(b.weights, weight)
}

// steps divides the changes among requests.
func (b *batch[T]) steps(run func(context.Context, []T, bool) (operate.Refusals, error)) (all []step) {
	for from, to := 0, 0; from < len(b.parts); from = to {
		weight := b.weights[from]
		for to = from + 1; to < min(len(b.parts), from+maxChanges) && weight+b.weights[to] <= maxWeight; to++ {
			weight += b.weights[to]
		}
		changes, parts := b.changes[from:to], b.parts[from:to]
		all = append(all, step{changes, func(ctx context.Context, dryRun bool) (operate.Refusals, error) {
			var left []T // a step that a quota has throttled runs again
			for i, c := range changes {
				if c.State != stateDone {
					left = append(left, parts[i])
				}
			}
			return run(ctx, left, dryRun)
		}})
	}
	return all
}

// target is a cluster, and what may be done to it.
type target struct {
	cluster *operate.Cluster
	// openRegistry returns the same client at each call.
	openRegistry func() (*schemaclient.Client, error)
	// producer is set only for a cluster of 'chronik dev', which gets the sample records.
	producer func(...kgo.Opt) (*kgo.Client, error)
	// user is the name of the login, or "" if a certificate or a token has it.
	user  string
	prune []string
}

// plan has the steps that make a cluster equal to a file.
type plan struct {
	*target
	file        *File
	inputErrors inputErrors
	steps       []step
	notes       []string
	// shortRetentions has the operate.ShortRetentions of all changes.
	shortRetentions []string
	// extra has the things that the file lacks, by their kinds for --prune.
	extra map[string][]string
	// users are those of the new ACLs and quotas.
	users []string

	// present has the topics of the cluster, and values has the future settings of those of the file.
	present map[string]adminapi.Topic
	values  map[string]limits
	// storesAll: the cluster stores each setting of the file's topics.
	storesAll bool
}

// newPlan compares a file with a cluster, and lets the cluster check all steps. It changes nothing.
func newPlan(ctx context.Context, f *File, to *target) (*plan, error) {
	p := &plan{target: to, file: f, inputErrors: inputErrors{path: f.path}, extra: map[string][]string{}}
	for _, part := range []struct {
		key  string
		plan func(context.Context) error
	}{
		{"topics", p.planTopics},
		{"groups", p.planGroups},
		{"schemas", p.planSchemas},
		{"topics", p.planRecords},
		{"topics", p.planDeletions},
		{"quotas", p.planQuotas},
		{"acls", p.planACLs},
		{"acls", p.noteUnknownUsers},
	} {
		if err := p.refusal(f.lines[part.key], part.plan(ctx)); err != nil {
			return nil, err
		}
	}
	for _, s := range p.steps {
		refused, err := s.run(ctx, true)
		if err := p.refusal(s.changes[0].line, err); err != nil {
			return nil, err
		}
		for _, c := range s.changes {
			p.inputErrors.check(c.line, refused[c.Name])
		}
	}
	p.explainExtra()
	return p, p.inputErrors.err()
}

// isRefusal reports whether the cluster has answered that it does not carry out a request.
func isRefusal(err error) bool {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		final := !code.Retriable && code.Code != kerr.UnknownServerError.Code
		return final || code.Code == kerr.UnknownTopicOrPartition.Code || code.Code == kerr.ThrottlingQuotaExceeded.Code
	}
	status := schemaclient.StatusOf(err)
	return status >= http.StatusBadRequest && status < http.StatusInternalServerError
}

// refusal adds a refusal to the errors. It returns all other errors.
func (p *plan) refusal(line int, err error) error {
	if isRefusal(err) {
		p.inputErrors.check(line, err)
		return nil
	}
	return err
}

func (p *plan) note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// prunes reports whether a thing that the file lacks is removed.
func (p *plan) prunes(kind, thing string) bool {
	p.extra[kind] = append(p.extra[kind], thing)
	return slices.Contains(p.prune, kind)
}

// explainExtra names the things that stay although the file lacks them. It refuses to remove them because of a file
// that may be cut off.
func (p *plan) explainExtra() {
	for _, kind := range pruneKinds {
		switch things := p.extra[kind]; {
		case len(things) == 0:
		case !slices.Contains(p.prune, kind):
			p.note("not in the file, and kept without --prune=%s: %s", kind, ui.SomeOf(things))
		case !p.file.closed:
			p.inputErrors.add(0, "--prune would remove %s; to show that the file is not cut off, end it with a line of "+
				"three dots: %s", ui.SomeOf(things), endMarker)
		}
	}
}
