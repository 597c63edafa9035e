// Package replicastate has the states of a replica and the reasons for them, as nodes report them. The Raft engine
// writes them, and the health checks read them, also within a command.
package replicastate

import "errors"

// The names of the states in the admin API. raftgroup.State has their meanings.
const (
	Running     = "running"
	Held        = "held"
	Receiving   = "receiving-snapshot"
	Halted      = "halted"
	Quarantined = "quarantined"
	Stopped     = "stopped"
)

var (
	// ErrMissedCompaction is the reason of a replica that was away for several passes of compaction. Nothing is corrupt.
	ErrMissedCompaction = errors.New("apply waits for a file that was replaced")

	// ErrNoIntactCopy is an error of a repair. A replacement would not help, and would give up the parts that only this
	// replica has whole.
	ErrNoIntactCopy = errors.New("found no sound copy")

	// ErrSilentSource comes with ErrNoIntactCopy if a place with a copy does not respond. The place follows.
	ErrSilentSource = errors.New("no response from")
	// ErrPossibleCopy comes with ErrNoIntactCopy while a copy may exist. Its place follows.
	ErrPossibleCopy = errors.New("a copy may be on")

	// ErrLostEntries comes with the other errors of a repair if they concern the Raft log.
	ErrLostEntries = errors.New("entries of the Raft log are corrupt")
	// ErrAwaitsRepair means that the replica applies no entry until its records are repaired.
	ErrAwaitsRepair = errors.New("new records wait for the repair")

	// ErrRepairFailed wraps any other error of a repair in the reason of a running replica.
	ErrRepairFailed = errors.New("the repair has failed")
)
