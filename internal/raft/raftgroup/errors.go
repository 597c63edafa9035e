package raftgroup

import (
	"errors"

	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/pending"
	"chronik/internal/raft/raftgroup/raftwire"
)

// Errors a Waiter, ReadIndex or a Host method gets. ErrNotLeader, ErrBusy, ErrNoRoom and ErrTooLarge mean that the
// proposal was never appended; after any other error its entry may still be applied.
var (
	// ErrReleased reports that a Captured state was released.
	ErrReleased = errors.New("the capture was released")
	// ErrNotLeader: this replica does not lead, or has not yet applied its own
	// term's empty entry (correctness rule 25).
	ErrNotLeader = pending.ErrNotLeader
	// ErrBusy: too many bytes wait to be committed, leadership is being handed over, or the majority needs a halted
	// replica whose log is full.
	ErrBusy = errors.New("too much in flight")
	// ErrNoRoom: the proposal has records, and the majority needs a replica whose disk is full.
	ErrNoRoom = errors.New("no majority has disk space")
	// ErrTooLarge: the proposal is larger than MaxEntry; no replica will ever take it.
	ErrTooLarge = errors.New("entry too large")
	// ErrLeadershipLost: leadership ended after the proposal was appended.
	ErrLeadershipLost = errors.New("leadership lost, the outcome is unknown")
	// ErrTimeout: the deadline passed before the entry was applied.
	ErrTimeout = pending.ErrTimeout
	// ErrNotEnoughReplicasAfterAppend: applied, but not on MinReplicas voters in time.
	ErrNotEnoughReplicasAfterAppend = pending.ErrNotEnoughReplicasAfterAppend
	// ErrQuarantined: the replica takes no part any more.
	ErrQuarantined = errors.New("replica is quarantined")
	// ErrStopped: the replica or the host has stopped.
	ErrStopped = errors.New("replica has stopped")
	// ErrExists: a replica of the group lives here already.
	ErrExists = errors.New("a replica of the group exists")
	// ErrStaleGeneration: a membership change carried an older generation than
	// one applied before, or would undo one (correctness rule 22).
	ErrStaleGeneration = etcdraft.ErrStaleGeneration
	// ErrConfChangeRefused: another membership change is pending, or the change does not apply to the configuration.
	ErrConfChangeRefused = etcdraft.ErrConfChangeRefused
	// ErrBadFrame: a frame does not decode.
	ErrBadFrame = raftwire.ErrBadFrame
	// ErrMisplaced is an error of a Placer's Apply: the blocks of an entry lie where they do not belong.
	ErrMisplaced = errors.New("an entry lies at a wrong place")
	// ErrCorrupt: a replica's files do not fit its log, or each other.
	ErrCorrupt = etcdraft.ErrCorrupt
)

// isStopped reports whether an error means only that the replica is ending.
func isStopped(err error) bool {
	return errors.Is(err, ErrStopped) || errors.Is(err, ErrQuarantined)
}
