package api

import "slices"

// IfDisksAreLost is the last resort while nodes are down. Its runbook gives up records.
const IfDisksAreLost = "if these disks are lost for good, see docs/operate/runbooks.md#a-majority-of-the-disks-is-lost"

// The steps for Raft groups without a majority.
var (
	// AwaySteps never advise an empty disk. That brings no majority back, and a node that is away may have the last
	// copy of some records.
	AwaySteps = []string{
		"start the nodes that are down with their disks, and wipe none",
		IfDisksAreLost,
	}
	lostSteps = []string{
		"start those nodes with their old disks",
		"if these are lost or corrupt, stop this node, then 'chronik cluster recover --dry-run' says what it can save",
		"see docs/operate/runbooks.md#a-majority-of-the-disks-is-lost",
	}
	// partlyLostSteps are for a cluster whose metadata has a majority. A recovery would give up the data of all other
	// nodes.
	partlyLostSteps = []string{
		"start those nodes with their old disks",
		"if these are lost or corrupt, see docs/operate/runbooks.md#only-some-partitions-are-lost",
	}
	// UnsureSteps are for groups with a voter that has lost the end of its Raft log.
	UnsureSteps = []string{
		"start the nodes that are down with their disks, and wipe none: they may have the only copy of the lost " +
			"writes, so an election needs all voters",
		"see docs/operate/runbooks.md#a-node-has-lost-the-end-of-its-raft-log",
	}
)

// UnsureHint has UnsureSteps as one text.
var UnsureHint = joinSteps(UnsureSteps)

// MissingQuorumHint returns the advice about Raft groups without a majority.
func MissingQuorumHint(fs []MissingQuorum) string { return joinSteps(MissingQuorumSteps(fs)) }

// MissingQuorumSteps returns the steps of that advice.
func MissingQuorumSteps(fs []MissingQuorum) []string {
	isUnsure := func(m MissingVoter) bool { return m.State == VoterUnsure }
	switch {
	case slices.ContainsFunc(fs, func(f MissingQuorum) bool { return f.Lost && f.RaftGroup == "__meta" }):
		return lostSteps
	case slices.ContainsFunc(fs, func(f MissingQuorum) bool { return f.Lost }):
		return partlyLostSteps
	case slices.ContainsFunc(fs, func(f MissingQuorum) bool { return slices.ContainsFunc(f.Missing, isUnsure) }):
		return UnsureSteps
	}
	return AwaySteps
}

// MissingQuorum is a Raft group whose majority the answering node cannot reach.
type MissingQuorum struct {
	RaftGroup string         `json:"group"`
	Voters    int            `json:"voters"`
	Present   int            `json:"present"`
	Missing   []MissingVoter `json:"missing"`
	// Lost: so many disks are lost that the others can never be a majority.
	Lost bool `json:"lost"`
}

// MissingVoter is a voter that does not take part.
type MissingVoter struct {
	ReplicaID   uint64 `json:"replica_id"`
	Node        int32  `json:"node"`
	DirectoryID string `json:"store"`
	// State is unreachable, stalled, replaced or unsure. Replaced means that the node has another data directory now.
	// An unsure voter has lost the end of its Raft log, and counts only together with all others.
	State string `json:"state"`
	// CurrentDirectoryID is the id of the data directory that the node of a replaced voter has now.
	CurrentDirectoryID string `json:"current_store,omitempty"`
}

// States of a MissingVoter.
const (
	VoterUnreachable = "unreachable"
	VoterStalled     = "stalled"
	VoterReplaced    = "replaced"
	VoterUnsure      = "unsure"
)

// PartitionNotReadyError means that a node serves clients, but one of its partitions waits for a leader.
type PartitionNotReadyError struct{ Reason string }

func (e *PartitionNotReadyError) Error() string { return e.Reason }
