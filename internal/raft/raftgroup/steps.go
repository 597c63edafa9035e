package raftgroup

import (
	"context"

	"chronik/internal/base/invariant"
	"chronik/internal/raft/raftgroup/raftwire"
)

// How a replica installs a snapshot.
//
// A node returns with an old disk: the log of its replica ends below the first entry that the leader
// still has. The leader pins its checkpoint and offers it (offer.go). Then the replica takes these steps:
//
//	0 idle       An offer arrives. If the durable commit index of this replica reaches the leader's log,
//	             the replica acknowledges that index and needs no snapshot (correctness rule 15). Otherwise:
//	1 fetching   A goroutine builds the next generation in staging: it reuses the bytes that this disk has and
//	             fetches the others. It syncs all files, renames staging to its final name, and reads the
//	             whole state to verify it. One goroutine does that for all snapshots of a batch (batch_take.go).
//	2 staged     The snapshot is complete, durable and verified. The replica steps it into its own raft as a
//	             message of the current leader; without a leader it waits for one.
//	3 recording  Raft has accepted the snapshot. One record in the raftlog makes the new generation the live one.
//	4 switching  The record is durable. The apply worker opens the new generation in the state machine.
//	0 idle       The leader learns that the install is done, and sends the entries behind the snapshot.
//	             The old generation is removed.
//
// Three steps lie beside this way:
//
//	5 leftover   A fetch ended early, in this process or in an earlier one. Its staging is still there, and the
//	             next fetch continues from it. A replica that catches up by the log alone removes it.
//	6 discarding A goroutine removes staging: the log was enough, or raft refused the snapshot.
//	7 closed     The replica is halted, quarantined or stopped, and installs no more snapshots.
//
// A crash leaves the old state or the new one, never a mix (correctness rule 13;
// TestRule13CrashAtEveryInstallPoint cuts the power before and after each durable step):
//
//	durable step                                    a start after it opens
//	1. the files in staging, then its final name    the old generation; the new one becomes staging again
//	2. the install record in the raftlog            the new generation, and removes the old one
//	3. the removal of the old generation            the new generation
//
// Invariants:
//   - Only a fetch or a removal works in staging, and only one of them at a time.
//   - Raft receives a snapshot only in step staged, so it never waits for bytes.
//   - From recording on, no entry at or below the snapshot's index is applied (correctness rule 10).
//   - The leader learns that the install is done only after step switching (correctness rule 16).
//   - From the offer until then the replica reports each second that the transfer is alive. A leader that
//     hears nothing repeats its offer a few times, and then gives the transfer up (offers.watch).

// installStep is the step of an install, numbered as above.
type installStep uint8

const (
	stepIdle installStep = iota
	stepFetching
	stepStaged
	stepRecording
	stepSwitching
	stepLeftover
	stepDiscarding
	stepClosed
)

// installEvent moves an install from one step to the next.
type installEvent uint8

const (
	offerArrived   installEvent = iota // the replica needs the offered snapshot
	fetchDone                          // the snapshot is complete, durable and verified
	fetchFailed                        // the fetch failed or was cancelled
	raftAccepted                       // raft handed the staged snapshot back for storage
	recordDurable                      // the raftlog has the install record
	stateSwitched                      // the state machine is the snapshot
	logSuffices                        // no snapshot is needed: the log is enough
	stagingRemoved                     // the goroutine of step discarding has ended
	replicaClosed
)

// installAction is the task of the raft worker after a transition.
type installAction uint8

const (
	doNothing     installAction = iota
	startFetch                  // of receiving.offer
	cancelFetch                 // it ends with fetchFailed, or with fetchDone if that was under way
	passToRaft                  // receiving.staged
	switchState                 // on the apply worker
	removeStaging               // on a goroutine
)

// receiving is the install of a replica: its step, and the data of that step.
// The raft worker owns it. Only advance moves it to another step.
type receiving struct {
	step installStep
	// offer is the one being fetched, in step fetching, or the one whose fetch ended early, in step
	// leftover. There it is nil if an earlier process left the staging.
	offer *raftwire.Offer
	// next is fetched when the goroutine of step fetching or discarding has ended. Nil: no other offer waits.
	next *raftwire.Offer
	// cancel ends the fetch.
	cancel context.CancelFunc
	// staged is set in step staged only.
	staged *install
}

// installing reports whether a snapshot is on its way to becoming the replica's state.
func (rc *receiving) installing() bool {
	return rc.step == stepFetching || rc.step == stepStaged || rc.step == stepRecording || rc.step == stepSwitching
}

// advance is the state machine of installs. It does no I/O: it takes an event, moves to the next step
// and returns the raft worker's task there. offer comes with offerArrived, inst with fetchDone.
// An event that is impossible in a step is a broken invariant.
func (rc *receiving) advance(ev installEvent, offer *raftwire.Offer, inst *install) installAction {
	if ev == replicaClosed {
		return rc.close()
	}
	type at struct {
		step  installStep
		event installEvent
	}
	switch (at{rc.step, ev}) {
	case at{stepIdle, offerArrived}, at{stepLeftover, offerArrived}:
		return rc.fetch(offer)
	case at{stepFetching, offerArrived}:
		if rc.offer.Snapshot.Sources[0] == offer.Snapshot.Sources[0] && rc.offer.Snapshot.Index == offer.Snapshot.Index {
			break // the leader repeats its offer, because this node is slow
		}
		rc.next = offer
		if now := rc.offer; now.Snapshot.Index+1 < offer.First ||
			now.Snapshot.Sources[0].Node == offer.Snapshot.Sources[0].Node {
			return cancelFetch
		} // otherwise a new leader offers its own snapshot, and the old leader's is as good if it arrives
	case at{stepStaged, offerArrived}:
		if rc.staged.index+1 >= offer.First {
			return passToRaft
		}
		return rc.fetch(offer)
	case at{stepDiscarding, offerArrived}:
		rc.next = offer

	case at{stepFetching, fetchDone}:
		*rc = receiving{step: stepStaged, staged: inst}
		return passToRaft
	case at{stepFetching, fetchFailed}:
		return rc.fetchNextOr(stepLeftover)
	case at{stepStaged, raftAccepted}:
		*rc = receiving{step: stepRecording}
	case at{stepRecording, recordDurable}:
		rc.step = stepSwitching
		return switchState
	case at{stepSwitching, stateSwitched}:
		rc.step = stepIdle

	case at{stepIdle, logSuffices}, at{stepLeftover, logSuffices}, at{stepStaged, logSuffices}:
		*rc = receiving{step: stepDiscarding}
		return removeStaging
	case at{stepFetching, logSuffices}:
		rc.next = nil
		return cancelFetch
	case at{stepDiscarding, logSuffices}:
		rc.next = nil
	case at{stepDiscarding, stagingRemoved}:
		return rc.fetchNextOr(stepIdle)

	case at{stepRecording, offerArrived}, at{stepSwitching, offerArrived}, at{stepRecording, logSuffices},
		at{stepSwitching, logSuffices}:
		// The install ends soon. A leader that needs another one afterwards offers again.
	default:
		// Goroutines and raftlog records may end after the replica. Raft has no snapshot to hand back then.
		invariant.Check(rc.step == stepClosed && ev != raftAccepted, "install: event %d in step %d", ev, rc.step)
	}
	return doNothing
}

func (rc *receiving) fetch(offer *raftwire.Offer) installAction {
	*rc = receiving{step: stepFetching, offer: offer}
	return startFetch
}

// fetchNextOr begins the fetch that has waited for a goroutine to end. Without one, the step becomes step.
func (rc *receiving) fetchNextOr(step installStep) installAction {
	if rc.next != nil {
		return rc.fetch(rc.next)
	}
	rc.step = step
	return doNothing
}

func (rc *receiving) close() installAction {
	fetching := rc.step == stepFetching
	*rc = receiving{step: stepClosed, cancel: rc.cancel}
	if fetching {
		return cancelFetch
	}
	return doNothing
}
