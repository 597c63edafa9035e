package share

import (
	"context"
	"time"

	"chronik/internal/storage/partition"
)

// A leader that was deposed may not know it yet, and the shard stores its changes like any others. Its successor has
// then read the State already, and delivers the records again. So each lock, renewal and acknowledgement is confirmed
// before a member learns of it (rule Q20):
//
//	old leader   ReadIndex sent ── lease ──▶|
//	new leader          elected ── lease ──────▶| reads the State
//
// A successor is elected after the last ReadIndex that succeeds was sent. So it reads all that was stored during that
// lease, or before it.

const (
	// lease is how long a confirmation of the leadership counts, from the start of its ReadIndex.
	lease          = 100 * time.Millisecond
	confirmTimeout = 5 * time.Second
)

// ackMarks follows the acknowledgements of a queue's present state, in its marks. Invariant: confirmed <= stored.
type ackMarks struct {
	awaited   uint64 // of the newest Receipt
	stored    uint64 // the shard has the changes up to it
	confirmed uint64 // each later leader reads the changes up to it
}

// earlierLease returns the time for which the lease of an earlier leader may still last. That leader may finish jobs
// meanwhile, so the State must be read later.
func earlierLease(replica Partition) time.Duration {
	return time.Until(replica.LeaderSince().Add(lease))
}

func (q *queue) leaseLeft() time.Duration { return time.Duration(q.leaseUntil.Load() - q.all.now()) }

// confirm returns nil if no later leader has read the State before the call.
func (q *queue) confirm(ctx context.Context) error {
	if q.leaseLeft() > 0 {
		return nil
	}
	return q.renewLease(ctx)
}

// renewLease asks a majority whether the leadership lasts.
func (q *queue) renewLease(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()

	asked := q.all.now()
	err := q.replica.ReadIndex(ctx)
	if !q.leads() {
		return partition.ErrNotLeader
	}
	if err == nil {
		q.leaseUntil.Store(asked + int64(lease))
	}
	return err
}

// confirmAcks confirms the stored acknowledgements, and renews the lease in the background for those that follow.
// Receipt.Wait could do that alone. But it would add a round trip for each partition, and a ShareFetch calls it only
// after its wait for records, when the leadership may have moved.
//
// The lock is held. The caller is an outbox or one of Queues.writers, so Close waits for the goroutine.
func (q *queue) confirmAcks() {
	left := q.leaseLeft()
	if left > 0 {
		q.acks.confirmed = q.acks.stored
	}
	if q.renewingLease || left > lease/2 || q.acks.confirmed >= q.acks.awaited {
		return
	}

	q.renewingLease = true
	state, stored := q.state, q.acks.stored
	q.all.writers.Go(func() {
		err := q.renewLease(q.all.life)
		q.mu.Lock()
		defer q.mu.Unlock()
		q.renewingLease = false
		if err != nil || q.state != state {
			return // Receipt.Wait asks again
		}

		// What was stored before the question counts even if the answer took longer than the lease.
		q.acks.confirmed = max(q.acks.confirmed, stored)
		if q.acks.confirmed < q.acks.stored {
			q.confirmAcks()
		}
	})
}
