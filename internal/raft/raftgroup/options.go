package raftgroup

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// Events receives the events of groups, on raft workers and background goroutines. Its methods must not block and
// must not call back into Host methods that wait (Create, Remove, Stop).
type Events interface {
	// LeaderChanged: node 0 means unknown. For this node isMe is true, and the
	// call comes only once the replica may serve (correctness rule 25).
	LeaderChanged(group ident.RaftGroupID, replica ident.ReplicaID, leader ident.NodeID, term ident.Term, isMe bool)
	// Quarantined: the replica's state machine is closed and serves no clients any more. The replica may go on voting.
	Quarantined(group ident.RaftGroupID, replica ident.ReplicaID, err error)
	// ReplacementNeeded: the replica lost durable state or cannot read it, and not because a newer release wrote it.
	ReplacementNeeded(group ident.RaftGroupID, replica ident.ReplicaID, why string)
	// MembersChanged: a membership change or an install was applied here.
	MembersChanged(group ident.RaftGroupID, members []Member)
	// PeerLSN: a peer's frame carried its durable LSN (correctness rule 18).
	PeerLSN(node ident.NodeID, dirID ident.DirectoryID, lsn uint64)
	// Fatal: the raftlog failed permanently; the process must end.
	Fatal(err error)
}

// LossHooks have a loss of acknowledged writes noted.
type LossHooks struct {
	// OnUnsureMajority, if set, is called before a group goes on although it may have lost acknowledged writes. It must
	// not block. The group gets its leader after noted.
	OnUnsureMajority func(s Spec, noted func())
	// OnDiverged, if set, is called for a replica whose committed entries differ from its leader's. It must not block.
	// The replica is quarantined after noted.
	OnDiverged func(s Spec, noted func())
}

// Options configure a Host. All fields without a default are required.
type Options struct {
	Node        ident.NodeID
	DirectoryID ident.DirectoryID
	FS          vfs.FS
	// Dir holds a directory for each replica.
	Dir string
	Log *raftlog.Log
	// Sender carries frames and the snapshot transfer's calls.
	Sender transport.Sender
	// Server hands this node's checkpoints to others, Receiver fetches theirs.
	Server   *snapshot.Server
	Receiver *snapshot.Receiver
	Events   Events
	Logger   *slog.Logger
	// ElectionTimeout is at least twice HeartbeatInterval. Defaults 1 s, 100 ms.
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	// NeverQuiesce keeps idle groups awake: they are ticked, and their leaders send heartbeats.
	NeverQuiesce bool
	// Workers is the number of raft workers and of apply workers beside the priority ones. Default: GOMAXPROCS.
	Workers int
	// RecoverySlots bounds the elections, hand-overs and wake-ups under way (rule B1) [512].
	RecoverySlots int
	// TickBudget bounds the replicas that are ticked in one HeartbeatInterval (rule B3) [1,024 for each worker]. It
	// does not apply with NeverQuiesce: then only the ticks of a leader keep its followers from electing.
	TickBudget int
	// ManyReplicas is the number of replicas above which the node leaves out checkpoints that gain little [256].
	ManyReplicas int
	// Lateness gets the host's ticks. Other parts of the node may share it [a new one].
	Lateness *task.Lateness
	// MaxInflightBytes bounds the entries sent to a follower and not acknowledged [64 MiB].
	MaxInflightBytes int64
	// Memory bounds the entries of all groups together.
	Memory Memory
	Policy Policy
	// Compression of checkpoint blobs. The zero value is none.
	Compression checkpoint.Compression
	// DiskReserve is how many bytes a snapshot transfer leaves free.
	DiskReserve int64
	// DiskFull, if set, reports whether the disk has no space for more entries of a group. While it returns true, the
	// group's proposals are refused, and entries from a leader are dropped as if the network had lost them, except
	// the smallest. Votes, commits and heartbeats go on. Raft workers call it often.
	DiskFull func(Spec, Urgency) bool
	// RefusesRecords, if set, reports whether this node refuses clients' records because its disk is full, and will do
	// so for a while. Its leaderships then go to nodes that have space. Raft workers call it often.
	RefusesRecords func() bool
	// Fitness, if set, returns how well a node can lead, apart from a full disk. Raft workers call it often.
	Fitness func(node ident.NodeID) Fitness
	// ShortOfSpace, if set, reports whether the node should free the disk space that it does not need.
	ShortOfSpace func() bool
	// Succession, if set, returns the nodes of a group's voters in the order in which they shall lead it. Elections and
	// hand-overs follow it where that costs no time. Without it, the order of the membership counts.
	Succession func(group ident.RaftGroupID) []ident.NodeID
	// MinReplicas, if set, returns the number of replicas for which a write to a partition waits. Snapshots for
	// partitions that have fewer come first.
	MinReplicas func(Spec) int
	// Checksum, if set, returns how many bytes at the end of an entry's data have a CRC-32C, and the CRC-32C. The
	// raftlog checks it before it stores the entry, so Apply need not.
	Checksum func(kind ident.RaftGroupKind, data []byte) (size, sum uint32)
	// Verify, if set, checks a received snapshot before it is installed.
	Verify VerifyFunc
	// Repair, if set, repairs a corrupt replica. Without it, the replica is replaced.
	Repair RepairFunc
	// FetchEntry, if set with Repair, gets an entry that the log has lost. Without it, the replica is quarantined.
	FetchEntry FetchEntryFunc
	// Rebuild, if set, writes a prepared file that no peer delivers. Without it, the replica is replaced.
	Rebuild RebuildFunc
	// Backfills, if set, lets a replica that lacks much vote before it has all files.
	Backfills Backfills
	// OnCorruption, if set, receives corrupt data when it is found. It must not block.
	OnCorruption func(Corruption)
	LossHooks
	// OnWork, if set, is called before each step of the ticker and the workers. A simulation lets time pass in it.
	OnWork func(Work)
}

// Policy defines when checkpoints are taken and how much of the log is kept behind them. Zero fields take the default
// in brackets.
type Policy struct {
	ThresholdEntries uint64 // [10,000]
	ThresholdBytes   int64  // [64 MiB]
	// Interval between checkpoints of a replica that applied anything; jittered; 0: off.
	Interval time.Duration
	// KeepEntries are kept in the log behind a checkpoint [a tenth of
	// ThresholdEntries, at most 5,000], at most 16 MiB. Negative: none.
	KeepEntries int64
	// HoldBytes bounds the log kept for a connected follower that lags [64 MiB].
	HoldBytes int64
	// MaxConcurrent checkpoints are written at a time [2].
	MaxConcurrent int
}

func (o *Options) complete() error {
	hasFiles := o.FS != nil && o.Dir != "" && o.Log != nil
	switch {
	case o.Node == 0 || o.DirectoryID.IsZero():
		return errors.New("raftgroup: Node and DirectoryID are required")
	case !hasFiles || o.Sender == nil || o.Events == nil:
		return errors.New("raftgroup: FS, Dir, Log, Sender and Events are required")
	case o.Server == nil || o.Receiver == nil:
		return errors.New("raftgroup: Server and Receiver are required")
	}

	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.HeartbeatInterval <= 0 {
		o.HeartbeatInterval = 100 * time.Millisecond
	}
	if o.ElectionTimeout <= 0 {
		o.ElectionTimeout = 10 * o.HeartbeatInterval
	}
	if o.ElectionTimeout < 2*o.HeartbeatInterval {
		return fmt.Errorf("raftgroup: ElectionTimeout %v is below twice HeartbeatInterval %v", o.ElectionTimeout,
			o.HeartbeatInterval)
	}

	if o.Workers <= 0 {
		o.Workers = runtime.GOMAXPROCS(0)
	}
	o.RecoverySlots = cmp.Or(o.RecoverySlots, 512)
	o.TickBudget = cmp.Or(o.TickBudget, 1024*o.Workers)
	if o.NeverQuiesce {
		o.TickBudget = math.MaxInt
	}
	o.Lateness = cmp.Or(o.Lateness, &task.Lateness{})

	if o.MaxInflightBytes <= 0 {
		o.MaxInflightBytes = 64 << 20
	}
	o.MaxInflightBytes = max(o.MaxInflightBytes, etcdraft.MaxSizePerMsg) // raft refuses less
	o.ManyReplicas = cmp.Or(o.ManyReplicas, manyReplicas)
	o.Policy.complete()

	return vfs.MkdirAllSync(o.FS, o.Dir)
}

func (p *Policy) complete() {
	p.ThresholdEntries = cmp.Or(p.ThresholdEntries, 10_000)
	if p.ThresholdBytes == 0 {
		p.ThresholdBytes = 64 << 20
	}
	if p.KeepEntries == 0 {
		p.KeepEntries = int64(defaultKeepEntries(p.ThresholdEntries))
	}
	p.KeepEntries = max(p.KeepEntries, 0)
	if p.HoldBytes == 0 {
		p.HoldBytes = 64 << 20
	}
	if p.MaxConcurrent <= 0 {
		p.MaxConcurrent = 2
	}
}

// ticksIn returns the number of whole ticks in a time.
func (o *Options) ticksIn(d time.Duration) int { return int(d / o.HeartbeatInterval) }

// defaultKeepEntries is the default of snapshot.keep_entries: a tenth of the threshold, at most 5,000.
func defaultKeepEntries(thresholdEntries uint64) uint64 { return min(thresholdEntries/10, 5000) }

// Work is a step that the host is about to do. See Options.OnWork.
type Work struct {
	Kind WorkKind
	// Priority is that of the replica's Spec.
	Priority bool
	// Messages come from peers. Events are all else that waits for the replica, such as proposals and finished writes.
	Ticks, Messages, Events int
}

// WorkKind says which goroutine does a step.
type WorkKind uint8

// Kinds of work.
const (
	WorkTicker WorkKind = iota // the host's ticker has woken
	WorkPass                   // a replica has its turn on a raft worker
	WorkApply                  // a replica has its turn on an apply worker
)
