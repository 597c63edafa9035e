package raftgroup

import (
	"fmt"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
)

// testOffer is the offer of a snapshot at index by a leader whose log begins at first.
func testOffer(from ident.NodeID, first, index ident.Index) *raftwire.Offer {
	return &raftwire.Offer{First: first, Snapshot: snapshot.Offer{Index: index, Sources: []snapshot.OfferSource{{Node: from}}}}
}

// TestInstallSteps lists every transition of an install. Each event that is not listed for a step must be
// a broken invariant.
func TestInstallSteps(t *testing.T) {
	current := testOffer(1, 50, 100)
	sameLeader, newLeader, tooFar := testOffer(1, 50, 110), testOffer(2, 101, 120), testOffer(2, 102, 120)
	inst := &install{index: 100}
	idle, recording, switching := receiving{}, receiving{step: stepRecording}, receiving{step: stepSwitching}
	fetching, staged := receiving{step: stepFetching, offer: current}, receiving{step: stepStaged, staged: inst}
	fetchingNext := receiving{step: stepFetching, offer: current, next: tooFar}
	leftover := receiving{step: stepLeftover, offer: current}
	discarding, discardingNext := receiving{step: stepDiscarding}, receiving{step: stepDiscarding, next: tooFar}
	closed := receiving{step: stepClosed}
	fetch := func(o *raftwire.Offer) receiving { return receiving{step: stepFetching, offer: o} }
	table := []struct {
		from  receiving
		event installEvent
		offer *raftwire.Offer
		to    receiving
		do    installAction
	}{
		// The way of a node that returns with an old disk.
		{idle, offerArrived, current, fetching, startFetch},
		{fetching, fetchDone, nil, staged, passToRaft},
		{staged, raftAccepted, nil, recording, doNothing},
		{recording, recordDurable, nil, switching, switchState},
		{switching, stateSwitched, nil, idle, doNothing},
		// The same offer again, and another one.
		{fetching, offerArrived, testOffer(1, 60, 100), fetching, doNothing},
		{leftover, offerArrived, tooFar, fetch(tooFar), startFetch},
		{
			fetching, offerArrived, sameLeader,
			receiving{step: stepFetching, offer: current, next: sameLeader},
			cancelFetch,
		},
		{fetching, offerArrived, newLeader, receiving{step: stepFetching, offer: current, next: newLeader}, doNothing},
		{fetching, offerArrived, tooFar, fetchingNext, cancelFetch},
		{
			fetchingNext, offerArrived, sameLeader,
			receiving{step: stepFetching, offer: current, next: sameLeader},
			cancelFetch,
		},
		{staged, offerArrived, newLeader, staged, passToRaft},
		{staged, offerArrived, tooFar, fetch(tooFar), startFetch},
		{recording, offerArrived, tooFar, recording, doNothing},
		{switching, offerArrived, tooFar, switching, doNothing},
		{discarding, offerArrived, tooFar, discardingNext, doNothing},
		{discardingNext, offerArrived, newLeader, receiving{step: stepDiscarding, next: newLeader}, doNothing},
		// A fetch ends while another offer waits.
		{fetching, fetchFailed, nil, leftover, doNothing},
		{fetchingNext, fetchFailed, nil, fetch(tooFar), startFetch},
		{fetchingNext, fetchDone, nil, staged, passToRaft},
		// The replica needs no snapshot any more.
		{idle, logSuffices, nil, discarding, removeStaging},
		{leftover, logSuffices, nil, discarding, removeStaging},
		{staged, logSuffices, nil, discarding, removeStaging},
		{fetching, logSuffices, nil, fetching, cancelFetch},
		{fetchingNext, logSuffices, nil, fetching, cancelFetch},
		{recording, logSuffices, nil, recording, doNothing},
		{switching, logSuffices, nil, switching, doNothing},
		{discarding, logSuffices, nil, discarding, doNothing},
		{discardingNext, logSuffices, nil, discarding, doNothing},
		{discarding, stagingRemoved, nil, idle, doNothing},
		{discardingNext, stagingRemoved, nil, fetch(tooFar), startFetch},
		// The replica closes, and its goroutines and records end later.
		{fetching, replicaClosed, nil, closed, cancelFetch},
		{fetchingNext, replicaClosed, nil, closed, cancelFetch},
		{idle, replicaClosed, nil, closed, doNothing},
		{staged, replicaClosed, nil, closed, doNothing},
		{recording, replicaClosed, nil, closed, doNothing},
		{switching, replicaClosed, nil, closed, doNothing},
		{leftover, replicaClosed, nil, closed, doNothing},
		{discarding, replicaClosed, nil, closed, doNothing},
		{discardingNext, replicaClosed, nil, closed, doNothing},
		{closed, replicaClosed, nil, closed, doNothing},
		{closed, offerArrived, current, closed, doNothing},
		{closed, fetchDone, nil, closed, doNothing},
		{closed, fetchFailed, nil, closed, doNothing},
		{closed, recordDurable, nil, closed, doNothing},
		{closed, stateSwitched, nil, closed, doNothing},
		{closed, stagingRemoved, nil, closed, doNothing},
		{closed, logSuffices, nil, closed, doNothing},
	}
	type at struct {
		step  installStep
		event installEvent
	}
	legal := map[at]bool{}
	for _, c := range table {
		legal[at{c.from.step, c.event}] = true
		got := c.from
		do := got.advance(c.event, c.offer, inst)
		if fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", c.to) || do != c.do {
			t.Errorf("event %d in %+v: %+v and action %d, want %+v and action %d", c.event, c.from, got, do, c.to, c.do)
		}
	}
	steps := []receiving{idle, fetching, staged, recording, switching, leftover, discarding, closed}
	for _, from := range steps {
		for ev := offerArrived; ev <= replicaClosed; ev++ {
			rc := from
			if !legal[at{from.step, ev}] && !breaksInvariant(func() { rc.advance(ev, current, inst) }) {
				t.Errorf("event %d in step %d is taken", ev, from.step)
			}
		}
	}
}

func breaksInvariant(f func()) (broken bool) {
	defer func() { _, broken = recover().(invariant.Violation) }()
	f()
	return false
}
