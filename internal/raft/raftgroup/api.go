package raftgroup

import (
	"context"
	"io"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/flow"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/pending"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
)

// Entry is a committed entry handed to a state machine: a normal entry with data.
// Raft's own entries (a leader's empty one, membership changes) are not passed on.
type Entry struct {
	Index ident.Index
	Term  ident.Term
	Data  []byte // shared and immutable
}

// Result is the result of applying one entry. The proposer's Waiter gets it.
type Result = pending.Result

// StateMachine is the state that a Raft group replicates. Apply, Capture and Install are called from one goroutine at
// a time, in index order. Apply is a pure function of the entries and the state (correctness rule 1): no clock, no
// configuration.
type StateMachine interface {
	// Apply applies committed entries in order and returns one Result each. An error that wraps vfs ENOSPC means that
	// the state is unchanged. Apply is then called again with the first entry alone, then the second, and so on. If
	// an entry finds no space, the group waits, and it and the entries after it come again. An error that wraps a
	// *MissingFile has the same meaning, until the file is here, and so have ErrMisplaced and
	// replicastate.ErrAwaitsRepair. Any other error halts the replica.
	Apply(entries []Entry) ([]Result, error)
	// Capture pins the state at this moment. O(1): no I/O, no encoding.
	Capture() (Capture, error)
	// Install replaces the state by the one staged in dir (all files of the manifest are there, verified and durable;
	// blob is the captured state). The old directory is removed by the caller afterwards.
	Install(dir string, blob []byte) error
	// Close releases files. No call follows.
	Close() error
}

// PreparedFile names a complete file of the prepared directory (checkpoint.PreparedDir). Chunks has the SHA-256 of each
// MiB of the file.
type PreparedFile struct {
	Name   string
	Size   int64
	Chunks [][32]byte
}

// Separator is an optional interface of state machines. Apply gets an entry for which Alone returns true in a call of
// its own, and a checkpoint follows at once.
type Separator interface {
	Alone(data []byte) bool
	// FileOf returns the name of the prepared file that such an entry needs, or "".
	FileOf(data []byte) string
}

// Placer is an optional interface of state machines that append the data of entries to their files. The raftlog then
// writes most of a large entry only to its place in such a file. Apply finds it there (raftlog.View.Places). If it lies
// at a wrong place, Apply returns ErrMisplaced, and gets the entry again when the log has it whole.
type Placer interface {
	// Plan returns places for some of the entries that the replica appends to its log. The state has at least the
	// entries up to applied. Plan and Forget are called on the raft worker, concurrently with Apply.
	Plan(entries []raftlog.Entry, applied ident.Index) []raftlog.Place
	// Forget is called if the log changes without Plan. There are no places until all its entries are applied.
	Forget()
	// KeptFiles returns the paths of the files that stay only because the log refers to them. RemoveKeptFiles removes
	// those to which it no longer does. Any goroutine may call the two.
	KeptFiles() []string
	RemoveKeptFiles()
}

// MissingFile is an error of StateMachine.Apply: the entry needs a file that is not in the prepared directory. Apply of
// this group pauses until the replica has fetched the file from a peer.
type MissingFile struct {
	File PreparedFile
	// Index is that of the entry. The engine sets it.
	Index ident.Index
	// Rebuild, if set, writes the file into the prepared directory from the files of the state, and checks its hashes.
	// It may take so many bytes of memory, and calls wait before its I/O. Any goroutine may call it.
	Rebuild func(ctx context.Context, memory int64, wait func(ctx context.Context, bytes int) error) error
}

// Error implements error.
func (m *MissingFile) Error() string { return "file " + m.File.Name + " is not here yet" }

// Capture is a pinned state. Its methods run on a background goroutine, concurrently with Apply.
type Capture interface {
	// Sync makes every byte of Files durable. Any error halts the replica.
	Sync() error
	// WriteTo writes the encoded state without the files' contents: the blob that Install and Open get back.
	WriteTo(w io.Writer) (int64, error)
	// Files lists the data files that belong to the state, by name within the replica's directory, with the length that
	// belongs to it. Files only ever grow behind that length; a name is never reused for other bytes.
	Files() []CaptureFile
	// Published is called once the checkpoint that names Files is durable:
	// files that no checkpoint names any more may now be unlinked (rule 12).
	Published()
	// Release ends the pin. Called exactly once, also on failure.
	Release()
}

// BlobCapture is the Capture of a state that has no files: its immutable copy, which writes itself as the blob.
type BlobCapture struct{ io.WriterTo }

// Sync implements Capture.
func (BlobCapture) Sync() error { return nil }

// Files implements Capture.
func (BlobCapture) Files() []CaptureFile { return nil }

// Published implements Capture.
func (BlobCapture) Published() {}

// Release implements Capture.
func (BlobCapture) Release() {}

// CaptureFile is a data file of a captured state.
type CaptureFile struct {
	Name string
	Size int64
}

// OpenFunc opens a group's state machine in dir. blob is the last durable checkpoint's (nil: a new, empty state) and
// files are its files: bytes behind their lengths, and other data files in dir, are remains of a crash and are
// overwritten or removed; the log's entries are applied again. Without files, dir may be absent. The state machine
// makes it with its first file, and the replica makes it durable.
type OpenFunc func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error)

// RoleWatcher is an optional interface of state machines that need to know about leadership. RoleChanged is called on
// a raft worker, concurrently with Apply, and must not block. leading is true only once this replica has applied its
// own term's empty entry, so it may serve (correctness rule 25).
type RoleWatcher interface {
	RoleChanged(leader ident.NodeID, term ident.Term, leading bool)
}

// SpaceFreer is an optional interface of state machines. While apply waits for disk space, FreeAhead is called with the
// small committed entries that wait. It may free space that the entry will free, if the state after the entry stays the
// same, and returns true then.
type SpaceFreer interface {
	FreeAhead(e Entry) bool
}

// Waiter receives the outcome of a proposal, exactly once, on an apply worker or a raft worker: it must not block.
// After an error nothing is known about the entry, except after ErrNotLeader, ErrBusy or ErrTooLarge: then it was
// never appended. Propose calls it before it returns if the data is too large, or if the replica is stopped,
// quarantined or over its bound of queued bytes.
type Waiter = pending.Waiter

// ProposeOptions define when a proposal counts as done.
type ProposeOptions struct {
	// MinReplicas is the number of voters, the leader included, that must hold the entry durably before the waiter is
	// released (correctness rule 27). At or below a majority, which a commit implies anyway, it costs nothing.
	MinReplicas int
	// Deadline bounds the wait: ErrTimeout while the entry is not applied, ErrNotEnoughReplicasAfterAppend when only
	// MinReplicas is not reached. Its grain is one heartbeat interval. Zero: no deadline.
	Deadline time.Time
	// Term, if set, is the only term in which the entry may be appended. In another one the waiter gets ErrNotLeader.
	Term ident.Term
	// Release, if set, is called on the raft worker after raft has copied the data: the proposer may use its bytes
	// again. It is not called if the data was refused or the replica fails.
	Release func(data []byte)
	// Light is for the entry of a client with a small share of the node. Groups with only such entries go first.
	Light bool
	// Records is for an entry that takes disk space. It gets ErrNoRoom while the majority needs a full disk.
	Records bool
}

// Spec is the durable description of a replica. Its creation record in the raftlog carries it, and the replica can be
// opened again from it alone.
type Spec struct {
	Group   ident.RaftGroupID
	Replica ident.ReplicaID
	// Name is for people, logs and metrics: "orders-0".
	Name string
	// Key is the group's part of the directory name: "meta", "offsets-3" or
	// "<topic id>-<partition>". No path separator, at most 200 bytes.
	Key string
	// Topic and Partition are the parts of Name.
	Topic     string
	Partition int32
	// Members are the initial voters and learners. Empty: the replica joins a
	// group that runs and waits for its leader's snapshot.
	Members []Member
	// FirstTerm is the term in which a group with Members begins; 0 means 1. Its first leader has a higher one.
	FirstTerm ident.Term `json:",omitempty"`
	// CreatedAt is the metadata index that named the replica (0 for genesis).
	CreatedAt ident.Index
	// Kind is the group's; OpenFunc is chosen by it.
	Kind ident.RaftGroupKind
	// Priority puts the replica on the workers that only such replicas use.
	Priority bool
}

// Role is a replica's part in its group.
type Role uint8

// Roles.
const (
	RoleFollower Role = iota
	RoleCandidate
	RoleLeader
	RoleLearner
)

// State is how far a replica takes part in its group.
type State uint8

// States.
const (
	StateHeld        State = iota // opened, not yet released by Host.Start
	StateRunning                  // takes part
	StateReceiving                // takes part, and receives a snapshot
	StateHalted                   // stores and votes, but has no state machine any more; wants replacement
	StateQuarantined              // takes no part any more; wants replacement
	StateStopped                  // closed
)

// Status is a replica at one moment. Callers may keep it but not change it.
type Status struct {
	Group           ident.RaftGroupID
	Replica         ident.ReplicaID
	Name            string
	Topic           string
	Partition       int32
	Kind            ident.RaftGroupKind
	Role            Role
	State           State
	Reason          string // why it is halted or quarantined, or which corruption was found
	Leader          ident.ReplicaID
	LeaderNode      ident.NodeID // 0: unknown
	Term            ident.Term
	FirstIndex      ident.Index
	LastIndex       ident.Index
	CommitIndex     ident.Index
	AppliedIndex    ident.Index
	CheckpointIndex ident.Index
	// Serving: leads, and has applied its own term's empty entry.
	Serving   bool
	Members   []Member
	Followers []Follower // on the leader only
	// MembersUnknown: it is halted and has lost its checkpoint, so Members may be empty or of any age.
	MembersUnknown bool
	// ConfGeneration is the highest generation an applied membership change carried.
	ConfGeneration uint64
	// Idle: the group is idle as far as this replica knows.
	Idle bool
	// Changing: the configuration is joint, or this leader does not serve yet.
	Changing bool
	// RefusesWrites: it leads, and the majority needs a halted replica whose log is full (correctness rule 36).
	RefusesWrites bool
	// Causes says what Reason means.
	Causes replicastate.Causes
	// Unsure: its log may have lost votes and entries, and no leader has caught it up yet (unsure.go).
	Unsure bool
	// Flaws are those that the replica sees itself.
	Flaws replicastate.Flaws

	// Counters since the process started.
	CheckpointsCreated    uint64
	SnapshotsInstalled    uint64
	SnapshotBytesReceived uint64
	SnapshotBytesReused   uint64
	// EntriesReplayed counts the entries applied while catching up: those that
	// were committed when this replica first heard its group after a start or an install.
	EntriesReplayed uint64
}

// Verifier is an optional interface of state machines. Verify reads all stored data and returns an error that wraps
// ErrCorrupt if the data has changed since it was written. It is called concurrently with Apply, and ends soon after
// ctx.
type Verifier interface {
	Verify(ctx context.Context) error
}

// VerifyFunc reads a staged snapshot as the group's state machine would. It returns an error that wraps ErrCorrupt if
// the data has changed since it was written. It ends soon after ctx.
type VerifyFunc func(ctx context.Context, fs vfs.FS, spec Spec, staged Staged) error

// Staged is the state of a snapshot, and the directory of its files.
type Staged struct {
	Dir   string
	Blob  []byte
	Files []CaptureFile
	// Matched has the names of the files that this disk had already, with the sender's hashes. They need no check.
	Matched map[string]bool
}

// Member binds a replica to the node and data directory it lives on.
type Member = etcdraft.Member

// ConfChange is a change of a group's membership.
type ConfChange = etcdraft.ConfChange

// MaxEntry bounds an entry's data: no frame can carry more. One append brings the raftlog less than maxInboxBytes or
// raft's limit of uncommitted entries, or a single entry. That is a quarter of the largest record there.
const MaxEntry = raftwire.MaxEntry

// FrameMagic is the first byte of every raft frame, so that they can share a stream with other frames.
const FrameMagic = raftwire.Magic

// Follower is a leader's view of another replica.
type Follower = liveness.Follower

// Fitness says how well a node can lead. A lower value is better.
type Fitness = liveness.Fitness

// The levels of Fitness.
const (
	Fit         = liveness.Fit
	Maintenance = liveness.Maintenance
	Recovering  = liveness.Recovering
	Slow        = liveness.Slow
	Full        = liveness.Full
	Unreachable = liveness.Unreachable
	Stalled     = liveness.Stalled
)

// Memory has the bytes of entries that all groups of a node have in memory, as limits or as their use.
type Memory = flow.Memory

// MemoryUse is the present use of Options.Memory.
type MemoryUse = flow.MemoryUse
