package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/rollback"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
)

// fetchedPartition copies one partition during one leadership. Copier.mu guards all fields that change.
type fetchedPartition struct {
	copier    *Copier
	p         *partition.Partition
	mp        *metadata.Partition
	key       source.Key
	term      int32
	createdAt ident.Index // of the topic
	began     time.Time

	topic   *metadata.Topic
	set     topicconfig.Values
	fetcher *fetcher // nil: it does not fetch
	// gone: the leadership has ended. busy: an entry that begins or ends the mirror is on its way.
	gone, busy bool
	turn       int
	notBefore  time.Time
	trouble    trouble

	// next is the end of the log after all proposals, and pending the number of those without a result. If endUnknown, next
	// is taken from the partition when none is pending.
	next       int64
	pending    int
	endUnknown bool
	// leader is that of the source. sameLog is true if the logs were compared in its epoch.
	leader  source.Leader
	sameLog bool

	// movedAt is the time of the last new record, or of the change to another fetcher.
	movedAt time.Time
	// slow is the wait of the next fetch, after answers without the missing records.
	slow       time.Duration
	forwarding forwardFailure
	back       *rollback.Copy // nil: the partition has no rollback

	watermarks
	gap   gapSearch
	ahead aheadOffsets
	ends  cutoverPoint
	directWrites
}

// trouble is the reason why a fetched partition makes no progress. With a Reason, it stops the mirroring if it lasts.
type trouble struct {
	metadata.Stop
	since time.Time
}

// cutoverPoint has the source's end for the cutover. It counts only if it was asked for after wanted.
type cutoverPoint struct {
	wanted time.Time
	known  bool
	offset int64
}

// open reports whether the source's end is wanted and not known.
func (s *cutoverPoint) open() bool { return !s.known && !s.wanted.IsZero() }

func newFetchedPartition(c *Copier, p link.LedPartition, term int32) *fetchedPartition {
	return &fetchedPartition{
		copier: c, p: p.Partition, mp: p.Meta, key: source.Key{Topic: p.Meta.Topic, Partition: p.Meta.Partition},
		term: term, createdAt: p.Topic.CreatedAt, began: time.Now(), endUnknown: true,
		watermarks: watermarks{start: -1, end: -1}, directWrites: directWrites{writer: -1},
	}
}

func (f *fetchedPartition) setTopic(t *metadata.Topic) {
	if f.topic == t {
		return
	}
	f.topic, f.set = t, f.copier.link.Opt.TopicValues(t.Configs)
	if f.back != nil {
		f.back.SetTopic(t)
	}
}

// active reports whether the partition shall be copied now.
func (f *fetchedPartition) active() bool {
	return !f.gone && link.IsFetching(f.topic.Mirroring) && !f.p.MirrorEnded()
}

// sourceMayDiffer reports whether the source's partition of this name may be another one than that which is copied.
func (f *fetchedPartition) sourceMayDiffer() bool {
	return f.active() && (!f.sameLog || f.trouble.Reason == link.StopDeleted || f.trouble.Reason == link.StopReplaced)
}

// firstCopy reports whether the mirror's MaxRate holds for the partition.
func (f *fetchedPartition) firstCopy() bool {
	return !f.topic.Mirroring.Complete && f.reachedAt.IsZero()
}

// steer puts the fetched partition into the fetcher that suits its state, or into none.
func (f *fetchedPartition) steer() {
	var to *fetcher
	switch {
	case f.busy:
	case !f.active():
		f.leader, f.trouble = source.Leader{}, trouble{}
	case !f.p.IsMirror():
		f.command(f.p.BeginMirror)
	case f.leader.Addr == "":
		f.copier.wantLayout()
	default:
		to = f.copier.fetcherFor(fetcherKey{f.leader.Addr, !f.caughtUp(time.Now())})
	}
	if to == f.fetcher {
		return
	}
	if f.fetcher != nil {
		f.fetcher.remove(f)
	}
	f.fetcher, f.movedAt = to, time.Now()
	f.restart()
	if to != nil {
		to.partitions = append(to.partitions, f)
		to.nudge()
	}
}

// steerRollback starts or ends the copy to the source.
func (f *fetchedPartition) steerRollback() {
	wanted := !f.gone && f.topic.Mirroring.CopiesBack()
	switch {
	case wanted && f.back == nil:
		f.back = f.copier.pool.Start(f.led(), f.term)
	case !wanted && f.back != nil:
		f.back.Stop()
		f.back = nil
	}
}

func (f *fetchedPartition) led() link.LedPartition {
	return link.LedPartition{Partition: f.p, Meta: f.mp, Topic: f.topic}
}

// restart makes the answers on their way useless.
func (f *fetchedPartition) restart() {
	f.turn++
	f.endUnknown = true
}

// command proposes the beginning or the end of the mirror. Meanwhile the fetched partition fetches nothing.
func (f *fetchedPartition) command(propose func(context.Context) error) {
	c := f.copier
	f.busy = true
	f.restart()

	c.link.Go(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, link.ProposeTimeout)
		defer cancel()
		err := propose(ctx)

		c.mu.Lock()
		defer c.mu.Unlock()
		f.busy = false
		if err != nil {
			f.wait(err) // the next pass repeats it
			return
		}
		f.steer()
	})
}

// locate takes the source's topic from the newest layout. t is nil if the answer lacks it.
func (f *fetchedPartition) locate(t *source.Topic) {
	if !f.active() {
		return
	}
	var leader source.Leader
	switch id := f.topic.Mirroring.SourceID; {
	case t == nil:
	case errors.Is(t.Err, kerr.UnknownTopicOrPartition):
		f.suspect(link.StopDeleted, "the topic was deleted in the source")
	case t.Err != nil:
		f.fail(t.Err)
	case !id.IsZero() && t.ID != [16]byte{} && t.ID != id, int(f.key.Partition) >= len(t.Leaders):
		f.suspect(link.StopReplaced, "the topic was deleted in the source and created anew")
	case t.Leaders[f.key.Partition].Addr == "" || t.Leaders[f.key.Partition].Epoch < 0:
		f.wait(errors.New("the partition has no leader in the source"))
	case t.Leaders[f.key.Partition].Epoch < f.p.LastEpoch():
		f.suspect(link.StopReplaced, fmt.Sprintf("partition %d has the leader epoch %d in the source, and records "+
			"of epoch %d here", f.key.Partition, t.Leaders[f.key.Partition].Epoch, f.p.LastEpoch()))
	default:
		leader = t.Leaders[f.key.Partition]
		if f.trouble.Reason == link.StopDeleted || f.trouble.Reason == link.StopReplaced {
			f.trouble = trouble{} // another broker had old metadata
		}
	}
	if leader != f.leader {
		f.leader, f.sameLog, f.gap = leader, false, gapSearch{}
		f.restart()
		f.steer()
	}
}

// wait notes an error that passes by itself, and pauses.
func (f *fetchedPartition) wait(err error) {
	if f.trouble.Reason != "" || f.trouble.since.IsZero() {
		f.trouble.since = time.Now()
	}
	f.trouble.Stop, f.notBefore = metadata.Stop{Text: err.Error()}, time.Now().Add(link.LayoutSoon)
}

// suspect notes a cause that stops the mirroring if it lasts, and pauses.
func (f *fetchedPartition) suspect(reason, text string) {
	if f.trouble.Reason != reason {
		f.trouble.since = time.Now()
	}
	f.trouble.Stop, f.notBefore = metadata.Stop{Reason: reason, Text: text}, time.Now().Add(time.Second)
	if time.Since(f.trouble.since) >= link.StopDelay {
		f.copier.stopTopic(f, f.trouble.Stop)
	}
}

// halt stops the mirroring for a cause that is certain.
func (f *fetchedPartition) halt(reason, text string) {
	f.suspect(reason, text)
	f.copier.stopTopic(f, f.trouble.Stop)
}

// fail handles an error of the source for this partition.
func (f *fetchedPartition) fail(err error) {
	switch {
	case source.Forbidden(err):
		f.suspect(link.StopRefused, fmt.Sprintf("the source refuses the mirror's user: %v", err))
	case errors.Is(err, kerr.CorruptMessage):
		f.suspect(link.StopCorrupt, fmt.Sprintf("the source cannot read partition %d at offset %d: %v",
			f.key.Partition, f.next, err))
	default:
		f.wait(fmt.Errorf("the source answers: %w", err))
		f.sameLog = false // a topic without an id may be another one, with the same epoch
		f.restart()
		f.copier.wantLayout()
	}
}

func (f *fetchedPartition) ask() source.Ask {
	return source.Ask{Key: f.key, ID: f.topic.Mirroring.SourceID, Offset: max(f.next, f.start), Epoch: f.leader.Epoch}
}

// plan adds the fetched partition's next requests to a round of its fetcher.
func (f *fetchedPartition) plan(r *round, now time.Time) {
	if f.busy || now.Before(f.notBefore) || (f.endUnknown && f.pending > 0) {
		return
	}
	if f.endUnknown {
		f.next, f.endUnknown = f.p.HighWatermark(), false
	}
	if !f.sameLog && f.p.LogStartOffset() < f.next {
		r.compare.add(f)
		r.wait = 0
		return
	}
	f.sameLog = true
	if f.topic.Mirroring.State == metadata.CuttingOver {
		r.wait = min(r.wait, cutoverWait)
		if done := f.planCutover(now); done {
			return
		}
	}
	if f.outOfRange || f.ahead.open || f.ends.open() {
		r.bounds.add(f)
		r.wait = 0
	}
	if f.outOfRange || (f.firstCopy() && now.Before(f.copier.resumeAt)) {
		return
	}
	if f.gap.due(now) && len(r.probe.of) < maxProbes {
		r.probe.add(f)
	}
	if f.heardAt.IsZero() {
		r.wait = 0 // the answer decides about its fetcher
	}
	r.fetch.add(f)
	r.firstCopies = r.firstCopies || f.firstCopy()
	r.slow = max(r.slow, f.slow)
}

// planCutover ends the mirror when it has all records of the source. It reports whether no further fetch is needed.
func (f *fetchedPartition) planCutover(now time.Time) (done bool) {
	if f.ends.wanted.IsZero() && len(f.forwarded) == 0 {
		f.ends.wanted = now
	}
	if !f.ends.known || f.next < f.ends.offset {
		return false
	}
	if f.pending > 0 {
		return true
	}
	if f.openTransaction() && !f.topic.Mirroring.Promotion.AbortOpen {
		return false
	}
	end := f.next
	f.command(func(ctx context.Context) error { return f.p.EndMirror(ctx, end) })
	return true
}

func (f *fetchedPartition) openTransaction() bool { return f.p.Stats().OpenTxns > 0 }

// divergence returns the first offset at which the mirrored partition and the source differ; -1 if there is none. end
// is the source's answer for the last epoch of the mirrored partition. It gets the error if a further question fails.
func divergence(ctx context.Context, c *source.Conn, p *partition.Partition, ask source.Ask, end *source.Offset) int64 {
	if end.Err != nil || end.Offset < 0 {
		return -1
	}
	_, own := p.EpochEndOffset(end.Epoch)
	from := max(min(end.Offset, own), p.LogStartOffset())
	if from >= p.HighWatermark() {
		return -1
	}
	has, err := hasRecords(ctx, p, from)
	if has {
		return from
	}
	if err != nil {
		end.Err = err
		return -1
	}
	// The mirrored partition ends with a gap, which has no epoch of its own. The source must not have records there.
	ask.Offset = from
	got, err := source.FetchOne(ctx, c, ask, source.Limits{Bytes: 1, PartitionBytes: 1})
	if err != nil {
		end.Err = err
		return -1
	}
	a := &got.Answers[0]
	if !a.Known {
		end.Err = cmp.Or(a.Err, errors.New("the mirror's user is above its quota"))
	}
	for h := range source.WholeBatches(a.Batches) {
		if h.NumRecords() > 0 && h.BaseOffset() >= from && h.BaseOffset() < p.HighWatermark() {
			return from
		}
	}
	return -1
}

// compared takes the result of a comparison of the logs (rule M4). last is the epoch of the mirrored partition's last
// batch.
func (f *fetchedPartition) compared(last int32, end source.Offset, divergedAt int64) {
	switch {
	case end.Err != nil:
		f.fail(end.Err)
	case end.Offset < 0:
		f.suspect(link.StopDiverged, fmt.Sprintf("the source does not know the leader epoch %d of partition %d", last,
			f.key.Partition))
	case divergedAt >= 0:
		f.halt(link.StopDiverged, fmt.Sprintf("the source has lost or replaced the records of partition %d from "+
			"offset %d on, up to leader epoch %d; only this cluster has them", f.key.Partition, divergedAt, last))
	default:
		f.sameLog = true
	}
}

// bounded takes the ends of the source's log, as of a moment after asked.
func (f *fetchedPartition) bounded(start, end source.Offset, asked time.Time) {
	if err := errors.Join(start.Err, end.Err); err != nil {
		f.fail(err)
		return
	}
	if f.outOfRange && end.Offset < f.next {
		f.suspect(link.StopDiverged, fmt.Sprintf("partition %d ends at offset %d in the source, and at %d here",
			f.key.Partition, end.Offset, f.next))
		return
	}
	if f.outOfRange && start.Offset <= f.ask().Offset {
		f.wait(fmt.Errorf("the source refuses the offset %d of its log", f.ask().Offset))
	}
	f.start, f.end, f.outOfRange = start.Offset, end.Offset, false
	f.ahead.decide(end.Offset, asked)
	if f.ends.open() && !asked.Before(f.ends.wanted) {
		f.ends.known, f.ends.offset = true, end.Offset
	}
}

// storeWait is how long hasRecords waits for the object store. The other partitions of its connection wait, too.
// The next try finds the bytes in the cache.
const storeWait = 2 * time.Second

// hasRecords reports whether the log has a record or a marker from an offset on. It does if its files cannot be read.
// The error is set if the object store does not give the answer, or the replica has not backfilled it.
func hasRecords(ctx context.Context, p *partition.Partition, from int64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, storeWait)
	defer cancel()
	res, err := link.ReadWaiting(ctx, p, func() (partition.ReadResult, error) { return p.Read(from, 1) })
	bytepool.Put(res.Buffer)
	if errors.Is(err, partition.ErrMissing) {
		return false, fmt.Errorf("the copy cannot be compared with it yet: %w", err)
	}
	if errors.Is(err, partition.ErrRemoteStore) || ctx.Err() != nil {
		return false, fmt.Errorf("the object store does not deliver the copy's records: %w", cmp.Or(err, ctx.Err()))
	}
	return err != nil || len(res.Data) > 0, nil
}
