// Package diagnosis judges mirrors for operators. It changes nothing on either side.
//
// A fact that several answers need has one function, whose name begins with "judge" and which returns link.Findings. A
// plan shows them as warnings with their commands, a check sorts them by step, and a request is refused or warned. The
// faults of running parts come from their methods Diagnose, which also serve the cluster's health.
package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/mirror/link"
)

// Inspector answers the questions about all mirrors.
type Inspector struct {
	opt  *link.Options
	link func(name string) *link.Link
}

// New returns an Inspector. of returns the link of a mirror; nil if it has not started.
func New(opt *link.Options, of func(mirror string) *link.Link) *Inspector { return &Inspector{opt, of} }

// AddMethods adds the methods that other nodes call.
func (in *Inspector) AddMethods(methods peers.Methods) {
	methodTry.Handle(methods, in.serveTry)
	methodOldProducers.Handle(methods, in.serveOldProducers)
	methodReaders.Handle(methods, in.serveReaders)
}

// awaitLink returns this node's part of a mirror, which may just have been created or altered. It is nil if that does
// not start.
func (in *Inspector) awaitLink(ctx context.Context, name string) *link.Link {
	l := in.link(name)
	until := time.Now().Add(link.AskTimeout)
	for l == nil && time.Now().Before(until) && task.Sleep(ctx, link.LayoutSoon) {
		l = in.link(name)
	}
	return l
}

// Find returns a mirror with the named topics, or with all.
func (in *Inspector) Find(name string, topics []string) (*metadata.Mirror, []*metadata.Topic, error) {
	img := in.opt.Metadata.Image()
	m := img.Mirror(name)
	if m == nil {
		return nil, nil, notFound(fmt.Errorf("there is no mirror %q", name), "'chronik mirror status' lists them")
	}
	if len(topics) == 0 {
		return m, img.MirroredTopics(name), nil
	}
	var chosen []*metadata.Topic
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		t := img.Topic(topic)
		if t == nil || t.Mirroring == nil || t.Mirroring.Mirror != name {
			return nil, nil, notFound(fmt.Errorf("the mirror %s has no topic %q", name, topic),
				"'chronik mirror status "+name+"' shows its topics, and those that it cannot copy")
		}
		chosen = append(chosen, t)
	}
	return m, chosen, nil
}

// Choose returns the topics of an action. If it does not suit a named one, the error is for all.
func (in *Inspector) Choose(
	ctx context.Context, name string, req api.MirrorAction, verb string, possible func(*metadata.Mirroring) bool,
) ([]string, error) {
	if err := in.opt.ReadMetadata(ctx); err != nil {
		return nil, ForOperator(err)
	}
	_, topics, err := in.Find(name, req.Topics)
	if err != nil {
		return nil, err
	}
	names := []string{}
	for _, t := range topics {
		switch {
		case possible(t.Mirroring):
			names = append(names, t.Name)
		case !req.All:
			return nil, Conflict("'chronik mirror status "+name+" "+t.Name+"' shows its state",
				"cannot %s topic %s: it is %s", verb, t.Name, stateOf(t.Mirroring, true))
		}
	}
	return names, nil
}

func notFound(err error, advice string) error {
	return api.Mark(hint.With(err, advice), api.ErrNotFound)
}

// Conflict returns the error for a request that does not suit the state of a mirror.
func Conflict(advice, format string, args ...any) error {
	return api.Mark(hint.With(fmt.Errorf(format, args...), advice), api.ErrRefused)
}

// ForOperator marks an error of the metadata for the admin address.
func ForOperator(err error) error {
	refusal, ok := errors.AsType[*metadata.Error](err)
	switch {
	case err == nil:
		return nil
	case ok:
		return api.Mark(errors.New(cmp.Or(refusal.Message, refusal.Name)), api.ErrRefused)
	}
	return api.Mark(err, api.ErrUnavailable)
}

const checkAgain = "check again when the source answers"

func notReady(text, advice string, commands ...string) link.Finding {
	return link.Finding{Result: api.CheckNotReady, Text: text, Advice: advice, Commands: commands}
}

func unknown(text, advice string, commands ...string) link.Finding {
	return link.Finding{Result: api.CheckUnknown, Text: text, Advice: advice, Commands: commands}
}

func fact(text string) link.Finding { return link.Finding{Result: api.CheckReady, Text: text} }

// about returns a finding that concerns the topics; none without topics.
func about(topics []string, f link.Finding) link.Findings {
	if len(topics) == 0 {
		return nil
	}
	f.Topics = topics
	return link.Findings{f}
}

// naming returns a warning whose format has a %s for the names; none without names.
func naming(names []string, format string) []string {
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, link.List(names))}
}

// warn puts a finding into a plan, with its commands that grant permissions.
func warn(plan *api.MirrorPlan, f link.Finding) {
	plan.Warnings = append(plan.Warnings, f.String())
	plan.Grants = append(plan.Grants, f.Commands...)
}

// namesOf returns the names of the topics that meet a condition.
func namesOf(topics []*metadata.Topic, cond func(*metadata.Topic) bool) (names []string) {
	for _, t := range topics {
		if cond(t) {
			names = append(names, t.Name)
		}
	}
	return names
}

func sortedSet(texts []string) []string { return slices.Compact(slices.Sorted(slices.Values(texts))) }
