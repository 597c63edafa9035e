package raftgroup

import (
	"sort"

	"chronik/internal/base/ident"
)

// This file has the arithmetic of when a checkpoint is due and how much of the log stays before it. Its
// functions depend on their arguments only.

// checkpointDue returns which threshold of p asks for a checkpoint, or "". entries and bytes count what was
// applied since the last one. Without applied entries no checkpoint is due, because the last one still
// describes the whole state.
func checkpointDue(p *Policy, entries uint64, bytes int64) string {
	switch {
	case entries == 0:
		return ""
	case p.ThresholdEntries > 0 && entries >= p.ThresholdEntries:
		return "entries"
	case p.ThresholdBytes > 0 && bytes >= p.ThresholdBytes:
		return "bytes"
	default:
		return ""
	}
}

// defaultKeepEntries is the default of snapshot.keep_entries: a tenth of the threshold, at most 5,000.
func defaultKeepEntries(thresholdEntries uint64) uint64 { return min(thresholdEntries/10, 5000) }

// keepBytes limits the size of the entries that stay for KeepEntries.
const keepBytes = 16 << 20

// trimFollower is a replica as its leader sees it.
type trimFollower struct {
	// Alive reports that the stream to the follower's node is up (correctness rule 28).
	Alive bool
	// Match is the last index that the follower is known to have.
	Match ident.Index
}

// trimInput is the input of trimTo.
type trimInput struct {
	// Checkpoint is the index of the last durable checkpoint. Applied is the index that raft knows as applied
	// (correctness rule 10). First is the first index of the log.
	Checkpoint, Applied, First ident.Index
	// KeepEntries and KeepBytes limit the entries that stay in the log before Checkpoint. The smaller of the
	// two applies.
	KeepEntries uint64
	KeepBytes   int64
	// Entries up to Yield do not stay for KeepEntries. 0: no such entries.
	Yield ident.Index
	// Followers are the other replicas. It is empty on a follower.
	Followers []trimFollower
	// HoldBytes limits the log that stays for an alive follower that lags.
	HoldBytes int64
	// Pinned are the indexes of pinned snapshots (snapshot.Server.Live).
	Pinned []ident.Index
	// Bytes returns the size of the entries in (after, to]. It grows as after falls.
	Bytes func(after, to ident.Index) int64
}

// trimTo returns the highest index whose entry may be trimmed. First-1 means that no entry may be. The result
// is never above min(Checkpoint, Applied).
func trimTo(in trimInput) ident.Index {
	none := max(in.First, 1) - 1
	top := min(in.Checkpoint, in.Applied)
	if top <= none {
		return none
	}
	to := max(keepFrom(in, none), min(in.Yield, in.Checkpoint), none)
	to = min(to, top)
	limit := to
	for _, f := range in.Followers {
		// A follower whose next entry is trimmed already needs a snapshot, so no log stays for it.
		if !f.Alive || f.Match >= limit || f.Match < none {
			continue
		}
		if in.Bytes == nil || in.Bytes(f.Match, limit) <= in.HoldBytes {
			to = min(to, f.Match)
		}
	}
	for _, at := range in.Pinned {
		if at >= none { // a pin whose entries are already trimmed has no effect
			to = min(to, at)
		}
	}
	return to
}

// keepFrom returns the index after which entries stay in the log before Checkpoint.
func keepFrom(in trimInput, none ident.Index) ident.Index {
	to := none
	if uint64(in.Checkpoint) > in.KeepEntries {
		to = max(to, in.Checkpoint-ident.Index(in.KeepEntries))
	}
	if in.Bytes == nil || in.KeepBytes <= 0 || in.Bytes(to, in.Checkpoint) <= in.KeepBytes {
		return to
	}
	// The lowest index from which the kept entries fit.
	n := sort.Search(int(in.Checkpoint-to), func(i int) bool {
		return in.Bytes(to+ident.Index(i), in.Checkpoint) <= in.KeepBytes
	})
	return to + ident.Index(n)
}
