package api

import "slices"

// Advice about Raft groups without a majority.
const (
	// AwayHint never advises an empty disk. That brings no majority back, and a node that is away may have the last
	// copy of some records.
	AwayHint = "start the nodes that are down with their disks, and wipe none; if these disks are lost for good, see " +
		"docs/operate/runbooks.md#a-majority-of-the-disks-is-lost"
	LostHint = "start those nodes with their old disks; if these are lost or corrupt, stop this node, then 'chronik " +
		"cluster recover --dry-run' says what it can save; see " +
		"docs/operate/runbooks.md#a-majority-of-the-disks-is-lost"
	// PartlyLostHint is for a cluster whose metadata has a majority. A recovery would give up the data of all other
	// nodes.
	PartlyLostHint = "start those nodes with their old disks; if these are lost or corrupt, see " +
		"docs/operate/runbooks.md#only-some-partitions-are-lost"
	// UnsureHint is for groups with a voter that has lost the end of its Raft log.
	UnsureHint = "start the nodes that are down with their disks, and wipe none: they may have the only copy of the " +
		"lost writes, so an election needs all voters; see docs/operate/runbooks.md#a-node-has-lost-the-end-of-its-raft-log"
)

// MissingQuorumHint returns the advice about Raft groups without a majority.
func MissingQuorumHint(fs []MissingQuorum) string {
	isUnsure := func(m MissingVoter) bool { return m.State == VoterUnsure }
	hint := AwayHint
	for i := range fs {
		switch {
		case fs[i].Lost && fs[i].RaftGroup == "__meta":
			return LostHint
		case fs[i].Lost:
			hint = PartlyLostHint
		case hint == AwayHint && slices.ContainsFunc(fs[i].Missing, isUnsure):
			hint = UnsureHint
		}
	}
	return hint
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
