package snaprecv

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"go.etcd.io/raft/v3"
	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testOffer is the offer of a snapshot at index by a leader whose log begins at first.
func testOffer(from ident.NodeID, first, index ident.Index) *raftwire.Offer {
	return &raftwire.Offer{First: first, Snapshot: snapshot.Offer{Index: index, Node: from}}
}

// TestInstallSteps lists every transition of an install. Each event that is not listed for a step must be
// a broken invariant.
func TestInstallSteps(t *testing.T) {
	current := testOffer(1, 50, 100)
	sameLeader, newLeader, tooFar := testOffer(1, 50, 110), testOffer(2, 101, 120), testOffer(2, 102, 120)
	inst := &Snapshot{Index: 100}
	idle, recording, switching := installState{}, installState{step: StepRecording}, installState{step: StepSwitching}
	fetching := installState{step: StepFetching, offer: current}
	staged := installState{step: StepStaged, offer: current, staged: inst}
	fetchingNext := installState{step: StepFetching, offer: current, next: tooFar}
	leftover := installState{step: StepLeftover, offer: current}
	discarding, discardingNext := installState{step: StepDiscarding}, installState{step: StepDiscarding, next: tooFar}
	closed := installState{step: StepClosed}
	fetch := func(o *raftwire.Offer) installState { return installState{step: StepFetching, offer: o} }
	table := []struct {
		from  installState
		event installEvent
		offer *raftwire.Offer
		to    installState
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
			installState{step: StepFetching, offer: current, next: sameLeader},
			cancelFetch,
		},
		{
			fetching, offerArrived, newLeader,
			installState{step: StepFetching, offer: current, next: newLeader},
			doNothing,
		},
		{fetching, offerArrived, tooFar, fetchingNext, cancelFetch},
		{
			fetchingNext, offerArrived, sameLeader,
			installState{step: StepFetching, offer: current, next: sameLeader},
			cancelFetch,
		},
		{staged, offerArrived, newLeader, staged, passToRaft},
		{staged, offerArrived, tooFar, fetch(tooFar), startFetch},
		{recording, offerArrived, tooFar, recording, doNothing},
		{switching, offerArrived, tooFar, switching, doNothing},
		{discarding, offerArrived, tooFar, discardingNext, doNothing},
		{discardingNext, offerArrived, newLeader, installState{step: StepDiscarding, next: newLeader}, doNothing},
		{staged, planOutdated, nil, fetching, startFetch},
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
		step  Step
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
	steps := []installState{idle, fetching, staged, recording, switching, leftover, discarding, closed}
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

func TestFollowUpsGoFirstButNotForEver(t *testing.T) {
	const usual, ahead = fetch.PriorityLearner, fetch.PriorityFollowUp
	var f followUps
	got := []fetch.Priority{f.raisePriority(usual, 0)}
	f.installed = 7
	for _, last := range []ident.Index{7, 7, 7, 7, 7, 7, 8} {
		got = append(got, f.raisePriority(usual, last))
	}
	if want := []fetch.Priority{usual, ahead, ahead, ahead, ahead, usual, ahead, usual}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// testReplica lists what its installer asks of it. Its raft accepts every snapshot.
type testReplica struct {
	Replica
	Files
	installer *Installer
	lead      uint64
	role      raft.StateType
	calls     []string
}

func (r *testReplica) State() etcdraft.State { return etcdraft.State{Lead: r.lead, Role: r.role} }
func (r *testReplica) SetReceiving(bool)     {}
func (r *testReplica) NoteStaged(*Snapshot)  {}
func (r *testReplica) Dying() bool           { return true }
func (r *testReplica) SwitchState(*Snapshot) { r.calls = append(r.calls, "switch") }

func (r *testReplica) RunOnWorker(func(*raftwire.Outbox)) {}

func (r *testReplica) StepSnapshot(_ *raftwire.Outbox, snap *Snapshot) {
	r.calls = append(r.calls, "step")
	r.installer.Accept(snap.Index)
}

func (r *testReplica) SendStatus(_ *raftwire.Outbox, code raftwire.Code, _ ident.Index) {
	r.calls = append(r.calls, fmt.Sprint("status ", code))
}

func (r *testReplica) expect(t *testing.T, when string, want ...string) {
	t.Helper()
	if !slices.Equal(r.calls, want) {
		t.Fatalf("%s: %q, want %q", when, r.calls, want)
	}
	r.calls = nil
}

// newFetchingReplica returns a replica in StepFetching, without a leader.
func newFetchingReplica(t *testing.T) *testReplica {
	stager := NewStager(t.Context(), Options{})
	t.Cleanup(stager.Close)

	r := &testReplica{}
	r.installer = stager.NewInstaller(r, Target{
		Logger: slog.New(slog.DiscardHandler), Dir: checkpoint.NewRoot(nil, "/").Replica("k", 2), Files: r,
		Tasks: new(sync.WaitGroup),
	})
	r.installer.JoinBatch(1, &snapshot.Small{First: 50}, 0, false)
	return r
}

// The state machine switches only after the record is durable, and the leader hears of it only after that.
func TestRule16OrderOfAnInstall(t *testing.T) {
	r, snap := newFetchingReplica(t), &Snapshot{Index: 100, uncache: func() {}}
	r.installer.FetchEnded(nil, snap, nil)
	r.expect(t, "without a leader")

	r.lead = 1
	r.installer.PassToRaft(nil)
	r.expect(t, "with a leader", "step")

	r.installer.Recorded(nil, snap)
	r.expect(t, "after the record", "switch")

	r.installer.Switched(nil, snap)
	r.expect(t, "after the switch", fmt.Sprint("status ", raftwire.TransferDone))
}

// Late entries can let a replica win an election while its snapshot waits for a leader.
func TestLeaderDiscardsItsStagedSnapshot(t *testing.T) {
	r := newFetchingReplica(t)
	r.installer.stager.opt.Receiver = snapshot.NewReceiver(snapshot.ReceiverOptions{FS: vfs.NewCrashableMem()})
	r.role = raft.StateCandidate
	r.installer.FetchEnded(nil, &Snapshot{Index: 100}, nil)
	if step := r.installer.Step(); step != StepStaged {
		t.Fatalf("a candidate is in step %d", step)
	}

	r.role, r.lead = raft.StateLeader, 2
	r.installer.PassToRaft(nil)
	r.expect(t, "as the leader")
	if step := r.installer.Step(); step != StepDiscarding {
		t.Errorf("a leader is in step %d", step)
	}
}

func TestLeaderLearnsWhyAFetchHasFailed(t *testing.T) {
	for err, want := range map[error][]string{
		io.ErrUnexpectedEOF: {fmt.Sprint("status ", raftwire.TransferFailed)},
		ErrSenderCorrupt:    {fmt.Sprint("status ", raftwire.TransferCorrupt)},
		fetch.ErrWrongBytes: {fmt.Sprint("status ", raftwire.TransferCorrupt)},
		context.Canceled:    nil,
	} {
		r := newFetchingReplica(t)
		r.installer.FetchEnded(nil, nil, err)
		r.expect(t, err.Error(), want...)
	}
}
