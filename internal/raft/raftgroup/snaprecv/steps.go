package snaprecv

import (
	"context"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup/raftwire"
)

// Step is the step of an install, numbered as in the package comment.
type Step uint8

// The steps of an install.
const (
	StepIdle Step = iota
	StepFetching
	StepStaged
	StepRecording
	StepSwitching
	StepLeftover
	StepDiscarding
	StepClosed
)

// installEvent moves an install from one step to the next.
type installEvent uint8

const (
	offerArrived   installEvent = iota // the replica needs the offered snapshot
	fetchDone                          // the snapshot is complete, durable and verified
	fetchFailed                        // the fetch failed or was cancelled
	planOutdated                       // the staged snapshot omits bytes that the replica has got meanwhile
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
	startFetch                  // of installState.offer
	cancelFetch                 // it ends with fetchFailed, or with fetchDone if that was under way
	passToRaft                  // installState.staged
	switchState                 // on the apply worker
	removeStaging               // on a goroutine
)

// installState is the install of a replica: its step, and the data of that step.
// The raft worker owns it. Only advance moves it to another step.
type installState struct {
	step Step
	// offer is the one being fetched, in the steps fetching and staged, or the one whose fetch ended early, in step
	// leftover. There it is nil if an earlier process left the staging.
	offer *raftwire.Offer
	// next is fetched when the goroutine of step fetching or discarding has ended. Nil: no other offer waits.
	next *raftwire.Offer
	// cancel ends the fetch.
	cancel context.CancelFunc
	// staged is set in step staged only.
	staged *Snapshot
}

// installing reports whether a snapshot is on its way to becoming the replica's state.
func (s *installState) installing() bool {
	return s.step == StepFetching || s.step == StepStaged || s.step == StepRecording || s.step == StepSwitching
}

// advance is the state machine of installs. It does no I/O: it takes an event, moves to the next step
// and returns the raft worker's task there. offer comes with offerArrived, snap with fetchDone.
// An event that is impossible in a step is a broken invariant.
func (s *installState) advance(ev installEvent, offer *raftwire.Offer, snap *Snapshot) installAction {
	if ev == replicaClosed {
		return s.close()
	}

	type at struct {
		step  Step
		event installEvent
	}
	switch (at{s.step, ev}) {
	case at{StepIdle, offerArrived}, at{StepLeftover, offerArrived}:
		return s.beginFetch(offer)
	case at{StepFetching, offerArrived}:
		return s.offerWhileFetching(offer)
	case at{StepStaged, offerArrived}:
		if s.staged.Index+1 >= offer.First {
			return passToRaft
		}
		return s.beginFetch(offer)
	case at{StepDiscarding, offerArrived}:
		s.next = offer

	case at{StepFetching, fetchDone}:
		*s = installState{step: StepStaged, offer: s.offer, staged: snap}
		return passToRaft
	case at{StepFetching, fetchFailed}:
		return s.fetchNextOr(StepLeftover)
	case at{StepStaged, planOutdated}:
		return s.beginFetch(s.offer)
	case at{StepStaged, raftAccepted}:
		*s = installState{step: StepRecording}
	case at{StepRecording, recordDurable}:
		s.step = StepSwitching
		return switchState
	case at{StepSwitching, stateSwitched}:
		s.step = StepIdle

	case at{StepIdle, logSuffices}, at{StepLeftover, logSuffices}, at{StepStaged, logSuffices}:
		*s = installState{step: StepDiscarding}
		return removeStaging
	case at{StepFetching, logSuffices}:
		s.next = nil
		return cancelFetch
	case at{StepDiscarding, logSuffices}:
		s.next = nil
	case at{StepDiscarding, stagingRemoved}:
		return s.fetchNextOr(StepIdle)

	case at{StepRecording, offerArrived}, at{StepSwitching, offerArrived}, at{StepRecording, logSuffices},
		at{StepSwitching, logSuffices}:
		// The install ends soon. A leader that needs another one afterwards offers again.
	default:
		// Goroutines and raftlog records may end after the replica. No snapshot is staged then.
		isLate := s.step == StepClosed && ev != raftAccepted && ev != planOutdated
		invariant.Check(isLate, "install: event %d in step %d", ev, s.step)
	}
	return doNothing
}

func (s *installState) offerWhileFetching(offer *raftwire.Offer) installAction {
	current, offered := &s.offer.Snapshot, &offer.Snapshot
	if current.Node == offered.Node && current.Pin == offered.Pin && current.Index == offered.Index {
		return doNothing // the leader repeats its offer, because this node is slow
	}

	s.next = offer
	if current.Index+1 < offer.First || current.Node == offered.Node {
		return cancelFetch
	}
	return doNothing // a new leader offers its own snapshot, and the old leader's is as good if it arrives
}

func (s *installState) beginFetch(offer *raftwire.Offer) installAction {
	*s = installState{step: StepFetching, offer: offer}
	return startFetch
}

// fetchNextOr begins the fetch that has waited for a goroutine to end. Without one, the step becomes step.
func (s *installState) fetchNextOr(step Step) installAction {
	if s.next != nil {
		return s.beginFetch(s.next)
	}
	s.step = step
	return doNothing
}

func (s *installState) close() installAction {
	fetching := s.step == StepFetching
	*s = installState{step: StepClosed, cancel: s.cancel}
	if fetching {
		return cancelFetch
	}
	return doNothing
}

// followUpsAhead is the number of consecutive follow-ups that go first. The next one waits its turn, so that a replica
// that cannot catch up does not keep the others out.
const followUpsAhead = 4

// followUps lets a replica finish its rejoin before others begin theirs. Under heavy load, the leader's log moves on
// while an offer waits here, and the replica needs a second snapshot. If that one waited as long, it would be too old,
// too.
type followUps struct {
	installed   ident.Index // by the last snapshot
	consecutive int
}

// raisePriority returns the priority of the next fetch. last is the replica's last index.
func (f *followUps) raisePriority(p fetch.Priority, last ident.Index) fetch.Priority {
	if f.installed == 0 || last != f.installed || f.consecutive == followUpsAhead {
		f.consecutive = 0
		return p
	}
	f.consecutive++
	return min(p, fetch.PriorityFollowUp)
}
