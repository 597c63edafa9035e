package fetch

import (
	"cmp"
	"slices"

	"chronik/internal/base/invariant"
)

// This file decides which job runs next. It has no I/O, no clock and no lock.

// Cause is the reason why a replica lacks bytes.
//
// Each cause has slots of its own, because jobs of one cause can wait for those of another. For example, a replica
// applies nothing without an output of compaction, and a snapshot waits for its capture.
type Cause uint8

// Causes.
const (
	// Install is a snapshot.
	Install Cause = iota
	// Output is a file that the leader has written: an output of compaction, or a segment of a restored topic.
	Output
	// Backfill brings the old segments that a snapshot has omitted.
	Backfill
	// Repair brings single batches, which are corrupt or which a consumer waits for. No throttle delays it.
	Repair
	causes
)

// Priority orders the jobs of a cause. The lowest value goes first.
type Priority uint8

// Priorities, most urgent first.
const (
	PriorityMeta        Priority = iota // the metadata group
	PriorityCoordinator                 // groups of coordinators
	PriorityClients                     // clients wait, for example because of min.insync.replicas
	PriorityFollowUp                    // the last snapshot was too old for the log when it was installed
	PriorityVoter
	PriorityLearner
)

// A slot has several shares. A small job hardly loads the disk or the network: it mostly waits for syncs, and many can
// share those. So it takes one share, and any other job takes a whole slot. Together the small ones move no more than
// a large one. The default of two slots for snapshots thus allows sixteen small ones.
const (
	Shares = 8
	// ShareBytes is the size of the largest small job.
	ShareBytes = 1 << 20
	// Large stands for the size of a job that takes a whole slot.
	Large = ShareBytes + 1
)

// SharesOf returns the number of shares that a job of this size takes.
func SharesOf(bytes int64) int {
	if bytes <= ShareBytes {
		return 1
	}
	return Shares
}

// Urgency is the place of a job among those of its cause.
type Urgency struct {
	Priority Priority
	// Copies is the number of complete replicas. With the same priority, the records that have the fewest go first.
	Copies int
}

func (u Urgency) compare(other Urgency) int {
	return cmp.Or(cmp.Compare(u.Priority, other.Priority), cmp.Compare(u.Copies, other.Copies))
}

// turn is the claim of one job to shares.
type turn struct {
	Urgency
	shares  int
	running bool
	// start is called when the turn has its shares. The queue only carries it.
	start func()
}

// queue has the turns of one cause. Each method returns those that start now.
type queue struct {
	total, free int
	// waiting is ordered by urgency, and then by age.
	waiting []*turn
}

func newQueue(slots int) queue { return queue{total: slots * Shares, free: slots * Shares} }

// add appends a turn to those that are at least as urgent.
func (q *queue) add(t *turn) []*turn {
	at := len(q.waiting)
	for at > 0 && q.waiting[at-1].compare(t.Urgency) > 0 {
		at--
	}
	q.waiting = slices.Insert(q.waiting, at, t)
	return q.grant()
}

// replace drops the turns that wait, and takes these. All arrive before the first starts, so the most urgent one does.
func (q *queue) replace(turns []*turn) []*turn {
	q.waiting = slices.SortedStableFunc(slices.Values(turns), func(a, b *turn) int { return a.compare(b.Urgency) })
	return q.grant()
}

// end removes a turn, whether it waits, runs or has ended.
func (q *queue) end(t *turn) []*turn {
	if t.running {
		t.running = false
		q.free += t.shares
	} else if at := slices.Index(q.waiting, t); at >= 0 {
		q.waiting = slices.Delete(q.waiting, at, at+1) // it may have blocked smaller ones
	}
	return q.grant()
}

// grant starts turns in their order. One that does not fit blocks those behind it, or small ones could starve it.
func (q *queue) grant() (started []*turn) {
	for len(q.waiting) > 0 && q.waiting[0].shares <= q.free {
		t := q.waiting[0]
		t.running = true
		q.free -= t.shares
		q.waiting, started = q.waiting[1:], append(started, t)
	}

	invariant.Check(0 <= q.free && q.free <= q.total, "%d of %d shares are free", q.free, q.total)
	invariant.Check(len(q.waiting) == 0 || q.free < q.total, "jobs wait, and none runs")
	return started
}
