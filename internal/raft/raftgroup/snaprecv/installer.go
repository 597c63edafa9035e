package snaprecv

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
)

// releaseTimeout bounds the call that ends the pins of an offer. They expire by themselves otherwise.
const releaseTimeout = 5 * time.Second

// Replica is what an Installer needs of its replica. Only RunOnWorker is called on other goroutines than the raft
// worker.
type Replica interface {
	// RunOnWorker has fn run on the raft worker, also after the replica has ended. It does not block.
	RunOnWorker(fn func(*raftwire.Outbox))
	State() etcdraft.State
	// SetReceiving says whether a snapshot is on its way to becoming the replica's state.
	SetReceiving(bool)
	// Priority returns how urgent an offered snapshot is.
	Priority(snapshot.Offer) fetch.Priority
	// SendStatus sends a report to the leader, if one is known.
	SendStatus(o *raftwire.Outbox, code raftwire.Code, index ident.Index)

	// NoteStaged is told of each snapshot that is complete.
	NoteStaged(*Snapshot)
	// StepSnapshot gives raft a snapshot from the leader, and calls Installer.Accept if raft wants it.
	StepSnapshot(*raftwire.Outbox, *Snapshot)
	// SwitchState has the state machine open a snapshot. Installer.Switched follows.
	SwitchState(*Snapshot)
}

// Installer leads one replica through the steps of an install. Only its raft worker calls the methods.
type Installer struct {
	stager  *Stager
	replica Replica
	target  Target

	state     installState
	followUps followUps
	// pinned is the offer whose pins this replica must end, or nil.
	pinned *snapshot.Offer
}

// NewInstaller returns an installer in StepIdle.
func (s *Stager) NewInstaller(replica Replica, target Target) *Installer {
	return &Installer{stager: s, replica: replica, target: target}
}

// Step returns the step of the install.
func (in *Installer) Step() Step { return in.state.step }

// Installing reports whether a snapshot is on its way to becoming the replica's state.
func (in *Installer) Installing() bool { return in.state.installing() }

// FoundLeftover records, while the replica is opened, that an earlier process has left a staging directory.
func (in *Installer) FoundLeftover() { in.state = installState{step: StepLeftover} }

// advance gives an event to the state machine and performs the action that it returns.
func (in *Installer) advance(o *raftwire.Outbox, ev installEvent, offer *raftwire.Offer, snap *Snapshot) {
	action := in.state.advance(ev, offer, snap)
	if in.state.step != StepClosed { // else the replica's state is the matter of the caller of Close
		in.replica.SetReceiving(in.state.installing())
	}

	switch action {
	case startFetch:
		in.startFetch(in.state.offer)
	case cancelFetch:
		in.state.cancel()
	case passToRaft:
		in.PassToRaft(o)
	case switchState:
		in.replica.SwitchState(snap)
	case removeStaging:
		in.removeStaging()
	case doNothing:
	}
}

// TakeOffer takes an offer of the leader that the replica needs.
func (in *Installer) TakeOffer(o *raftwire.Outbox, offer *raftwire.Offer) {
	in.replica.SendStatus(o, raftwire.TransferAlive, offer.Snapshot.Index)
	in.advance(o, offerArrived, offer, nil)
}

// LogSuffices records that the replica can catch up without a snapshot.
func (in *Installer) LogSuffices(o *raftwire.Outbox) { in.advance(o, logSuffices, nil, nil) }

// startFetch stages the offered snapshot on a goroutine of its own. The receiver's slots limit how many transfers run
// at a time.
func (in *Installer) startFetch(offer *raftwire.Offer) {
	in.releasePins()
	in.pinned = &offer.Snapshot

	ctx, cancel := context.WithCancel(in.stager.ctx)
	in.state.cancel = cancel
	live := in.target.Dir.Live()
	priority := in.followUps.raisePriority(in.replica.Priority(offer.Snapshot), in.replica.State().Last)

	in.target.Tasks.Go(func() {
		snap, err := in.stager.fetch(ctx, &in.target, offer.Snapshot, live, priority)
		cancel()
		in.replica.RunOnWorker(func(o *raftwire.Outbox) { in.FetchEnded(o, snap, err) })
	})
}

// FetchEnded takes the result of StepFetching.
func (in *Installer) FetchEnded(o *raftwire.Outbox, snap *Snapshot, err error) {
	if err != nil {
		offer := in.state.offer
		in.releasePins()
		in.advance(o, fetchFailed, nil, nil)
		if in.state.step == StepLeftover && !errors.Is(err, context.Canceled) {
			in.reportFailedFetch(o, offer.Snapshot, err)
		}
		return
	}
	if in.state.step == StepClosed {
		return
	}

	snap.target = &in.target
	snap.StagedAt = time.Now()
	in.replica.NoteStaged(snap)
	snap.LogStep("Received snapshot for ", "from", formatSources(snap.sources))
	in.advance(o, fetchDone, nil, snap)
}

// reportFailedFetch logs a failed fetch and reports it to the leader, which offers again.
func (in *Installer) reportFailedFetch(o *raftwire.Outbox, offer snapshot.Offer, err error) {
	t, got := &in.target, snapshot.FetchedBefore(err)
	t.Logger.Warn("Failed to install snapshot for "+t.Name, "topic", t.Topic, "partition", t.Partition,
		"index", offer.Index, "term", offer.Term, "bytes", got.Received, "reused", got.Reused, "took", got.Took,
		"err", err)

	code := raftwire.TransferFailed
	if errors.Is(err, ErrSenderCorrupt) || errors.Is(err, fetch.ErrWrongBytes) {
		code = raftwire.TransferCorrupt
	}
	in.replica.SendStatus(o, code, offer.Index)
}

// PassToRaft gives raft the staged snapshot, if there is one. Without a leader it stays staged, so the replica repeats
// the call from time to time.
func (in *Installer) PassToRaft(o *raftwire.Outbox) {
	snap, st := in.state.staged, in.replica.State()
	switch {
	case snap == nil || st.Lead == raft.None:
		return
	case st.IsLeader(): // its log has all committed entries
	case snap.outdated != nil && snap.outdated():
		in.target.Logger.Info("snapshot is staged again, because late entries have arrived", "index", snap.Index)
		in.pinned = nil // the new fetch needs the pins
		in.advance(o, planOutdated, nil, nil)
		return
	default:
		in.replica.StepSnapshot(o, snap)
	}

	if refused := in.state.step == StepStaged; refused {
		in.target.Logger.Info("snapshot not needed any more", "index", snap.Index, "term", snap.Term)
		in.releasePins()
		in.advance(o, logSuffices, nil, nil)
	}
}

// Accept must be called when raft hands the staged snapshot back for storage. The caller writes its record, and calls
// Recorded when that is durable.
func (in *Installer) Accept(index ident.Index) *Snapshot {
	snap := in.state.staged
	invariant.Check(snap != nil && snap.Index == index, "group %d: raft stores a snapshot at %d that is not staged",
		in.target.Group, index)
	in.state.advance(raftAccepted, nil, nil)
	return snap
}

// Recorded takes a snapshot whose record is durable.
func (in *Installer) Recorded(o *raftwire.Outbox, snap *Snapshot) {
	in.followUps.installed = snap.Index
	in.advance(o, recordDurable, nil, snap)
}

// Switched ends an install, when the state machine has switched. Only then may the leader learn of it (correctness rule
// 16).
func (in *Installer) Switched(o *raftwire.Outbox, snap *Snapshot) {
	in.advance(o, stateSwitched, nil, nil)
	in.replica.SendStatus(o, raftwire.TransferDone, snap.Index)
	in.releasePins()
	in.stager.finish(&in.target, snap)
}

// releasePins ends the pins of the offer that this replica has taken last: the snapshot is installed, or will not be.
// The leader cannot do this if it has lost its leadership meanwhile.
func (in *Installer) releasePins() {
	offer, s := in.pinned, in.stager
	in.pinned = nil
	if offer == nil {
		return
	}

	in.target.Tasks.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, releaseTimeout)
		defer cancel()
		_ = s.opt.Receiver.Done(ctx, *offer, s.opt.Caller) // the pins expire by themselves otherwise
	})
}

// removeStaging removes the staging of a snapshot that is not needed, in the background.
func (in *Installer) removeStaging() {
	t := &in.target
	live := t.Dir.Live()
	t.Tasks.Go(func() {
		var err error
		t.Dir.Exclusively(func() { err = in.stager.opt.Receiver.Discard(t.Group, t.Dir.Path(), live) })
		if err != nil {
			t.Logger.Warn("staging not removed", "err", err)
		}

		in.replica.RunOnWorker(func(o *raftwire.Outbox) { in.advance(o, stagingRemoved, nil, nil) })
	})
}

// RemoveLeftover removes the staging of a fetch that ended early, once the replica has caught up by the log. The index
// of an earlier process's snapshot is unknown. It is at most firstCommit, the commit index that the replica learned
// first after the start.
func (in *Installer) RemoveLeftover(o *raftwire.Outbox, applied, firstCommit ident.Index) {
	if in.state.step != StepLeftover || in.replica.State().Lead == raft.None {
		return
	}

	enough := firstCommit
	if offer := in.state.offer; offer != nil {
		enough = max(enough, offer.Snapshot.Index)
	}
	if applied >= enough {
		in.advance(o, logSuffices, nil, nil)
	}
}

// Close ends the install. No other one begins.
func (in *Installer) Close() {
	if in.state.advance(replicaClosed, nil, nil) == cancelFetch {
		in.state.cancel()
	}
	in.releasePins()
}
