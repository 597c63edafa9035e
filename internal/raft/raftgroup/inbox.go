package raftgroup

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/pending"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftlog"
)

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

// maxTicks is the most ticks that wait in an inbox. A worker that is late does not make up for more.
const maxTicks = 2

// flag is a set of events that a replica's raft worker must handle.
type flag uint8

const (
	flagStart    flag = 1 << iota // released by Host.Start
	flagPeers                     // a peer's connection came or went
	flagCampaign                  // the time of an election has come
	flagRecheck                   // an idle replica must check on its group
	flagSlot                      // the replica has got a slot, or its work has become more urgent
)

// proposal is a proposal that is not yet stepped.
type proposal struct {
	data []byte
	conf bool
	opt  ProposeOptions
	w    Waiter
}

// localEvent is an event of this node's own storage, or of the apply worker. Events of one replica keep their order.
type localEvent struct {
	// durable is the HardState that a completed append carried.
	durable *raftlog.HardState
	// conf is an applied membership change, before the response of its entry (rule 22).
	conf *confApplied
	// install is a snapshot whose record is durable.
	install *snaprecv.Snapshot
	// failure ends the replica's state machine, or the replica.
	failure *failure
	// fn is for rare events.
	fn func(r *raftSide, o *raftwire.Outbox)
	// quiet: fn concerns only this node's disk, so an idle group stays idle.
	quiet bool
	// responses are raft's. They are delivered after the fields above.
	responses []*pb.Message
}

// confApplied is a membership change that the apply worker accepted.
type confApplied struct {
	index ident.Index
	cc    *pb.ConfChangeV2
	after *etcdraft.Membership
}

// mailbox is the way to the raft worker for all other goroutines.
type mailbox struct {
	h *engine
	// side has its turn on the raft worker shard, a place in engine.raft.
	side  raftTurn
	shard int
	// ticker runs while the replica is ticked. slot is its claim to a recovery slot.
	ticker *sched.Ticker
	slot   *sched.SlotClaim
	// light: the replica goes first (light.go).
	light atomic.Bool

	mu sync.Mutex
	// heavyUntil is the time after the start of the host until which a leader is not light.
	heavyUntil time.Duration
	// in is nil while it is empty. The raft worker takes it whole.
	in *inbox
	// queued: the replica is in the worker's queue, so the worker will see the inbox.
	queued bool
	// queuedLater: the same for the queue of work that may wait.
	queuedLater bool
	// closed is why the replica accepts nothing any more; nil while it is open.
	closed error
}

// raftTurn is a raftSide for the raft workers.
type raftTurn interface{ pass(o *raftwire.Outbox) }

// inbox holds the events that wait for a replica's raft worker.
type inbox struct {
	items     []raftwire.Item
	itemBytes int
	local     []localEvent
	props     []proposal
	propBytes int
	reads     []pending.Read
	events    []liveness.Event
	handOver  func(*handover)
	ticks     int
	now       time.Time // of the last tick
	flags     flag
}

func (in *inbox) addEvent(ev liveness.Event) {
	if !slices.Contains(in.events, ev) {
		in.events = append(in.events, ev)
	}
}

// inboxes are empty inboxes. A replica has one only while something waits for its worker or is worked on, so
// the memory of idle groups does not depend on how busy they once were.
var inboxes = sync.Pool{New: func() any { return new(inbox) }}

// recycle empties the inbox and gives it back.
func (in *inbox) recycle() {
	in.reset()
	inboxes.Put(in)
}

// reset empties the inbox, keeping arrays unless they have grown large.
func (in *inbox) reset() {
	in.items = reuse(in.items)
	in.local = reuse(in.local)
	in.props = reuse(in.props)
	in.reads = reuse(in.reads)
	in.events = reuse(in.events)
	in.handOver = nil
	in.itemBytes = 0
	in.propBytes = 0
	in.ticks = 0
	in.flags = 0
	in.now = time.Time{}
}

func reuse[T any](s []T) []T {
	if cap(s) > 1024 {
		return nil
	}
	clear(s)
	return s[:0]
}

// inboxLocked is the inbox to fill.
func (b *mailbox) inboxLocked() *inbox {
	if b.in == nil {
		b.in = inboxes.Get().(*inbox)
	}
	return b.in
}

// wakeLocked puts the replica in its raft worker's queue, unless it is there.
func (b *mailbox) wakeLocked() {
	if !b.queued {
		b.queued = true
		b.h.raft.Add(b.shard, b.side, b.light.Load())
	}
}

// wakeLaterLocked is wakeLocked for work that may wait behind messages and proposals.
func (b *mailbox) wakeLaterLocked() {
	if !b.queued && !b.queuedLater {
		b.queuedLater = true
		b.h.raft.AddLater(b.shard, laterTurn{b})
	}
}

// laterTurn is a replica in the queue of work that may wait. An earlier pass has often done that work.
type laterTurn struct{ b *mailbox }

func (t laterTurn) pass(o *raftwire.Outbox) {
	t.b.mu.Lock()
	t.b.queuedLater = false
	due := t.b.in != nil && !t.b.queued
	t.b.mu.Unlock()
	if due {
		t.b.side.pass(o)
	}
}

// notify changes the inbox for an event that thousands of replicas may get at once. Groups with clients handle it
// first. A closed replica ignores it.
func (r *shared) notify(change func(in *inbox)) {
	b := &r.toRaft
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed != nil {
		return
	}
	change(b.inboxLocked())
	if r.InDemand() {
		b.wakeLocked()
	} else {
		b.wakeLaterLocked()
	}
}

// update changes the inbox under its lock and wakes the worker. If the replica is closed it returns the reason and does
// not call change.
func (b *mailbox) update(change func(in *inbox)) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed != nil {
		return b.closed
	}
	change(b.inboxLocked())
	b.wakeLocked()
	return nil
}

// raise gives the worker an event. A closed replica ignores it.
func (b *mailbox) raise(f flag) { _ = b.update(func(in *inbox) { in.flags |= f }) }

// post delivers an event of this node, also to a replica that is closed: the worker ignores events that no longer
// matter.
func (b *mailbox) post(ev localEvent) {
	b.mu.Lock()
	b.leaveLocked(ev)
	b.wakeLocked()
	b.mu.Unlock()
}

// leave is post without waking the worker.
func (b *mailbox) leave(ev localEvent) {
	b.mu.Lock()
	b.leaveLocked(ev)
	b.mu.Unlock()
}

func (b *mailbox) leaveLocked(ev localEvent) {
	in := b.inboxLocked()
	in.local = append(in.local, ev)
}

// tick is the host's ticker.
func (b *mailbox) tick(now time.Time) {
	b.mu.Lock()
	if b.closed == nil {
		in := b.inboxLocked()
		in.ticks = min(in.ticks+1, maxTicks)
		in.now = now
		b.wakeLaterLocked()
	}
	b.mu.Unlock()
}

func (b *mailbox) propose(p proposal) {
	full := false
	err := b.update(func(in *inbox) {
		full = in.propBytes > 0 && in.propBytes+len(p.data) > maxInboxBytes
		if !full {
			b.classifyProposalLocked(&p)
			in.propBytes += len(p.data)
			b.h.flow.Reserve(int64(len(p.data)), 0)
			in.props = append(in.props, p)
		}
	})
	if full {
		err = ErrBusy
	}
	if err != nil {
		p.w.Applied(0, 0, nil, err)
	}
}

// take gives the worker the inbox. The worker returns it by recycle.
func (b *mailbox) take() *inbox {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queued = false
	in := b.inboxLocked()
	b.in = nil
	return in
}

// close makes the replica refuse everything from now on, because of err.
func (b *mailbox) close(err error) {
	b.mu.Lock()
	b.closed = err
	b.mu.Unlock()
}

// closedError is why the replica accepts nothing any more, nil while it is open.
func (b *mailbox) closedError() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.closed
}

// postItem delivers a piece of a frame.
func (r *shared) postItem(it raftwire.Item) {
	b := &r.toRaft
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed != nil {
		return
	}
	in := b.inboxLocked()
	if it.EntryBytes > 0 {
		inboxFull := in.itemBytes > 0 && in.itemBytes+it.EntryBytes > maxInboxBytes
		if inboxFull || (!r.spec.Priority && r.h.flow.RefusesEntries(it.Message.GetEntries())) {
			r.dropped.Add(1)
			return
		}
		b.classifyAppend(it.Message)
		in.itemBytes += it.EntryBytes
		r.h.flow.Reserve(0, int64(it.EntryBytes))
	}

	in.items = append(in.items, it)
	if !r.canDelay(&it) {
		b.wakeLocked()
	}
}

// onRaftWorker runs fn on the raft worker, also of a replica that is closed.
func (r *shared) onRaftWorker(fn func(r *raftSide, o *raftwire.Outbox)) {
	r.toRaft.post(localEvent{fn: fn})
}

// failure is why a replica cannot go on as before.
type failure struct {
	err error
	// log: its log is corrupt, so it is quarantined. Else its files are, and it is halted.
	log bool
}

// failApply halts the replica, from the apply worker.
func (r *shared) failApply(err error) {
	r.dying.Store(true)
	r.toRaft.post(localEvent{failure: &failure{err: err}})
}

// failLog quarantines the replica, from any goroutine, because its log is corrupt.
func (r *shared) failLog(err error) {
	r.dying.Store(true)
	r.toRaft.post(localEvent{failure: &failure{err: err, log: true}})
}
