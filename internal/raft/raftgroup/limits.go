package raftgroup

// maxPropBytes bounds the entries of one MsgProp: raft drops a MsgProp as a whole.
const maxPropBytes = 1 << 20

// Limits of the queues in front of raft and behind it, in bytes of entries.
const (
	// maxInboxBytes bounds the proposals, and the appends from the leader, that wait in an inbox. Beyond it a
	// proposal is refused, and an append is dropped: the newest, since those before it are a contiguous run.
	maxInboxBytes = 64 << 20
	// maxUnapplied bounds the committed entries that a follower leaves unapplied, maxUnappliedAll those of all
	// replicas of a node.
	maxUnapplied    = 64 << 10
	maxUnappliedAll = 16 << 20
	// joinBytes bounds the entries that are applied in one run: enough that the cost of a write is small beside
	// them, few enough that the first does not wait long for the last.
	joinBytes = 1 << 20
)
