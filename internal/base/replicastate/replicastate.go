// Package replicastate has the states of a replica and the reasons for them, as nodes report them. The Raft engine
// writes them, and the health checks read them, also within a command.
package replicastate

import (
	"errors"
	"slices"
	"strings"
	"syscall"

	"chronik/internal/base/codec"
)

// The names of the states in the admin API. raftgroup.State has their meanings.
const (
	Running     = "running"
	Held        = "held"
	Receiving   = "receiving-snapshot"
	Halted      = "halted"
	Quarantined = "quarantined"
	Stopped     = "stopped"
)

// Nodes of other releases know the texts of these errors, so they never change.
var (
	// ErrMissedCompaction is the reason of a replica that was away for several passes of compaction. Nothing is corrupt.
	ErrMissedCompaction = errors.New("apply waits for a file that was replaced")

	// ErrNoIntactCopy is an error of a repair. A replacement would not help, and would give up the parts that only this
	// replica has whole.
	ErrNoIntactCopy = errors.New("found no sound copy")

	// ErrSilentSource and ErrPossibleCopy come with ErrNoIntactCopy while a copy may exist. Its place follows.
	ErrSilentSource = errors.New("no response from")
	ErrPossibleCopy = errors.New("a copy may be on")

	// ErrLostEntries comes with the other errors of a repair if they concern the Raft log.
	ErrLostEntries = errors.New("entries of the Raft log are corrupt")
	// ErrAwaitsRepair means that the replica applies no entry until its records are repaired.
	ErrAwaitsRepair = errors.New("new records wait for the repair")

	// ErrRepairFailed wraps any other error of a repair in the reason of a running replica.
	ErrRepairFailed = errors.New("the repair has failed")
)

// benignErrors has the errors that stop a replica although its data and its disk are intact.
var benignErrors = []error{codec.ErrNewer, ErrMissedCompaction, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM}

// IsBenign reports whether an error stops a replica although its data and its disk are intact.
func IsBenign(err error) bool {
	return slices.ContainsFunc(benignErrors, func(benign error) bool { return errors.Is(err, benign) })
}

// knownReasons are the errors that ParseReason finds.
var knownReasons = append([]error{
	ErrNoIntactCopy, ErrSilentSource, ErrPossibleCopy, ErrLostEntries, ErrAwaitsRepair, ErrRepairFailed, syscall.ENOSPC,
}, benignErrors...)

// ParseReason returns the known errors that the Reason of a replica names, for errors.Is. Nodes report a reason only
// as a text.
func ParseReason(reason string) error {
	if reason == "" {
		return nil
	}

	var found []error
	for _, err := range knownReasons {
		if strings.Contains(reason, err.Error()) {
			found = append(found, err)
		}
	}
	return errors.Join(found...)
}
