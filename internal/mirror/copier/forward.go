package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// This file sends the writes of clients to the source, and answers them when the mirror has them (rule M10).

const (
	// forwardBytes is the size from which a request takes no more batches.
	forwardBytes = 4 << 20
)

// forwardedWrite is a write between its client and the mirrored partition.
type forwardedWrite struct {
	*write
	f     *fetchedPartition
	by    senderKey
	began time.Time
	// before is the end of the mirrored partition when the write came.
	before int64
	// The source has stored it at base, and answered at storedAt. That is zero until then.
	base, stamp int64
	storedAt    time.Time
}

type senderKey struct {
	addr   string
	number uint64
}

// sender has the writes for one connection, in their order.
type sender struct {
	senderKey
	copier *Copier
	queue  []*forwardedWrite // Copier.mu guards it
	wake   chan struct{}
	conn   *source.Conn
	// awaiting has the goroutines of awaitCopies. The sender outlives them, so the link waits for them, too.
	awaiting sync.WaitGroup
}

// forward sends a write to the source. It returns false if the write must wait for the cutover instead.
func (c *Copier) forward(w *write) bool {
	c.mu.Lock()
	f := c.partitions[w.mp.RaftGroup]
	if f != nil && f.topic.Mirroring.State == metadata.CuttingOver {
		c.mu.Unlock()
		return false
	}
	err := c.enqueue(f, w)
	c.mu.Unlock()
	if err != nil {
		w.fail(err)
	}
	return true
}

// enqueue hands a write to the sender of its producer (rule M12). f may be nil. Copier.mu is held.
func (c *Copier) enqueue(f *fetchedPartition, w *write) error {
	if f == nil || f.fetcher == nil || !f.caughtUp(time.Now()) || f.sourceMayDiffer() {
		return retriable("the mirrored partition %s is not caught up with its source", w.mp.Name())
	}
	key := senderKey{f.leader.Addr, uint64(f.mp.RaftGroup) % source.SendersPerBroker}
	if id := w.batch.ProducerID(); id >= 0 {
		key.number = uint64(id) % source.SendersPerBroker
	}
	if err := f.checkOrder(w, key); err != nil {
		return err
	}
	s := c.senders[key]
	if s == nil {
		s = &sender{senderKey: key, copier: c, wake: make(chan struct{}, 1)}
		if !c.link.Go(s.run) {
			return retriable("the mirror %s is stopping", c.link.Name)
		}
		c.senders[key] = s
	}
	if w.batch.TimestampType() == record.LogAppendTime { // the source sets its own time
		record.SetCreateTime(w.batch.Bytes(), w.batch.FirstTimestamp())
	}
	fw := &forwardedWrite{write: w, f: f, by: key, began: time.Now(), before: f.next}
	f.forwarded, s.queue = append(f.forwarded, fw), append(s.queue, fw)
	task.Nudge(s.wake)
	return nil
}

// checkOrder returns an error if a write could overtake an earlier one of its producer. The source would not notice
// that: it takes any sequence from a producer that it does not know.
func (f *fetchedPartition) checkOrder(w *write, by senderKey) error {
	id := w.batch.ProducerID()
	overtakes := w.p.Overtakes(w.batch) && w.batch.BaseSequence() > 0
	for _, earlier := range f.forwarded {
		if id < 0 || earlier.batch.ProducerID() != id {
			continue
		}
		if earlier.by != by && earlier.storedAt.IsZero() {
			return retriable("the batch before is on its way to another broker of the source")
		}
		overtakes = false // the write fails if the earlier one does
	}
	if overtakes {
		return fmt.Errorf("%w: the source has not taken the producer's first batch", partition.ErrOutOfOrderSequence)
	}
	return nil
}

// run sends requests until the sender has had no write for a while.
func (s *sender) run(ctx context.Context) {
	defer s.awaiting.Wait()

	for idle := false; ; {
		some, ended := s.take(idle || ctx.Err() != nil)
		if ended {
			break
		}
		idle = false
		if len(some) > 0 {
			s.send(ctx, some)
			continue
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
		case <-time.After(fetcherLife):
			idle = true
		}
	}

	if s.conn != nil {
		_ = s.conn.Close() // nothing is on its way
	}
}

// take removes the writes of the next request from the queue: the first one of each partition. If there are none and
// mayEnd is set, the sender ends.
func (s *sender) take(mayEnd bool) (some []*forwardedWrite, ended bool) {
	s.copier.mu.Lock()
	defer s.copier.mu.Unlock()
	if len(s.queue) == 0 && mayEnd {
		delete(s.copier.senders, s.senderKey)
		return nil, true
	}
	size, has := 0, map[source.Key]bool{}
	s.queue = slices.DeleteFunc(s.queue, func(fw *forwardedWrite) bool {
		if has[fw.f.key] || size >= forwardBytes {
			return false
		}
		some = append(some, fw)
		size += fw.batch.Size()
		has[fw.f.key] = true
		return true
	})
	return some, false
}

func (s *sender) send(ctx context.Context, some []*forwardedWrite) {
	c := s.copier
	written, throttle := s.produce(ctx, some)

	var stored, failed []*forwardedWrite
	var errs []error
	c.mu.Lock()
	for i, fw := range some {
		fw.f.forwarding.recordResult(written[i].Err)
		if written[i].Err == nil {
			fw.base, fw.stamp, fw.storedAt = written[i].Base, written[i].Time, time.Now()
			fw.f.explain(fw.base)
			stored = append(stored, fw)
			continue
		}
		failed, errs = append(failed, fw), append(errs, c.forProducer(fw.f.topic, written[i].Err))
		s.queue = slices.DeleteFunc(s.queue, func(later *forwardedWrite) bool { // it must not overtake the failed one
			behind := later.f == fw.f && later.batch.ProducerID() == fw.batch.ProducerID()
			if behind {
				failed = append(failed, later)
				errs = append(errs, retriable("the source has not taken the batch before"))
			}
			return behind
		})
	}
	for _, fw := range failed {
		fw.f.finish(fw)
	}
	c.mu.Unlock()

	// An answer runs code of the client's connection, so it is given without the lock.
	for i, fw := range failed {
		fw.fail(errs[i])
	}
	if len(stored) > 0 {
		s.awaiting.Go(func() { c.awaitCopies(ctx, stored) })
	}
	if throttle > 0 {
		task.Sleep(ctx, min(throttle, source.MaxThrottle))
	}
}

// produce sends the writes whose clients still wait. Each write has its result.
func (s *sender) produce(ctx context.Context, some []*forwardedWrite) (all []source.Written, throttle time.Duration) {
	if s.conn != nil && s.conn.Worn() {
		_ = s.conn.Close()
		s.conn = nil
	}
	var err error
	refusal := s.copier.link.Opt.Gate.Await(ctx)
	if s.conn == nil && refusal == nil {
		s.conn, err = s.copier.link.Src.Dial(ctx, s.addr)
	}
	all = make([]source.Written, len(some))
	var writes []source.Write
	var at []int
	for i, fw := range some {
		switch {
		case refusal != nil:
			all[i].Err = retriable("no write is forwarded: %v", refusal)
		case err != nil:
			all[i].Err = retriable("the source does not answer: %v", err)
		case time.Now().After(fw.until):
			all[i].Err = retriable("the source is too slow")
		default:
			writes, at = append(writes, source.Write{Key: fw.f.key, Batch: fw.batch.Bytes()}), append(at, i)
		}
	}
	if len(writes) == 0 {
		return all, 0
	}
	written, throttle, err := source.Produce(ctx, s.conn, writes)
	for k, i := range at {
		if err != nil {
			s.conn, all[i].Err = nil, unanswered(err)
		} else {
			all[i] = written[k]
		}
	}
	return all, throttle
}

// unanswered returns the error for a request that the source may have carried out.
func unanswered(err error) error {
	return fmt.Errorf("the source does not answer: %s: %w", err.Error(), partition.ErrTimeout)
}

// forProducer is forClient for a forwarded write. A leader that has missed the cutover finds the source closed, and the
// next leader takes the write.
func (c *Copier) forProducer(t *metadata.Topic, err error) error {
	if t.Mirroring.Promotion.CloseSource && errors.Is(err, kerr.MessageTooLarge) {
		return retriable("the source may have closed %s after its cutover", t.Name)
	}
	return c.forClient(err)
}

// forClient returns the error that a client gets for one of the source. The client knows only the leaders here.
func (c *Copier) forClient(err error) error {
	k, ok := errors.AsType[*kerr.Error](err)
	switch {
	case !ok:
		return err
	case source.Forbidden(err):
		return fmt.Errorf("the source refuses the mirror %s: %s: %w", c.link.Name, k.Message, kerr.PolicyViolation)
	case k == kerr.RequestTimedOut || k == kerr.NotEnoughReplicasAfterAppend || k == kerr.CorruptMessage:
		return err
	case k.Retriable:
		c.wantLayout()
		return retriable("the source answers %s", k.Message)
	}
	return err
}

// awaitCopies answers writes that the source has stored, each when the mirrored partition has it (rule M10).
func (c *Copier) awaitCopies(ctx context.Context, stored []*forwardedWrite) {
	over := time.NewTimer(holdFor)
	defer over.Stop()
	for late := false; ; {
		progress := c.progress.Wait()
		var answers []func()
		c.mu.Lock()
		stored = slices.DeleteFunc(stored, func(fw *forwardedWrite) bool {
			answer := fw.outcome(late)
			if answer != nil {
				fw.f.finish(fw)
				answers = append(answers, answer)
			}
			return answer != nil
		})
		c.mu.Unlock()
		for _, answer := range answers {
			answer()
		}
		if len(stored) == 0 {
			return
		}
		select {
		case <-progress:
		case <-time.After(link.PassEvery): // the end of a leadership is no progress
		case <-over.C:
			late = true
		case <-ctx.Done():
			late = true
		}
	}
}

// outcome returns the function that answers a stored write; nil if the write must wait. Copier.mu is held.
func (fw *forwardedWrite) outcome(late bool) func() {
	f := fw.f
	// The mirrored partition may have had these offsets before: the batch is a repeated one, or the logs have diverged.
	same := fw.base >= fw.before || !f.heardAt.Before(fw.storedAt)
	switch end := fw.base + int64(fw.batch.NumRecords()); {
	case fw.base >= 0 && same && f.p.MirroredEnd(f.mp.FirstTerm) >= end:
		return func() {
			fw.done(partition.AppendResult{
				BaseOffset: fw.base, LogAppendTimeMs: fw.stamp, LogStartOffset: f.p.LogStartOffset(),
			})
		}
	case f.gone || f.p.MirrorEnded():
		return func() { fw.fail(partition.ErrLeadershipLost) }
	case late:
		return func() { fw.fail(partition.ErrTimeout) }
	}
	return nil
}

// directWrites finds out whether clients still write to the source themselves.
type directWrites struct {
	// forwarded are the writes that have no answer yet.
	forwarded []*forwardedWrite
	// unclear has batches of the source that may be those of forwarded writes whose offsets are unknown yet.
	unclear []seenBatch
	// writtenAt is the time of the last direct write, or of the first answer. writer is its producer id.
	writtenAt time.Time
	writer    int64
	// sawTransactions: an answer had a batch of a transaction.
	sawTransactions bool
}

type seenBatch struct {
	base, producer int64
	at             time.Time
}

// noteWrites looks for direct writes in an answer. The partition still has the watermarks of the answer before.
func (f *fetchedPartition) noteWrites(a *source.Answer, at time.Time) {
	now := time.Now()
	forwards := f.copier.link.Settings().Forward || len(f.forwarded) > 0
	if f.heardAt.IsZero() || (a.High > f.end && !(forwards && f.caughtUp(at))) {
		f.writtenAt = now
	}
	for h := range source.WholeBatches(a.Batches) {
		f.sawTransactions = f.sawTransactions || h.IsTransactional()
		stored := func(fw *forwardedWrite) bool { return !fw.storedAt.IsZero() && fw.base == h.BaseOffset() }
		if f.caughtUp(at) && !slices.ContainsFunc(f.forwarded, stored) {
			f.unclear = append(f.unclear, seenBatch{h.BaseOffset(), h.ProducerID(), now})
		}
	}
	f.explain(-1)
}

// explain notes the offset of a forwarded batch. The batches before all other forwarded ones were direct writes.
func (d *directWrites) explain(base int64) {
	open := slices.IndexFunc(d.forwarded, func(fw *forwardedWrite) bool { return fw.storedAt.IsZero() })
	d.unclear = slices.DeleteFunc(d.unclear, func(s seenBatch) bool {
		if s.base != base && (open < 0 || s.at.Before(d.forwarded[open].began)) {
			d.writtenAt, d.writer = latest(d.writtenAt, s.at), s.producer
			return true
		}
		return s.base == base
	})
}

// finish ends a forwarded write.
func (f *fetchedPartition) finish(fw *forwardedWrite) {
	f.forwarded = slices.DeleteFunc(f.forwarded, func(other *forwardedWrite) bool { return other == fw })
	f.explain(-1)
}

// DeleteRecords removes records of a mirror in its source, if the mirror forwards writes. The mirrored partition
// follows by itself.
func (n *Node) DeleteRecords(ctx context.Context, t *metadata.Topic, number int32, before int64) (int64, error) {
	c := n.copier(t.Mirroring.Mirror)
	switch {
	case t.Mirroring.State == metadata.CuttingOver: // the mirrored partition might not follow any more
		return -1, retriable("the cutover of %s is under way", t.Name)
	case c == nil || !c.link.Settings().Forward || !link.IsFetching(t.Mirroring) || t.Hold != nil:
		return -1, t.Mirrored()
	}
	others, _, err := c.link.Identify(ctx, []string{t.Name}) // rule M26
	if err = cmp.Or(err, others[t.Name]); err != nil {
		return -1, retriable("no records of %s are deleted: %v", t.Name, err)
	}
	start, err := c.link.Src.DeleteRecords(ctx, source.Key{Topic: t.Name, Partition: number}, before)
	if _, ok := errors.AsType[*kerr.Error](err); err != nil && !ok {
		err = unanswered(err)
	}
	return start, c.forClient(err)
}
