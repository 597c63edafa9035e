package raftgroup

import (
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/transport"
)

// MaxEntry bounds an entry's data. An entry is never divided, so a leader must not accept one that no frame can carry:
// its group would stop permanently. A frame holds at most frameBytes and then one message, which is MaxSizePerMsg or a
// single entry: frameBytes + MaxSizePerMsg + MaxEntry + frameSlack <= transport.MaxFrame. One append brings the raftlog
// less than maxInboxBytes or maxUncommitted, or a single entry: a quarter of the largest record there.
const MaxEntry = 48 << 20

const _ = uint(transport.MaxFrame - (frameBytes + etcdraft.MaxSizePerMsg + MaxEntry + frameSlack)) // not negative

// Sizes of frames, in bytes.
const (
	// frameBytes is the size at which a frame is sent at once.
	frameBytes = 1 << 20
	// frameSlack is ample for the heads of a frame's items and entries.
	frameSlack = 8 << 20
)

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
