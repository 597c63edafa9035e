package replicastate

import (
	"errors"
	"slices"
	"syscall"

	"chronik/internal/base/codec"
)

// Causes says what the reason of a replica means. Nodes send it as codes beside the text, and decide only by it. It is
// 0 if there is no reason.
type Causes uint16

// The causes. Most stand for an error, which the table names.
const (
	// CauseOther is that of a reason without any other cause. For a running replica, that is corruption whose first
	// repair has not ended.
	CauseOther Causes = 1 << iota
	// CauseApplyWaits is that of ReasonApplyWaits.
	CauseApplyWaits
	CauseMissedCompaction
	CauseNoIntactCopy
	CauseSilentSource
	CausePossibleCopy
	CauseLostEntries
	CauseAwaitsRepair
	CauseRepairFailed
	CauseNewerRelease
	CauseNoSpace
	CauseOpenFiles
	CauseSystemOpenFiles
	CauseNoMemory
)

// ReasonApplyWaits is the reason that a node's report gives a replica with the flaw ApplyWaits.
const ReasonApplyWaits = "apply waits"

// causes has the released codes, which never change.
var causes = []struct {
	cause Causes
	code  string
	err   error
}{
	{CauseOther, "other", nil},
	{CauseApplyWaits, "apply_waits", nil},
	{CauseMissedCompaction, "missed_compaction", ErrMissedCompaction},
	{CauseNoIntactCopy, "no_intact_copy", ErrNoIntactCopy},
	{CauseSilentSource, "silent_source", ErrSilentSource},
	{CausePossibleCopy, "possible_copy", ErrPossibleCopy},
	{CauseLostEntries, "lost_entries", ErrLostEntries},
	{CauseAwaitsRepair, "awaits_repair", ErrAwaitsRepair},
	{CauseRepairFailed, "repair_failed", ErrRepairFailed},
	{CauseNewerRelease, "newer_release", codec.ErrNewer},
	{CauseNoSpace, "no_space", syscall.ENOSPC},
	{CauseOpenFiles, "open_files", syscall.EMFILE},
	{CauseSystemOpenFiles, "system_open_files", syscall.ENFILE},
	{CauseNoMemory, "no_memory", syscall.ENOMEM},
}

// Any reports whether the reason has one of these causes.
func (c Causes) Any(of Causes) bool { return c&of != 0 }

// Codes returns the codes that a node sends.
func (c Causes) Codes() (codes []string) {
	for _, row := range causes {
		if c.Any(row.cause) {
			codes = append(codes, row.code)
		}
	}
	return codes
}

// CausesOf returns the causes of a reason on this node, which may be nil.
func CausesOf(reason error) Causes {
	if reason == nil {
		return 0
	}
	return causesWith(func(_ string, err error) bool { return err != nil && errors.Is(reason, err) })
}

// ReportedCauses returns the causes of a reason that a node has reported. It ignores the codes of later releases.
func ReportedCauses(reason string, codes []string) Causes {
	if reason == "" {
		return 0
	}
	return causesWith(func(code string, _ error) bool { return slices.Contains(codes, code) })
}

func causesWith(applies func(code string, err error) bool) (c Causes) {
	for _, row := range causes {
		if applies(row.code, row.err) {
			c |= row.cause
		}
	}
	if c == 0 {
		return CauseOther
	}
	return c
}

// IsBenign reports whether an error stops a replica although its data and its disk are intact.
func IsBenign(err error) bool {
	const benign = CauseNewerRelease | CauseMissedCompaction | CauseOpenFiles | CauseSystemOpenFiles | CauseNoMemory
	return CausesOf(err).Any(benign)
}
