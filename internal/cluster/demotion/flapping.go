package demotion

import (
	"fmt"
	"math"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/raft/transport"
)

// A node cannot count its own outages, because a crash erases its memory. So each node counts those of its peers and
// reports them, and the view of most of them decides (rule U7).
const (
	// confirmOutage is the number of this node's rounds in which a peer's report must be stale. With freshFor, that
	// is about 2 s. Unlike a time, the count stands still while this process does.
	confirmOutage = 3
	// flappingFrom is the first outage that is followed by a wait. A crash and the reboot for its repair are not.
	flappingFrom = 3
)

// outages is the history of one peer's outages. It outlasts the peer's restarts.
type outages struct {
	probation
	count       int
	staleRounds int
}

// flapping is what a report says about a peer that has to wait.
type flapping struct {
	Outages int           `json:"outages"`
	Left    time.Duration `json:"left"`
}

// addStaleRound takes a round in which the peer was silent.
func (o *outages) addStaleRound() {
	o.staleRounds++
	if o.staleRounds < confirmOutage {
		return
	}
	if o.staleRounds == confirmOutage {
		o.addOutage()
	}
	o.troubleAt = time.Now()
}

// addCrash takes a restart without a clean stop. It counts even if it was too quick for a silence.
func (o *outages) addCrash() {
	if o.staleRounds < confirmOutage {
		o.addOutage()
		o.troubleAt = time.Now()
	}
	o.staleRounds = 0
}

// addOutage doubles the wait only after a relapse. An outage during the wait harms no client, and only restarts it.
func (o *outages) addOutage() {
	if o.left() > 0 {
		o.count++
		return
	}

	o.recoveredAt = o.troubleAt.Add(o.wait)
	if time.Since(o.recoveredAt) >= forgetAfter {
		o.count, o.wait = 0, 0
	}
	o.count++
	if o.count >= flappingFrom {
		o.begin()
	}
}

// countOutages updates the history of each peer, and returns those that have to wait. j.mu is held.
func (j *Judge) countOutages(hearsMajority bool) map[ident.NodeID]flapping {
	waiting := map[ident.NodeID]flapping{}
	for node, p := range j.peers {
		switch {
		case p.isFresh() || p.report.Stopping:
			p.outages.staleRounds = 0
		case hearsMajority: // otherwise the outage may be this node's own
			p.outages.addStaleRound()
		}
		if left := p.outages.left(); left > 0 {
			waiting[node] = flapping{Outages: p.outages.count, Left: left}
		}
	}
	return waiting
}

// agreedFlapping returns the wait that more than half of a node's peers ask for. One bad link does not show which of
// its ends is at fault.
func agreedFlapping(reports map[ident.NodeID]*report, node ident.NodeID) flapping {
	var counts []int64
	var waits []time.Duration
	for other, r := range reports {
		if other != node {
			counts, waits = append(counts, int64(r.Flapping[node].Outages)), append(waits, r.Flapping[node].Left)
		}
	}
	return flapping{Outages: int(lowerMedian(counts)), Left: min(lowerMedian(waits), longestWait)}
}

// publishFlapping makes the result of rule U7 available to Flapping. j.mu is held.
func (j *Judge) publishFlapping(nodes []ident.NodeID) {
	reports := j.reports(claimLasts)
	waiting := slices.DeleteFunc(slices.Clone(nodes), func(n ident.NodeID) bool {
		return agreedFlapping(reports, n).Left <= 0
	})
	j.flapping.Store(&waiting)
}

// Flapping reports whether a node has had repeated outages, and gets no leaderships back yet. It takes no lock.
func (j *Judge) Flapping(node ident.NodeID) bool { return slices.Contains(*j.flapping.Load(), node) }

// degradation returns what operators are told, or nil.
func (f flapping) degradation() *api.Degradation {
	if f.Left <= 0 {
		return nil
	}
	return &api.Degradation{
		Cause: api.Flapping, Text: fmt.Sprintf("it was unreachable %d times", f.Outages),
		RecoverySeconds: int(math.Ceil(f.Left.Seconds())),
	}
}

// AnnounceStop tells the peers that this node stops on request. It hands its leaderships over, so that is no outage.
func (j *Judge) AnnounceStop() {
	j.mu.Lock()
	j.stopping = true
	last := *j.own
	j.mu.Unlock()

	// The stop may end before the next round.
	last.Started, last.Stopping = j.started, true
	frame := last.encode()
	for _, node := range j.receivers() {
		j.opt.Sender.Send(node, transport.Control, frame)
	}
}
