package raftgroup

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/flow"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/pending"
	"chronik/internal/raft/raftgroup/repairstate"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftgroup/snapsend"
	"chronik/internal/raft/raftlog"
)

// Replica is one member of a Raft group on this node. Its methods may be called from any goroutine.
//
// Its raft worker owns raftSide, its apply worker owns applySide. All other goroutines use only the shared part. After
// the replica is open, a side is reached only by its worker and by functions that are given to it: onRaftWorker,
// onApplyWorker.
type Replica struct {
	shared
	raft  raftSide
	apply applySide
	// corruptCheckpoint is why the replica was opened from the copy of its checkpoint, or nil.
	corruptCheckpoint error
}

// shared is the part of a replica that every goroutine may use: the queues to its two workers, atomics, and fields that
// do not change after the replica is open.
type shared struct {
	h    *engine
	spec Spec
	log  *slog.Logger
	// sm is the state machine, nil if it could not be opened. separator and placer are sm, if it is one.
	sm        StateMachine
	separator Separator
	placer    Placer

	// wasUnsure is the replica's log, if it had a doubt at the start.
	wasUnsure *raftlog.View

	dir *checkpoint.ReplicaDir
	// sharesFiles: the node has another replica of the group. A transfer may have linked a file of one for the other.
	sharesFiles atomic.Bool
	// placesPaused counts the calls of WithoutPlaces. receiving: a snapshot is on its way.
	placesPaused atomic.Int32
	receiving    atomic.Bool
	// askedSealIn is the generation in which this replica has last sent SealWanted.
	askedSealIn atomic.Uint64
	// earlier are the replicas of the group that the node had when it opened this one.
	earlier []*shared

	toRaft  mailbox
	toApply applyQueue
	published
	applyBounds
	lifecycle
	proposals pending.Proposals
	signs     readerSigns
	// allSent: this replica leads, its followers keep up, and everything was sent to them. The raft worker sets it.
	allSent atomic.Bool
	count   counters
	// dropped counts the appends from leaders that found no memory or space.
	dropped atomic.Uint64
	// inDemandUntil is the time after the start of the host until which the group is in demand.
	inDemandUntil atomic.Int64
	// refusesUntil is the time after the start of the host until which Status says RefusesWrites.
	refusesUntil atomic.Int64
}

// lifecycle is how far a replica is between its opening and its end.
type lifecycle struct {
	// released is set by Host.Start.
	released atomic.Bool
	// dying: it is closed or about to be, so nothing more is applied or captured.
	dying atomic.Bool
	// fileReport is a report of corrupt files that the raft worker has yet to take. repairView is its copy of
	// raftCore.repair, and nil while that is intact.
	fileReport atomic.Pointer[error]
	repairView atomic.Pointer[repairstate.Machine]
	// fetchEntry calls Options.FetchEntry.
	fetchEntry func(context.Context, ident.Index, ident.Term) (raftlog.Entry, error)
	// repairFiles is Options.Repair for this replica.
	repairFiles func(ctx context.Context, onlyKnown bool) (int, error)
	// backfill is the latest call of Replica.Backfill, or nil.
	backfill atomic.Pointer[backfillRun]
	// done is closed after the replica and its files are closed.
	done chan struct{}
	// tasks are the goroutines of this replica: they receive snapshots and work on files.
	tasks sync.WaitGroup
}

// counters since the process started.
type counters struct {
	created, installed, received, reused, replayed atomic.Uint64
}

// raftSide is the part of a replica that belongs to its raft worker. It has three layers, and a part of each layer sees
// only the layers below it:
//
//	raftSide     the passes of the worker, elections, and the replica's end
//	raftDriver   gives raft's results to the raftlog, the apply worker and the peers
//	             pacer, offers, reads, preparedFiles, handover: what raft's results begin or end
//	raftCore     raft, the log, the leader and the members
type raftSide struct {
	raftDriver
	campaign campaign

	// ticked: the replica is in engine.ticking. sinceSlowTick is for how long it was ticked since the last slow tick.
	ticked        bool
	sinceSlowTick time.Duration
	applyDelay    applyDelay
}

// raftDriver is raft and everything that it hands its results to.
type raftDriver struct {
	raftCore
	reads    pending.Reads
	offers   *snapsend.Offers
	files    preparedFiles
	handover handover
	pacer    *flow.Pacer // nil if the replica could not be opened
}

// raftCore is the lowest layer: every part of the raft side sees it.
type raftCore struct {
	*shared
	rn *raft.RawNode
	logState
	leaderState
	checkpointState

	// roster has the members, health what a leader has heard from them, and activity whether the replica is idle.
	roster   *liveness.Roster
	health   *liveness.Followers
	activity *liveness.Activity
	inPass   passResponses
	// fullLogs has the last report of each halted follower whose log is full, in this leadership.
	fullLogs map[ident.ReplicaID]fullLogReport
	// lastAtSlowTicks tells a leader which entries its followers should have stored by now.
	lastAtSlowTicks agedIndexes
	// lastConf is the index of the last applied membership change (rule 14).
	lastConf ident.Index

	state State
	// reason is why the replica has ended. Until then, repair has the reason of its Status.
	reason error
	// stateless: the state machine is closed, or its closing is queued. It receives no calls any more.
	stateless bool
	// membersUnknown: see Status.
	membersUnknown bool
	// replayEndKnown: the replica has learned, from a leader's append or its own leadership, up to which index
	// entries were committed while it was away. Until then, and up to that index, applying counts as replay
	// (applyBounds.replayTo).
	replayEndKnown bool
	// now is the time of the last tick.
	now time.Time
	// placesFrom is the end of a pause in which no entry gets a place.
	placesFrom time.Time

	installer   *snaprecv.Installer
	slot        slotUse
	repair      repairstate.Machine
	repairJobs  repairJobs
	pressure    logPressure
	purge       purgeRequest
	catchingUp  catchingUp
	unpublished unpublished

	ownReaders   ownReaders
	theirReaders followerReaders
}

// logState is the replica's log as raft and the raftlog see it.
type logState struct {
	storage *etcdraft.Storage
	view    *raftlog.View
	// hs is raft's latest HardState: every append carries it (rule 5). logged is the HardState of the latest append
	// submitted, durable the latest that is known to be on disk.
	hs, logged, durable raftlog.HardState
	// last is raft's last index. It is exact whenever no Ready waits.
	last ident.Index
}

// leaderState is raft's SoftState and its consequences.
type leaderState struct {
	lead uint64
	role raft.StateType
	// newLeader: a leader became known in this pass. Its node may be gone already (forgetUnreachableLeader).
	newLeader bool
	// deposed: in this pass, this replica has lost its leadership, or its leader has resigned (campaign.plan).
	deposed bool
	// ledTerm is the term in which this replica leads, 0 if it does not. endedTerm is the last term whose leader has
	// told this follower of its resignation.
	ledTerm, endedTerm ident.Term
	// stepDownTerm is the term that the last stepDown has begun, without an election.
	stepDownTerm uint64
	// termStart is the index of this leader's own term's empty entry, 0 before it is known.
	termStart ident.Index
	// urgentCommit is the latest entry of this leadership whose commit followers must learn at once: its first,
	// or a membership change. 0: there is none, or they know.
	urgentCommit ident.Index
	// announced is the last leadership that Events and the state machine received.
	announced leadership
}

// leadership holds the arguments of Events.LeaderChanged.
type leadership struct {
	node ident.NodeID
	term ident.Term
	me   bool
}

// checkpointState is the replica's durable state.
type checkpointState struct {
	// gen is the live generation.
	gen uint64
	// ckpt is the current checkpoint, nil if there is none. nextCkpt is the time of the next periodic one.
	ckpt     *checkpointInfo
	nextCkpt time.Time
}

// Spec returns the spec from which the replica was created.
func (r *Replica) Spec() Spec { return r.spec }

// Group returns the replica's group.
func (r *Replica) Group() ident.RaftGroupID { return r.spec.Group }

// Dir returns the directory that has the replica's generations.
func (r *Replica) Dir() string { return r.dir.Path() }

// ID returns the replica's id.
func (r *Replica) ID() ident.ReplicaID { return r.spec.Replica }

// ended reports whether nothing is stepped, sent or stored any more. Once quarantined, a
// replica must not even send the messages that raft made in the same pass.
func (r *raftCore) ended() bool {
	return r.state == StateQuarantined || r.state == StateStopped
}

// votes reports whether this replica is a voter.
func (r *raftCore) votes() bool {
	return r.membership().IsVoter(uint64(r.spec.Replica))
}

// membership returns the group's membership as far as this replica has applied it.
func (r *raftCore) membership() *etcdraft.Membership { return r.roster.Membership() }

// raftState returns the replica's place in its group, for its parts.
func (r *raftCore) raftState() etcdraft.State {
	return etcdraft.State{Role: r.role, Lead: r.lead, Term: r.hs.Term, Last: r.last}
}

// lacksSpace reports whether the disk has no space for entries of this group (correctness rule 31): a raftlog
// that cannot write ends the node.
func (r *shared) lacksSpace(u Urgency) bool {
	fn := r.h.opt.DiskFull
	return fn != nil && fn(r.spec, u)
}

// published is the state that other goroutines read without a lock. Where no other writer is named, the raft worker
// writes it.
type published struct {
	status atomic.Pointer[Status]
	// commitIndex, lastIndex and firstIndex complete the Status: they change more often than the rest of it.
	// commitIndex is at most lastIndex whenever it is read before.
	commitIndex, lastIndex, firstIndex atomic.Uint64
	// applied is the index of the last entry that the state machine has applied. The apply worker writes it.
	applied atomic.Uint64
	// snapIndex is the current checkpoint's index, 0 if there is none.
	snapIndex atomic.Uint64
	// serving: this replica leads, and has applied its own term's empty entry.
	serving atomic.Bool
	// isIdle: the replica is idle (liveness.Activity). It is set after the indexes of the pass that made it idle, and
	// cleared before later ones.
	isIdle atomic.Bool
	// Apply waits for a prepared file, for disk space, or for a repair. The apply worker writes these.
	waitsForFile, waitsForSpace, waitsForRepair atomic.Bool
	// unpreparedAt is the last entry in the log that may name a file which no leader has prepared here.
	unpreparedAt atomic.Uint64
	// namesGoneFile is the last applied entry whose prepared file the state no longer has.
	namesGoneFile atomic.Uint64
}

// unpublished records the changes since the last publication. An idle group has nothing unpublished: no tick would
// correct it.
type unpublished struct {
	// status: a new Status is needed at the end of this pass.
	status bool
	// indexes: something was stepped. Often only indexes have changed.
	indexes bool
	// followers: the indexes of followers have changed. The next tick publishes them, or the pass that makes the group
	// idle.
	followers bool
}

// checkpointInfo is the durable one of a replica, as the raft worker knows it.
type checkpointInfo struct {
	index ident.Index
	term  ident.Term
	mem   *etcdraft.Membership
	gen   uint64
	size  int64 // bytes of its data files
}
