package demotion

import (
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

const (
	// stallFrom is the time without progress that is a stall. A busy node has twice as long.
	stallFrom = 2 * time.Second
	// slowFrom is the delay from which a node may be slow. One that is not degraded is reported from notableFrom on.
	slowFrom, notableFrom = 20 * time.Millisecond, 100 * time.Millisecond
	// worseFactor is how much better a majority must be (rule U2).
	worseFactor = 4
	// A busy node does one and a half times the work of the others, and this much more in a second (rule U3).
	busyBytes = 8 << 20
	busyCPU   = 250 * time.Millisecond
	// rejoinSlowFrom takes the place of slowFrom while another node rejoins. A rejoin can take hours, so it must not
	// hide every slow node.
	rejoinSlowFrom = 500 * time.Millisecond
)

// comparison has the fresh reports of the nodes, with that of this node.
type comparison struct {
	self    ident.NodeID
	reports map[ident.NodeID]*report
	// nodes is the number of all nodes of the cluster.
	nodes int
}

// finding is the trouble that a node has now. Its zero value means none.
type finding struct {
	cause, text string
	fitness     raftgroup.Fitness
	// excuse says why the node is not degraded all the same: a value of api.Degradation.KeptBecause.
	excuse  string
	notable bool
	// byRejoin: only a rejoin excuses it.
	byRejoin bool
}

// symptom is one kind of trouble.
type symptom struct {
	cause   string
	fitness raftgroup.Fitness
	// text has a place for the delay.
	text  string
	delay func(c *comparison, node ident.NodeID) delay
	busy  func(c *comparison) bool
}

// symptoms has the worst first. A slow process comes before the other delays, because it causes them.
var symptoms = []symptom{
	{
		api.DiskStalled, raftgroup.Stalled, "its disk has not finished a write for %s",
		inReport(func(r *report) delay { return r.Data.Stall }), (*comparison).diskIsBusy,
	},
	{
		api.DiskStalled, raftgroup.Stalled, "the disk of its raftlog has not finished a write for %s",
		inReport(func(r *report) delay { return r.Log.Stall }), (*comparison).diskIsBusy,
	},
	{
		api.NetworkStalled, raftgroup.Stalled, "only small packets have passed between it and the other nodes for %s",
		onMostLinks(func(d device) delay { return d.Stall }), func(*comparison) bool { return false },
	},
	{
		api.ProcessSlow, raftgroup.Slow, "its process waits %s for a CPU",
		inReport(func(r *report) delay { return r.Process }), (*comparison).cpuIsBusy,
	},
	{
		api.DiskSlow, raftgroup.Slow, "its disk takes %s for a small write",
		inReport(func(r *report) delay { return r.Data.Slow }), (*comparison).diskIsBusy,
	},
	{
		api.DiskSlow, raftgroup.Slow, "the disk of its raftlog takes %s for a small write",
		inReport(func(r *report) delay { return r.Log.Slow }), (*comparison).diskIsBusy,
	},
	{
		api.NetworkSlow, raftgroup.Slow, "its network delays messages by %s on average",
		onMostLinks(func(d device) delay { return d.Slow }), (*comparison).networkIsBusy,
	},
}

func inReport(of func(*report) delay) func(*comparison, ident.NodeID) delay {
	return func(c *comparison, node ident.NodeID) delay { return of(c.reports[node]) }
}

// onMostLinks returns the delay that more than half of a node's connections have, in either direction. One bad
// connection does not show which of its ends is at fault.
func onMostLinks(of func(device) delay) func(*comparison, ident.NodeID) delay {
	return func(c *comparison, node ident.NodeID) delay {
		var lows, highs []time.Duration
		for other, r := range c.reports {
			if other != node {
				here, there := of(c.reports[node].Links[other]), of(r.Links[node])
				lows = append(lows, max(here.Low, there.Low))
				highs = append(highs, max(here.High, there.High))
			}
		}
		return delay{Low: lowerMedian(lows), High: lowerMedian(highs)}
	}
}

func lowerMedian[T ~int64](values []T) T {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[(len(values)-1)/2]
}

// diagnose returns the worst trouble that makes this node degraded, or else the worst that has an excuse.
func (c *comparison) diagnose() (excused finding) {
	for i := range symptoms {
		switch f := c.check(&symptoms[i]); {
		case f.cause == "":
		case f.excuse == "":
			return f
		case excused.cause == "" || (f.notable && !excused.notable):
			excused = f
		}
	}
	return excused
}

func (c *comparison) check(s *symptom) finding {
	own := s.delay(c, c.self).Low
	stall := s.fitness == raftgroup.Stalled
	if own < slowFrom || (stall && own < stallFrom) {
		return finding{}
	}
	f := finding{cause: s.cause, fitness: s.fitness, text: fmt.Sprintf(s.text, timeText(own))}
	f.notable = own >= notableFrom
	better := 0
	for node := range c.reports {
		if node != c.self && s.delay(c, node).High <= own/worseFactor {
			better++
		}
	}
	switch {
	case len(c.reports)-1 <= c.nodes/2:
		f.excuse = api.KeptWithoutComparison
	case better <= c.nodes/2:
		f.excuse = api.KeptLikeOthers
	case s.busy(c) && (!stall || own < 2*stallFrom):
		f.excuse = api.KeptBusy
	}
	if f.excuse == "" && c.rejoinExplains(own, stall) {
		f.excuse, f.byRejoin = api.KeptBusy, true
	}
	return f
}

// rejoinExplains reports whether a rejoin accounts for a delay of this node (rule U3). Its work need not show in the
// load: small replicas cost mainly syncs and round trips, on the node that rejoins and on the leaders that send to it.
func (c *comparison) rejoinExplains(own time.Duration, stall bool) bool {
	if c.reports[c.self].Rejoining {
		return !stall || own < 2*stallFrom
	}
	for _, r := range c.reports {
		if r.Rejoining {
			return own < rejoinSlowFrom
		}
	}
	return false
}

func timeText(d time.Duration) string {
	if d < stallFrom {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%d s", int(d.Seconds()))
}

// worksMore implements rule U3 for one kind of work.
func (c *comparison) worksMore(of func(Work) int64, margin int64) bool {
	var others []int64
	for node, r := range c.reports {
		if node != c.self {
			others = append(others, of(r.Load))
		}
	}
	return of(c.reports[c.self].Load) > lowerMedian(others)*3/2+margin
}

func (c *comparison) cpuIsBusy() bool {
	return c.worksMore(func(w Work) int64 { return int64(w.CPU) }, int64(busyCPU))
}

// isLateFromWork reports whether the node's own work makes its process late, and with it all that the process times.
func (c *comparison) isLateFromWork() bool {
	return c.reports[c.self].Process.High >= slowFrom/worseFactor && c.cpuIsBusy()
}

func (c *comparison) diskIsBusy() bool {
	return c.worksMore(func(w Work) int64 { return w.DiskBytes }, busyBytes) || c.isLateFromWork()
}

func (c *comparison) networkIsBusy() bool {
	return c.worksMore(func(w Work) int64 { return w.NetworkBytes }, busyBytes) || c.isLateFromWork()
}
