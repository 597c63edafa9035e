package raftgroup

import (
	"container/list"
	"sync"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/snapshot"
)

const (
	// offersPerSlot is the number of pinned offers to one node for each snapshot that may move at a time. It is twice
	// the number of small ones that share such a slot, so that the receiver always has the next one.
	offersPerSlot = 16
	// fewOffers is the number of offers to a node below which a snapshot does not look for a batch, if its checkpoint
	// exists. The pin costs little then, and the receiver can link files and use other sources.
	fewOffers = 8
	// batchSnapshots is the largest number of snapshots in a batch.
	batchSnapshots = 128
	// batchesAtOnce is the number of batches that a node stages at a time.
	batchesAtOnce = 2
	// removalsAtOnce is the number of old generations that are removed at a time.
	removalsAtOnce = 2
	// ranks is the number of values of ticket.rank.
	ranks = 4
)

// ticket is the place of a snapshot in its node's queue. It waits for a batch, or for a slot in which it is pinned and
// offered. Meanwhile it has no goroutine, no pin and no timeout.
type ticket struct {
	r    *shared
	to   ident.ReplicaID
	node ident.NodeID
	seq  uint64 // of the offering
	term ident.Term
	// rank orders the tickets. The lowest goes first.
	rank int

	// transfers.mu guards these. in is the list in which the ticket waits, or nil.
	in      *list.List
	at      *list.Element
	hasSlot bool
}

// ticketQueue has tickets by rank, and then by age.
type ticketQueue [ranks]list.List

func (q *ticketQueue) push(t *ticket) {
	t.in = &q[t.rank]
	t.at = t.in.PushBack(t)
}

// pop returns nil if no ticket waits.
func (q *ticketQueue) pop() *ticket {
	for i := range q {
		if first := q[i].Front(); first != nil {
			t := q[i].Remove(first).(*ticket)
			t.in = nil
			return t
		}
	}
	return nil
}

// destination has the snapshots for one node, so that a slow node delays no other one.
type destination struct {
	forBatch, forSlot ticketQueue
	// sending: a goroutine sends batches.
	sending bool
	// offers is the number of tickets with a slot.
	offers int
}

// transfers bounds the work of a node for snapshots.
type transfers struct {
	h        *engine
	removals *sched.Background // of old generations
	staging  chan struct{}     // has a token for each batch that is being staged
	running  sync.WaitGroup

	mu     sync.Mutex
	to     map[ident.NodeID]*destination
	closed bool
}

// startTransfers lets the host send and take snapshots until it stops.
func (h *Host) startTransfers() {
	q := &transfers{
		h: &h.engine, removals: sched.NewBackground(removalsAtOnce), staging: make(chan struct{}, batchesAtOnce),
		to: make(map[ident.NodeID]*destination),
	}
	h.transfers = q
	h.opt.Server.SetBatchTaker(batchTaker{h})
	h.loops.Go(func() {
		<-h.ctx.Done()
		h.opt.Server.SetBatchTaker(nil)
		q.mu.Lock()
		q.closed = true
		q.mu.Unlock()
		q.running.Wait()
		q.removals.Close()
	})
}

// add queues a snapshot. mayBatch: it may be small. pinnable: its checkpoint exists.
func (q *transfers) add(t *ticket, mayBatch, pinnable bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := q.to[t.node]
	if d == nil {
		d = &destination{}
		q.to[t.node] = d
	}
	if !mayBatch || pinnable && d.offers < fewOffers && !d.sending {
		d.forSlot.push(t)
		q.grantLocked(d)
		return
	}
	d.forBatch.push(t)
	if !d.sending && !q.closed {
		d.sending = true
		q.running.Go(func() { q.sendBatches(d) })
	}
}

// end takes a ticket out of the queue, and frees its slot.
func (q *transfers) end(t *ticket) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.in != nil {
		t.in.Remove(t.at)
		t.in = nil
	}
	if t.hasSlot {
		t.hasSlot = false
		q.to[t.node].offers--
		q.grantLocked(q.to[t.node])
	}
}

func (q *transfers) grantLocked(d *destination) {
	for d.offers < offersPerSlot*q.h.opt.Policy.MaxConcurrent {
		t := d.forSlot.pop()
		if t == nil {
			return
		}
		t.hasSlot = true
		d.offers++
		t.r.inAttempt(t.to, t.seq, (*offers).pin)
	}
}

// nextTickets returns the tickets for the next batch. If there are none, the caller must end.
func (q *transfers) nextTickets(d *destination) (next []*ticket) {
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

// rank returns the place of a follower's snapshot: first those of coordinators and those for which writes wait, then
// those of groups with clients, then voters.
func (r *raftCore) rank(to ident.ReplicaID) int {
	member, _ := r.membership().Find(to)
	switch {
	case r.priority(true, snapshot.Offer{Peers: r.peersFor(to, 0)}) <= snapshot.PriorityUnderMinISR:
		return 0
	case r.Wanted():
		return 1
	case !member.Learner:
		return 2
	}
	return 3
}
