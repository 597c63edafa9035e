//go:build integration

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/finding"
	"chronik/internal/base/task"
)

const (
	layoutEvery  = 11 // seeds
	layoutRounds = 3
	// noticedWithin is the time after which the nodes must know of a fault. A slow disk takes longest.
	noticedWithin = 15 * time.Second
	// writtenWithin is the time after which a write counts as halted.
	writtenWithin = 15 * time.Second
	// These counts are in the result of every run, so that a sweep notices if one stays 0.
	stopsAllowed = "stops allowed during faults"
	stopsHalted  = "refused stops that halted writes"
)

// hasLayout reports whether a run has the part layout. Like overload, it yields to the parts that are asked for.
func (o *options) hasLayout() bool {
	if o.always[0] == "" && o.plan == nil {
		return o.seed%layoutEvery == 0
	}
	return slices.Contains(o.always, "layout")
}

// layoutRun is a run that compares the answers of health and may-stop with what clients then really get.
type layoutRun struct {
	w   *world
	rng *rand.Rand
	// writes has a write to each Raft group, by the name of the group.
	writes map[string]write
	// attempts makes each write differ from the ones before.
	attempts int
}

type write struct {
	options []kgo.Opt
	do      operation
}

// newLayout gives the world 3 to 12 nodes with the default timeouts, in up to four zones of any size.
func newLayout(w *world) *layoutRun {
	l := &layoutRun{w: w, rng: w.rand("layout")}
	w.check, w.load = newChecker(w), newPlainLoad(w)
	nodes, zones := cmp.Or(w.opt.nodes, 3+l.rng.IntN(10)), l.rng.IntN(5)
	var racks []string
	for id := 1; id <= nodes; id++ {
		n := newNode(w, id, nodes)
		n.cfg.Raft.ElectionTimeout = config.Default().Raft.ElectionTimeout
		if zones > 0 {
			n.cfg.Node.Rack = fmt.Sprint("zone-", l.rng.IntN(zones))
		}
		w.nodes, racks = append(w.nodes, n), append(racks, n.cfg.Node.Rack)
	}
	w.say("layout", "nodes", nodes, "zones", racks)
	return l
}

func (l *layoutRun) run() {
	if !l.w.load.create(timedTopic, int32(len(l.w.nodes)), nil) {
		return
	}
	l.defineWrites()
	for round := 0; round < layoutRounds && l.awaitCalm(); round++ {
		if !l.w.opt.skip[round] {
			l.round(l.w.rand(fmt.Sprint("round ", round)))
		}
	}
	l.awaitCalm()
}

func (l *layoutRun) defineWrites() {
	l.writes = map[string]write{
		"__meta":                {do: changeSetting},
		"__consumer_offsets-0":  {[]kgo.Opt{kgo.MaxVersions(kversion.V3_7_0())}, commitOffset},
		"__transaction_state-0": {transactional(timedTopic, kversion.Stable()), initTransactions},
	}
	for p := range len(l.w.nodes) {
		l.writes[fmt.Sprint(timedTopic, "-", p)] = write{
			// An idempotent producer would need the metadata's majority for its id.
			[]kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite()},
			func(ctx context.Context, cl *kgo.Client, _ int) error { return writeTimed(ctx, cl, p) },
		}
	}
}

func initTransactions(ctx context.Context, cl *kgo.Client, _ int) error {
	_, _, err := cl.ProducerID(ctx)
	return err
}

// awaitCalm waits until the cluster is healthy and any one node may stop. So a model that always says no fails, too.
func (l *layoutRun) awaitCalm() bool {
	var err error
	for began := time.Now(); time.Since(began) < convergence && !l.w.failed(); l.pass(time.Second) {
		if err = l.calm(); err == nil {
			return true
		}
	}
	l.w.fail("converges", "without faults: %v", err)
	return false
}

func (l *layoutRun) calm() error {
	n := l.w.nodes[l.rng.IntN(len(l.w.nodes))]
	h, _ := n.verdict()
	if !h.Healthy || !h.Survival.AnyNode {
		return fmt.Errorf("node %d: %+v; %+v", n.id, h.Problems, h.Survival)
	}
	if check, err := n.mayStop([]int32{int32(n.id)}); !check.Safe {
		return fmt.Errorf("node %d may not stop: %+v, %w", n.id, check.Risks, err)
	}
	return nil
}

func (l *layoutRun) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && !l.w.failed(); {
		time.Sleep(time.Second)
		l.w.check.step()
	}
}

func (n *node) mayStop(nodes []int32) (api.StopCheck, error) {
	src := n.source()
	if src == nil {
		return api.StopCheck{}, errors.New("down")
	}
	return src.MayStop(context.Background(), api.StopQuestion{Nodes: nodes})
}

// round begins some faults, checks the verdicts, and then stops a node or a zone.
func (l *layoutRun) round(rng *rand.Rand) {
	l.w.count("fault round", 1)
	endFaults := l.disturb(rng)
	l.pass(noticedWithin)
	verdicts := task.Map(l.w.nodes, func(n *node) api.Health {
		h, _ := n.verdict()
		return h
	})
	halted := l.halted()
	for i, h := range verdicts {
		l.checkVerdict(l.w.nodes[i], h, halted)
	}

	stop, promise := l.chooseStop(rng)
	l.w.say("nodes stop", "nodes", stop, "promise", promise)
	restart := l.stop(stop, rng.IntN(2) == 0)
	defer restart()
	defer endFaults() // first, because no node starts on a hanging disk
	l.pass(time.Second)
	after := l.halted()
	maps.DeleteFunc(after, func(group string, _ error) bool { return halted[group] != nil })
	switch {
	case promise != "" && len(after) > 0:
		l.w.fail("an allowed stop halts no write", "%s, and the stop of %v has halted %v", promise, stop, after)
	case promise != "":
		l.w.count(stopsAllowed, 1)
	case len(after) > 0:
		l.w.count(stopsHalted, 1)
	}
}

// disturb begins faults of links and of nodes. The returned function ends them.
func (l *layoutRun) disturb(rng *rand.Rand) (end func()) {
	var faults []*fault
	for range rng.IntN(len(l.w.nodes)) {
		faults = append(faults, newFault(l.w, rng, []string{"cut", "cut", "hole"}))
	}
	kinds := []string{"kill", "pause", "isolate", "hung-data", "hung-data", "slow-data", "narrow-in", "narrow-out"}
	for _, i := range rng.Perm(len(l.w.nodes))[:rng.IntN(3)] {
		f := newFault(l.w, rng, kinds)
		f.node, f.n = i+1, f.n&^1 // clients reach an isolated node
		faults = append(faults, f)
	}

	var ends []func()
	for _, f := range faults {
		f.span = time.Hour
		ends = append(ends, f.begin())
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// halted writes to each Raft group with new clients. It returns the last errors of those that have taken no write.
func (l *layoutRun) halted() map[string]error {
	l.attempts++
	groups := slices.Sorted(maps.Keys(l.writes))
	errs := task.Map(groups, func(group string) (err error) {
		for began := time.Now(); time.Since(began) < writtenWithin; time.Sleep(timedPause) {
			if err = l.attempt(l.writes[group]); err == nil {
				break
			}
		}
		return err
	})
	halted := map[string]error{}
	for i, err := range errs {
		if err != nil {
			halted[groups[i]] = err
		}
	}
	l.w.say("halted", "groups", slices.Sorted(maps.Keys(halted)))
	return halted
}

func (l *layoutRun) attempt(wr write) error {
	cl := l.w.client(wr.options...)
	defer func() { go cl.Close() }()
	ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
	defer cancel()
	done := make(chan error, 1) // the client ignores ctx while a request is on its way
	go func() { done <- wr.do(ctx, cl, l.attempts) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checkVerdict compares the verdict of a node with the writes.
func (l *layoutRun) checkVerdict(n *node, h api.Health, halted map[string]error) {
	if h.Healthy && len(halted) > 0 {
		l.w.fail("healthy means that writes succeed", "node %d says %q, but these halt: %v", n.id, h.Summary, halted)
	}
	// A node on the minority's side cannot know more. Small entries may pass a stalled network.
	uninformed := func(n api.NodeHealth) bool {
		return (n.State != api.NodeUp && l.w.nodes[n.Node-1].current() != nil) ||
			(n.Degradation.Stalled() && n.Degradation.Cause == api.NetworkStalled)
	}
	for _, p := range h.Problems {
		if p.Kind != finding.NoMajority.Name || slices.ContainsFunc(h.Nodes, uninformed) {
			continue
		}
		for _, group := range p.RaftGroups {
			if halted[group] == nil {
				l.w.fail("a group without a majority takes no write", "%s does, but node %d says: %s", group, n.id, p.Text)
			}
		}
	}
}

// chooseStop chooses a node, two nodes or a zone. It asks all nodes about several stops and mostly takes one that is
// allowed, because a wrong yes is the dangerous answer. promise says who has allowed it.
func (l *layoutRun) chooseStop(rng *rand.Rand) (nodes []int32, promise string) {
	for range 1 + rng.IntN(4) {
		first, zone := l.w.nodes[rng.IntN(len(l.w.nodes))], ""
		nodes = []int32{int32(first.id)}
		switch rng.IntN(4) {
		case 0:
			zone = first.cfg.Node.Rack
		case 1:
			nodes = append(nodes, int32(1+first.id%len(l.w.nodes)))
		}
		for _, n := range l.w.nodes {
			if zone != "" && n != first && n.cfg.Node.Rack == zone {
				nodes = append(nodes, int32(n.id))
			}
		}
		answers := task.Map(l.w.nodes, func(n *node) string { return n.allows(nodes, zone) })
		if promise := cmp.Or(answers...); promise != "" {
			return nodes, promise
		}
	}
	return nodes, ""
}

// allows returns the words with which a node promises that a stop halts no write, "" if it does not.
func (n *node) allows(nodes []int32, zone string) string {
	if check, _ := n.mayStop(nodes); check.Safe {
		return fmt.Sprintf("node %d says that they may stop", n.id)
	}
	h, _ := n.verdict()
	if s := h.Survival; s != nil && ((s.AnyNode && len(nodes) == 1) || (s.AnyZone && zone != "")) {
		return fmt.Sprintf("node %d says that %s", n.id, s.Text)
	}
	return ""
}

// stop ends nodes, by a signal or by a power loss. The returned function starts them again.
func (l *layoutRun) stop(ids []int32, graceful bool) (restart func()) {
	for _, id := range ids {
		n := l.w.nodes[id-1]
		n.hold()
		if graceful {
			go n.stop() // it may wait for its disk
		} else {
			n.kill(0)
		}
	}
	return func() {
		for _, id := range ids {
			l.w.nodes[id-1].kill(100)
			l.w.nodes[id-1].release()
		}
	}
}
