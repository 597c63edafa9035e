package snapsend

import (
	"container/list"
	"context"
	"log/slog"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/snapshot"
)

const (
	// offersPerSlot is the number of pinned offers to one node for each snapshot that may move at a time. It is twice
	// the number of small ones that share such a slot, so that the receiver always has the next one.
	offersPerSlot = 16
	// FewOffers is the number of offers to a node below which a snapshot does not look for a batch, if its checkpoint
	// exists. The pin costs little then, and the receiver can link files and use other sources.
	FewOffers = 8
	// batchSnapshots is the largest number of snapshots in a batch.
	batchSnapshots = 128
)

// Rank orders the snapshots that wait for one node. The lowest goes first.
type Rank uint8

// The ranks.
const (
	RankUrgent  Rank = iota // of a coordinator, or writes wait for it
	RankInUse               // of a group with clients
	RankVoter               // for another voter
	RankLearner             // for another learner
	ranks
)

// Server is the part of a snapshot.Server that sends.
type Server interface {
	Pin(group ident.RaftGroupID, replica ident.ReplicaID, dir string, to ident.NodeID) (*snapshot.Pin, error)
	Attempt(pin uint64, n int)
	Unpin(pin uint64)
	UnpinUnused(pin uint64)
	IsSmall(group ident.RaftGroupID, size int64) bool
	CheckSent(group ident.RaftGroupID, name string, p []byte, off int64) error
	SendBatch(ctx context.Context, src snapshot.Source, to ident.NodeID, b *snapshot.Batch) ([]bool, error)
}

// Options configure a Queue.
type Options struct {
	Node   ident.NodeID
	Server Server
	Caller snapshot.Source
	Logger *slog.Logger
	// MaxConcurrent is the number of snapshots that may move to one node at a time.
	MaxConcurrent int
	// Timeout returns how long a receiver may be silent.
	Timeout func() time.Duration
	// Reachable reports whether a node is connected.
	Reachable func(ident.NodeID) bool
	Timers    *sched.Timers
	// Pins opens checkpoints. It must not be a pool that writes them, or an offer would wait behind a write.
	Pins *sched.Background
}

// Queue bounds the work of a node for the snapshots that it sends.
type Queue struct {
	ctx     context.Context
	opt     Options
	senders sync.WaitGroup

	mu     sync.Mutex
	byNode map[ident.NodeID]*destination
	closed bool
}

// destination has the snapshots for one node, so that a slow node delays no other one.
type destination struct {
	forBatch, forSlot ticketLine
	// sending: a goroutine sends batches.
	sending bool
	// offers is the number of tickets with a slot.
	offers int
}

// ticket is the place of a snapshot in the Queue. It waits for a batch, or for a slot in which it is pinned and
// offered. Meanwhile it has no goroutine, no pin and no timeout.
type ticket struct {
	attempt attempt
	node    ident.NodeID
	term    ident.Term
	rank    Rank

	// Queue.mu guards these. list is the one in which the ticket waits, or nil.
	list    *list.List
	element *list.Element
	hasSlot bool
}

// ticketLine has tickets by rank, and then by age.
type ticketLine [ranks]list.List

func (l *ticketLine) push(t *ticket) {
	t.list = &l[t.rank]
	t.element = t.list.PushBack(t)
}

// pop returns nil if no ticket waits.
func (l *ticketLine) pop() *ticket {
	for i := range l {
		if first := l[i].Front(); first != nil {
			t := l[i].Remove(first).(*ticket)
			t.list = nil
			return t
		}
	}
	return nil
}

// NewQueue returns an empty queue. Its batches end with ctx.
func NewQueue(ctx context.Context, opt Options) *Queue {
	return &Queue{ctx: ctx, opt: opt, byNode: make(map[ident.NodeID]*destination)}
}

// Close waits for the batches that are being sent, and begins no more.
func (q *Queue) Close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.senders.Wait()
}

// add queues a snapshot. mayBatch: it may be small. pinnable: its checkpoint exists.
func (q *Queue) add(t *ticket, mayBatch, pinnable bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := q.byNode[t.node]
	if d == nil {
		d = &destination{}
		q.byNode[t.node] = d
	}

	if !mayBatch || (pinnable && d.offers < FewOffers && !d.sending) {
		d.forSlot.push(t)
		q.grantSlotsLocked(d)
		return
	}

	d.forBatch.push(t)
	if !d.sending && !q.closed {
		d.sending = true
		q.senders.Go(func() { q.sendBatches(d) })
	}
}

// remove takes a ticket out of the queue, and frees its slot.
func (q *Queue) remove(t *ticket) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.list != nil {
		t.list.Remove(t.element)
		t.list = nil
	}

	if t.hasSlot {
		t.hasSlot = false
		q.byNode[t.node].offers--
		q.grantSlotsLocked(q.byNode[t.node])
	}
}

func (q *Queue) grantSlotsLocked(d *destination) {
	for d.offers < offersPerSlot*q.opt.MaxConcurrent {
		t := d.forSlot.pop()
		if t == nil {
			return
		}

		t.hasSlot = true
		d.offers++
		t.attempt.continueWith((*Offers).pinCheckpoint)
	}
}

// nextBatch returns the tickets for the next batch. If there are none, the caller must end.
func (q *Queue) nextBatch(d *destination) (next []*ticket) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(next) < batchSnapshots && !q.closed {
		t := d.forBatch.pop()
		if t == nil {
			break
		}
		next = append(next, t)
	}

	d.sending = len(next) > 0
	return next
}
