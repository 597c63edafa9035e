package share

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
)

// queue is a share group in one leadership of a partition.
type queue struct {
	queueKey
	all     *Queues
	of      *metadata.Partition
	replica Partition
	watcher *partition.Watcher
	outbox  *outbox
	readers atomic.Int32 // rises only under Queues.mu
	// renewedUntil is the end of the lock that was renewed last.
	renewedUntil atomic.Int64
	// worksInOrder: at the last check, the queue had members and unfinished jobs with order by key.
	worksInOrder atomic.Bool
	// leaseUntil is the time up to which the leadership counts as confirmed.
	leaseUntil atomic.Int64
	// answered is notified when a change is stored or refused.
	answered task.Signal

	mu            sync.Mutex
	state         *sharestate.Queue // nil: the share-partition state is not known
	settings      groupconfig.Settings
	waiting       []*Reader // in order of their arrival
	reading       bool      // a Reader reads the log
	changes       uint64    // counts the calls of partitionChanged
	queued        bool      // the queue is in its outbox
	batch         batchSize // of the last read
	kept          *keptBatch
	failedRecords failedRecords // since the last check
	deadLetters   deadLetterState
	// members has the member of each open Reader.
	members map[sharestate.Holder]string
	// absent has the Readers that get a wakeup when records wait for them (rule Q21).
	absent map[*Reader]struct{}
	// left has the closed Readers whose locks are not released yet.
	left      []sharestate.Holder
	releasing bool // the goroutine of releaseLocks runs

	acks          ackMarks
	renewingLease bool // the goroutine of confirmAcks runs

	scheduling scheduling
	removal    removal
	dropped    bool // check has found the queue unused
}

// failedRecords has records that were rejected or tried too often, for the log.
type failedRecords struct {
	in                  *queue
	rejected, exhausted loggedRecords
	deliveryLimit       int
	removed             int64 // further records, which have left the log unfinished
}

// log writes one warning for each cause, because their remedies differ.
func (g *failedRecords) log(log *slog.Logger) {
	log = log.With("share_group", g.in.group, "group", g.in.of.Name())
	if g.removed > 0 {
		log.Warn("records were removed before a share group had finished them", "records", g.removed)
	}
	if r := g.rejected; r.records > 0 {
		log.Warn("records of a share group were rejected by a member", "records", r.records,
			"offsets", string(r.offsets))
	}
	if r := g.exhausted; r.records > 0 {
		log.Warn("records of a share group have used up their delivery attempts, and are not delivered again",
			"records", r.records, "offsets", string(r.offsets), "delivery_limit", g.deliveryLimit,
			"hint", "a release, an expired lock, and a consumer that stops with the record each cost an attempt; "+
				"see the group's setting share.delivery.count.limit")
	}
}

// loggedRecords is a number of records, and the first of their offsets as text.
type loggedRecords struct {
	records int64
	offsets []byte
}

// maxLoggedBytes bounds the list of offsets in one line of the log.
const maxLoggedBytes = 400

func (g *loggedRecords) add(r sharestate.Range) {
	g.records += r.End - r.First
	if len(g.offsets) > maxLoggedBytes {
		return
	}
	if len(g.offsets) > 0 {
		g.offsets = append(g.offsets, ',')
	}
	g.offsets = fmt.Append(g.offsets, r.First)
	if r.End-1 > r.First {
		g.offsets = fmt.Appendf(g.offsets, "-%d", r.End-1)
	}
	if len(g.offsets) > maxLoggedBytes {
		g.offsets = append(g.offsets, ",..."...)
	}
}

// leads reports whether the leadership of the queue lasts.
func (q *queue) leads() bool {
	ok, epoch := q.replica.Leader()
	return ok && epoch == q.epoch
}

// The methods from here to check need the lock.

func (q *queue) limits() sharestate.Limits {
	return sharestate.Limits{DeliveryLimit: q.settings.DeliveryLimit, MaxLocks: q.settings.MaxLocks}
}

// end returns the end of the records that the group may read.
func (q *queue) end() int64 {
	if q.settings.ReadCommitted {
		return q.replica.LastStable()
	}
	return q.replica.HighWatermark()
}

func (q *queue) isStored() bool { return q.state == nil || q.state.IsStored(q.state.Mark()) }

// flush follows each change of the state. It puts the queue into its outbox if it has changes that are not stored.
func (q *queue) flush() {
	q.noteRemoved()
	if !q.queued && !q.isStored() {
		q.queued = true
		q.outbox.add(item{q: q})
	}
}

// hasAvailable reports whether a request would get records. The queue has a state.
func (q *queue) hasAvailable() bool {
	_, n := q.state.Next(&sharestate.AcquireRequest{Records: 1, Limits: q.limits()}, q.end())
	return n > 0
}

// wakeNext wakes the first Reader in line if it has something to do. Without one, it calls the absent members.
func (q *queue) wakeNext() {
	q.wakeAbsent()
	if len(q.waiting) == 0 || q.reading || q.state == nil {
		return
	}
	if q.hasAvailable() || q.replica.LogStartOffset() > q.state.Start() {
		first := q.waiting[0]
		q.leaveLine(first)
		first.called = true
		first.wake()
	}
}

func (q *queue) wakeAll() {
	for _, r := range q.waiting {
		r.waits = false
		r.wake()
	}
	q.waiting = nil
}

// joinLine puts a Reader at the end of the line. One that was woken in vain keeps its place.
func (q *queue) joinLine(r *Reader) {
	switch {
	case r.waits:
	case r.called:
		q.waiting = slices.Insert(q.waiting, 0, r)
	default:
		q.waiting = append(q.waiting, r)
	}
	r.waits = true
}

func (q *queue) leaveLine(r *Reader) {
	if r.waits {
		r.waits = false
		q.waiting = slices.DeleteFunc(q.waiting, func(other *Reader) bool { return other == r })
	}
}

// replace drops the locks, and goes on with this share-partition state. If it is nil, the next Take asks for it (rule
// Q3).
func (q *queue) replace(p *sharestate.State) {
	if q.state != nil && p != nil && p.Number == q.state.Number() {
		q.holdBack(q.state.End(), time.Now())
	}
	q.state, q.acks = nil, ackMarks{}
	if p != nil {
		q.state, q.removal.oldGapsEnd = sharestate.NewQueue(p), 0
		if p.End() <= q.replica.LogStartOffset() {
			q.removal.oldGapsEnd = q.replica.CleanOffset()
		}
	}
	q.scheduling.usedAt = q.all.now()
	q.advance()
	q.answered.Notify()
	q.wakeAll()
}

// check ends the locks whose time is up. The caller holds Queues.mu, so an unused queue gets no Reader.
func (q *queue) check() (lost failedRecords, unused bool) {
	leads, readers := q.leads(), q.readers.Load()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.checkKept(readers)
	needed := false
	if !leads {
		q.wakeAll()
	} else if q.state != nil {
		q.skipRemoved()
		needed = q.checkSchedule(readers)
		q.releaseLocks()
		q.flush()
		q.writeDeadLetters()
	}
	lost, q.failedRecords = q.failedRecords, failedRecords{}
	lost.in, lost.deliveryLimit = q, q.settings.DeliveryLimit
	lost.removed, q.removal.unlogged = q.removal.unlogged, 0
	deadLetterState := q.deadLetters.writing || q.deadLetters.reminded || (leads && q.hasDeadLetters())
	q.dropped = readers == 0 && q.isStored() && !deadLetterState && !q.releasing && !needed
	if q.dropped {
		q.wakeSchedule() // so that its goroutine ends
	}
	return lost, q.dropped
}

// releaseLocks releases the locks whose time is up or whose Reader is closed. That costs their records a try, which is
// wrong if this node is the cause. So it does nothing while the node stops, and a majority first confirms the
// leadership: a node that has hung does not know of its successor. The caller holds Queues.mu and the lock.
func (q *queue) releaseLocks() {
	qs, now := q.all, q.all.now()
	if q.releasing || qs.stopping || (len(q.left) == 0 && !q.state.HasExpired(now)) {
		return
	}
	q.releasing = true
	left := len(q.left)
	qs.writers.Go(func() {
		ctx, cancel := context.WithTimeout(qs.life, confirmTimeout)
		defer cancel()
		leads := q.replica.ReadIndex(ctx) == nil && q.leads()
		q.mu.Lock()
		defer q.mu.Unlock()
		q.releasing = false
		if !leads || q.state == nil { // the next check tries again
			return
		}
		for _, holder := range q.left[:left] {
			q.state.Leave(holder, q.limits())
		}
		q.left = q.left[left:]
		qs.expired.Add(q.state.Expire(now, q.limits()))
		q.flush()
	})
}

func (q *queue) inFlight() int64 {
	leads := q.leads()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.state == nil || !leads {
		return 0
	}
	return q.state.InFlight()
}

// partitionChanged runs on an apply goroutine or a raft worker.
func (q *queue) partitionChanged() {
	leads := q.leads()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.changes++
	q.wakeSchedule()
	if leads {
		q.wakeNext()
	} else {
		q.wakeAll()
	}
}

// change returns the changes that are not stored, for a message. ok is false if there are none.
func (q *queue) change() (it item, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queued = false
	if q.isStored() {
		return it, false
	}
	q.state.Fate = q.all.opt.DeadLetters.Fate(q.group)
	it = item{q: q, update: q.state.Change(), state: q.state, mark: q.state.Mark()}
	it.update.Group, it.update.Partition = q.group, q.partition
	q.confirmAcks() // so that the lease is renewed while the shard stores the changes
	return it, true
}

// stored takes the shard's answer to a change.
func (q *queue) stored(it *item, a sharestate.Answer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case a.Code == sharestate.Same:
		q.advance()
		it.state.Stored(it.mark, func(r sharestate.Range) {
			q.all.acknowledged[r.AckType].Add(r.End - r.First)
			switch r.AckType {
			case sharestate.Reject:
				q.failedRecords.rejected.add(r)
			case sharestate.Exhausted:
				q.failedRecords.exhausted.add(r)
			default:
			}
		})
		if q.state == it.state {
			q.acks.stored = it.mark
			q.confirmAcks()
		}
		q.answered.Notify()
		q.wakeSchedule()
		q.wakeNext()
		q.writeDeadLetters()
	case q.state == it.state:
		q.replace(nil)
	}
}
