package raftlog

import "chronik/internal/base/ident"

// Entry is one Raft entry as the log keeps it. Type is raft's EntryType.
// Data is immutable once given to the log, which may keep it in its tail cache.
type Entry struct {
	Index ident.Index
	Term  ident.Term
	Type  uint8
	Data  []byte
	// Sum is the expected CRC-32C of the last Summed bytes of Data. If they have another one, Append quarantines the
	// replica. The log stores the two fields only in references.
	Summed uint32
	Sum    uint32
}

// HardState is Raft's durable state besides entries.
type HardState struct {
	Term   ident.Term
	Vote   ident.ReplicaID
	Commit ident.Index
}

// Install is the record that the replica's state is now the snapshot at Index: every
// earlier frame of the replica is void. Generation names the directory with the installed state.
type Install struct {
	Index      ident.Index
	Term       ident.Term
	Generation uint64
	// Info is the owner's own encoding, at most 64 KiB.
	Info []byte
}

// Append is one MsgStorageAppend: one frame with a checksum, always with the replica's whole latest
// HardState (correctness rule 5). A large one takes several frames. Each is like the frame of a smaller append: its
// commit index is not beyond its entries. A crash may leave the first of them.
type Append struct {
	Replica   ident.ReplicaID
	HardState HardState
	// Entries are contiguous. If they overlap with entries of the log, the conflicting
	// suffix is truncated first. A gap is a broken invariant.
	Entries []Entry
	// Places are those of some of the entries, ordered by index. The log may write the blocks there and store only the
	// rest. View.Places returns the places that it has used.
	Places []Place
	// SyncFailed is required with Places. It is called if a sync of their file fails, before Done, and must not block.
	// The log stores this append and all later ones of the replica whole.
	SyncFailed func(error)
	// Own: the replica leads. The entries' Data share no memory with anything, so the tail cache need not copy small
	// ones. Their blocks go through the page cache, because consumers will read them.
	Own     bool
	Install *Install
	// Lazy: no caller waits for this append. It is written with the next batch, or by Nudge.
	Lazy bool
	// Light: the append goes before those of other replicas (steps.go).
	Light bool
	// Done runs once, after the frame is durable (nil) or when it can never be. After an
	// ErrFailed the log accepts nothing more and the node must stop; with
	// ErrUnknownReplica, ErrQuarantined or ErrTooLarge only this record was
	// refused. It runs on the log's sync goroutine, in the order of the replica's appends, and
	// must not block.
	Done func(error)
}

// entry returns one of the Entries.
func (a *Append) entry(i ident.Index) *Entry { return &a.Entries[i-a.Entries[0].Index] }

// Creation is the durable birth of a replica, and all that is needed to open it
// again. It is a live record until Remove.
type Creation struct {
	Replica ident.ReplicaID
	Group   ident.RaftGroupID
	// CreatedAt is the metadata index that named the replica (0 for genesis).
	CreatedAt ident.Index
	// First, FirstTerm: the log starts after this point: (1,1) for an initial
	// voter, (0,0) for a replica that joins empty and gets a snapshot.
	First     ident.Index
	FirstTerm ident.Term
	// Info is the creator's own encoding (raftgroup's Spec), at most 64 KiB.
	Info []byte
}
