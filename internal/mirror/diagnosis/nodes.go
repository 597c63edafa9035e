package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
)

// This file asks all nodes whether they reach a source, and which of their clients a request concerns.

// methodTry asks a node to connect to all brokers of a source.
var methodTry = peers.Method[metadata.Mirror, api.MirrorAttempt]{Name: "mirror.try", Timeout: link.AskTimeout}

func (in *Inspector) serveTry(ctx context.Context, m metadata.Mirror) (api.MirrorAttempt, error) {
	a := api.MirrorAttempt{Node: int32(in.opt.Node)}
	if err := in.try(ctx, &m, &a); err != nil {
		a.Error, a.Unusable = err.Error(), errors.Is(err, source.ErrUnusable)
	}
	return a, nil
}

func (in *Inspector) try(ctx context.Context, m *metadata.Mirror, a *api.MirrorAttempt) error {
	if err := metadata.CheckMirrorName(m.Name); err != nil {
		return err
	}
	login, err := in.opt.Login(m.Name)
	if err != nil {
		return err
	}
	if login != nil {
		a.Login, a.Warnings = true, login.Warnings
	}
	src, err := in.opt.Connect(m)
	if err != nil {
		return err
	}
	defer src.Close()
	if err := dialAll(ctx, src, m.From, false, a); err != nil {
		return err
	}
	layout, err := src.Layout(ctx, []string{})
	if err != nil {
		return err
	}
	a.Brokers = len(layout.Brokers)
	if err := dialAll(ctx, src, slices.Sorted(maps.Values(layout.Brokers)), true, a); err != nil {
		return fmt.Errorf("a broker that the source names: %w", err)
	}
	return nil
}

// dialAll connects to the addresses and notes their cluster id. Unless each is needed, one that answers is enough.
func dialAll(ctx context.Context, src *source.Client, addrs []string, each bool, a *api.MirrorAttempt) (first error) {
	type result struct {
		cluster       string
		err, unusable error
	}
	answered := false
	for i, r := range task.Map(addrs, func(addr string) result {
		conn, err := src.Dial(ctx, addr)
		if err != nil {
			return result{err: err}
		}
		defer func() { _ = conn.Close() }()
		return result{cluster: conn.Cluster, unusable: conn.Usable()}
	}) {
		first = cmp.Or(first, r.err)
		answered = answered || r.err == nil
		a.Cluster = cmp.Or(a.Cluster, r.cluster)
		switch {
		case r.unusable != nil:
			return r.unusable
		case r.err == nil && r.cluster != a.Cluster:
			return fmt.Errorf("%s has the cluster id %s, other addresses have %s", addrs[i], r.cluster, a.Cluster)
		}
	}
	if answered && !each {
		return nil
	}
	return first
}

// TryAll tries the source from every node that runs. It fills in the mirror's cluster id and whether it has a login.
func (in *Inspector) TryAll(ctx context.Context, m *metadata.Mirror, plan *api.MirrorPlan) {
	img := in.opt.Metadata.Image()
	absent := in.opt.Absent(img)
	nodes := slices.DeleteFunc(in.opt.Nodes(), func(n ident.NodeID) bool { return slices.Contains(absent, n) })
	if len(absent) > 0 {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("the nodes %v are unreachable, and have not tried it",
			absent))
	}
	for _, r := range methodTry.AskEach(ctx, in.opt.Self, nodes, *m) {
		if r.Err != nil {
			r.Answer = api.MirrorAttempt{Node: int32(r.Node), Error: r.Err.Error()}
		}
		plan.Nodes = append(plan.Nodes, r.Answer)
		for _, text := range r.Answer.Warnings {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("node %d: %s", r.Node, text))
		}
	}
	first := plan.Nodes[0]
	some := func(cond func(api.MirrorAttempt) bool) bool { return slices.ContainsFunc(plan.Nodes, cond) }
	switch {
	case some(func(a api.MirrorAttempt) bool { return a.Error != "" }):
		plan.Errors = append(plan.Errors, "not every node can use the source")
	case some(func(a api.MirrorAttempt) bool { return a.Login != first.Login }):
		plan.Errors = append(plan.Errors, "only some nodes have the file "+m.Name+".properties in mirror.clients")
	case some(func(a api.MirrorAttempt) bool { return a.Cluster != first.Cluster }):
		plan.Errors = append(plan.Errors, "the addresses lead the nodes to different clusters")
	case first.Cluster == img.ClusterID:
		plan.Errors = append(plan.Errors, "the addresses lead to this cluster itself")
	}
	m.Cluster, m.Login, plan.Cluster = first.Cluster, first.Login, first.Cluster
}

// methodOldProducers asks a node for the topics to which producers with the ids of a release before 0.6 write.
// Such a producer keeps its id through all upgrades of the nodes, until it restarts.
var methodOldProducers = peers.Method[struct{}, []string]{Name: "mirror.old_producers", Timeout: link.ReportTimeout}

// activeWithin is the time within which a producer that still runs has probably written.
const activeWithin = time.Hour

func (in *Inspector) serveOldProducers(context.Context, struct{}) (topics []string, _ error) {
	img := in.opt.Metadata.Image()
	for _, p := range in.opt.Partitions.Led() {
		mp := img.Partition(p.RaftGroup)
		if mp == nil || mp.FirstTerm != 0 {
			continue
		}
		for _, producer := range p.Producers() {
			if producer.ID < img.NextProducerID && producer.Idle < activeWithin {
				topics = append(topics, mp.Topic)
				break
			}
		}
	}
	return topics, nil
}

// OldProducers returns a warning if producers may have the same ids as those of a source (rule M13).
func (in *Inspector) OldProducers(ctx context.Context) []string {
	var topics []string
	for _, r := range methodOldProducers.AskAll(ctx, in.opt.Self, struct{}{}) {
		topics = append(topics, r.Answer...) // a node that does not answer leads nothing
	}
	if len(topics) == 0 {
		return nil
	}
	slices.Sort(topics)
	return []string{"producers of these topics have ids from before release 0.6, which the source may have given " +
		"out, too: " + link.List(slices.Compact(topics)) + ". Restart them before they write to a topic of the mirror"}
}
