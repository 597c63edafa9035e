package raftgroup

import (
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/snaprecv"
)

// applySide is the state that belongs to the replica's apply worker: above all, how far the state machine is.
type applySide struct {
	*shared

	// waitsAt is the last entry that found no space and was logged.
	waitsAt ident.Index
	// missing is the file for which the first entry in the queue waits; nil: none.
	missing *MissingFile
	// misplaced: the first entry in the queue waits until the log has it whole.
	misplaced bool

	// namedAt has the entry of each prepared file that this process has taken into the state.
	namedAt map[string]ident.Index

	// open: the state machine is not closed yet.
	open bool
	// index, term: the last entry applied.
	index ident.Index
	term  ident.Term
	mem   *etcdraft.Membership
	// gen and dir: the live generation, where checkpoints go.
	gen  uint64
	dir  string
	ckpt ckptSide
	run  []Entry // scratch
	// unreported is the number of bytes applied since the raft worker was last woken for them.
	unreported int
}

// applyQueue is the way to the apply worker for all other goroutines: a queue in index order.
type applyQueue struct {
	h *engine
	// side has its turn on the apply worker shard, a place in engine.apply.
	side  applyTurn
	shard int
	light *atomic.Bool // that of the mailbox

	mu    sync.Mutex
	items []applyItem
	// size of the entries queued since the last pass, in bytes, as far as Memory.Applying counts them.
	size int
	// queued: on an apply worker. paused: waits for disk space (rule 31).
	queued, paused bool
}

// applyTurn is an applySide for the apply workers.
type applyTurn interface{ pass() }

// applyItem is one piece of work for the apply worker. Items are done in order.
type applyItem struct {
	entries   []*pb.Entry
	responses []*pb.Message
	install   *snaprecv.Snapshot
	fn        func(a *applySide)
	// ahead: fn runs before items that wait for disk space.
	ahead bool
}

// onApplyWorker runs fn on the apply worker, after everything that is queued.
func (r *shared) onApplyWorker(fn func(a *applySide)) { r.toApply.post(applyItem{fn: fn}) }

func (q *applyQueue) post(it applyItem) {
	q.mu.Lock()
	q.items = append(q.items, it)
	q.wakeLocked()
	q.mu.Unlock()
}

// postEntries is post for committed entries. If lazy, they may wait for more entries (see lazy.go), unless the next
// checkpoint is due, which follows the one at the index checkpoint.
func (q *applyQueue) postEntries(it applyItem, lazy bool, checkpoint uint64) {
	size := 0
	due := checkpoint + q.h.opt.Policy.ThresholdEntries
	for _, e := range it.entries {
		size += len(e.GetData()) + etcdraft.EntryOverhead
		lazy = lazy && e.GetType() == pb.EntryNormal && e.GetIndex() < due
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(q.items, it)
	if q.paused {
		return
	}
	q.size += size
	total := q.h.flow.AddApplying(int64(size))
	if !lazy || q.size >= maxUnapplied || total >= min(maxUnappliedAll, q.h.flow.Limits().Applying/2) {
		q.wakeLocked()
	}
}

// wake starts an apply pass if the queue is not empty.
func (q *applyQueue) wake() {
	q.mu.Lock()
	q.wakeLocked()
	q.mu.Unlock()
}

func (q *applyQueue) wakeLocked() {
	if !q.queued && !q.paused && len(q.items) > 0 {
		q.queued = true
		q.h.apply.Add(q.shard, q.side, q.light.Load())
	}
}

// take gives the apply worker everything that is queued, and the bytes that it must give back to Memory.Applying.
func (q *applyQueue) take() (items []applyItem, size int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queued = false
	items = q.items
	size = int64(q.size)
	q.items, q.size = nil, 0
	return items, size
}

// pause puts back the items that must be repeated, until resume is called. It returns everything that waits.
func (q *applyQueue) pause(items []applyItem) (waiting []applyItem) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(slices.Clip(items), q.items...)
	q.paused = true
	q.h.flow.AddApplying(-int64(q.size))
	q.size = 0
	return slices.Clip(q.items)
}

// waits reports whether apply waits for disk space.
func (q *applyQueue) waits() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.paused
}

// resume ends a pause.
func (q *applyQueue) resume() {
	q.mu.Lock()
	q.paused = false
	q.wakeLocked()
	q.mu.Unlock()
}

// reportApplied gives the raft worker the response for raft to applied entries, with or without waking it (lazy.go).
func (a *applySide) reportApplied(it *applyItem) {
	change := false
	for _, m := range it.responses {
		for _, e := range m.GetEntries() {
			a.unreported += len(e.GetData()) + etcdraft.EntryOverhead
			change = change || e.GetType() != pb.EntryNormal
		}
	}

	// The memory of these entries counts as free after this pass, and the raft worker may not come to them for long.
	etcdraft.ForgetData(it.responses)
	ev := localEvent{responses: it.responses}
	if change || a.unreported >= etcdraft.MaxUnreported || uint64(a.index) >= a.awaited.Load() {
		a.unreported = 0
		a.toRaft.post(ev)
		return
	}
	a.toRaft.leave(ev)
}

// reportPart reports the applied entries of an item whose other entries must wait. Otherwise the log could not be
// trimmed up to them, and would keep their files on a full disk (rule O14).
func (a *applySide) reportPart(it *applyItem) {
	var part, rest []*pb.Message
	for _, m := range it.responses {
		es := m.GetEntries()
		n := sort.Search(len(es), func(i int) bool { return ident.Index(es[i].GetIndex()) > a.index })
		with := func(es []*pb.Entry) *pb.Message {
			return &pb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term, Entries: es}
		}
		if n > 0 {
			part = append(part, with(es[:n]))
		}
		if n < len(es) {
			rest = append(rest, with(es[n:]))
		}
	}
	if len(part) > 0 {
		it.responses = rest
		etcdraft.ForgetData(part)
		a.toRaft.post(localEvent{responses: part})
	}
}

// applyDelay is how long a follower has left committed entries unapplied.
type applyDelay struct {
	ticks int
	// heartbeat: the leader has sent a heartbeat since.
	heartbeat bool
}

// applyDelayTicks is the number of ticks for which a follower leaves entries unapplied.
const applyDelayTicks = 5

// applyDelayed applies, at a tick, the entries that a follower has left unapplied: after a while, or when a heartbeat
// came. Heartbeats come when entries do not, and then the leader may soon ask the group to quiesce. A new leader does
// not wait.
func (r *raftSide) applyDelayed(ticks int) {
	d := &r.applyDelay
	d.ticks += ticks
	if d.ticks < applyDelayTicks && !d.heartbeat && r.role == raft.StateFollower {
		return
	}
	*d = applyDelay{}
	r.toApply.wake()
}

// applyBounds are indexes that the raft worker sets for the apply worker.
type applyBounds struct {
	// awaited is the applied index from which on the raft worker wants to be woken (see lazy.go).
	awaited atomic.Uint64
	// fence: entries at or below it belong to an installed snapshot and are not
	// applied, yet their responses are delivered (rule 10).
	fence atomic.Uint64
	// replayTo: entries up to it count as replayed. MaxUint64 until replayEndKnown.
	replayTo atomic.Uint64
}

// setAwaited sets the applied index at which the raft worker wants to be woken at once. It must
// do so before it reads the applied index: then one of the two workers sees the other.
func (r *raftSide) setAwaited() {
	at := r.reads.AwaitedIndex()
	if r.role == raft.StateLeader && r.termStart > 0 && !r.serving.Load() {
		at = min(at, r.termStart)
	}
	if last, asked := r.activity.QuiesceRequest(); asked {
		at = min(at, last)
	}
	r.awaited.Store(uint64(at))
	if at != math.MaxUint64 {
		r.toApply.wake()
	}
}

// noteCommitted ends the count of replayed entries at the index that was
// committed when the replica first heard the group.
func (r *raftCore) noteCommitted(commit ident.Index) {
	if !r.replayEndKnown {
		r.replayEndKnown = true
		r.replayTo.Store(uint64(commit))
	}
}

// forgetCommit begins a new count of replayed entries.
func (r *raftCore) forgetCommit() {
	r.replayEndKnown = false
	r.replayTo.Store(math.MaxUint64)
}

// alone reports whether Apply must get an entry in a call of its own.
func (r *shared) alone(e *pb.Entry) bool {
	s := r.separator
	return s != nil && len(e.GetData()) > 0 && s.Alone(e.GetData())
}

// StateMachine returns the group's state machine as OpenFunc made it, nil if it could not be opened.
func (r *Replica) StateMachine() StateMachine { return r.sm }
