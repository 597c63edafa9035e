package rollback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// This file writes the committed records of a partition to the source, each once and in order (rules M28 to M31).

// batchBytes is the size up to which small batches are joined. It lies below Kafka's default of max.message.bytes.
const batchBytes = 1_000_000

// stopError is a cause that does not pass by itself.
type stopError struct{ reason, text string }

func (e *stopError) Error() string { return e.text }

func stopFor(reason, format string, args ...any) error {
	return &stopError{reason, fmt.Sprintf(format, args...)}
}

// stopReason returns the reason why an error needs an operator; "" if it may pass by itself.
func stopReason(err error) string {
	stop, ok := errors.AsType[*stopError](err)
	switch {
	case ok:
		return stop.reason
	case errors.Is(err, link.ErrDeleted):
		return link.StopDeleted
	case source.Refused(err):
		return link.StopRefused
	}
	return ""
}

// writer is the state of a copy that only its goroutine uses.
type writer struct {
	pool *Pool
	p    *partition.Partition
	key  source.Key
	term int32
	copyState

	// Progress is ahead of the partition's state by the writes since savedAt. begun is false until it is loaded.
	partition.Progress
	begun   bool
	savedAt time.Time
	// seen is the part of the source's log after Progress that check has read.
	seen sourceTail
	// sureAt is the time at which the source's log has ended at Progress; zero if that is not known.
	sureAt time.Time
	// limit is the size up to which batches are joined.
	limit int
}

// sourceTail counts offsets of the source. Those in missing have no record any more, and their writer is unknown.
type sourceTail struct {
	own, others, missing int64
	// beforeLate counts the offsets before the first late one, and ownEnd those up to the end of the last own batch.
	beforeLate, ownEnd int64
}

func (s sourceTail) size() int64 { return s.own + s.others + s.missing }

// step does the next piece of work. It returns the time until the next one, unless records come earlier.
func (w *writer) step(ctx context.Context, t *metadata.Topic) (pause time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	saved := w.p.Back().State()
	if saved.Version == 0 {
		return checkEvery, nil
	}
	if !w.begun {
		w.Progress, w.begun = saved.Progress, true
	}
	if w.Producer < 0 {
		if w.Producer, w.Epoch, err = w.pool.link.Src.NewProducer(ctx); err != nil {
			return 0, fmt.Errorf("the source gives no producer id: %w", err)
		}
	}
	if err := w.save(ctx, saved); err != nil {
		return 0, err
	}
	if w.checked != t.Revision() {
		w.sureAt, w.limit = time.Time{}, batchBytes
	}
	began, stable := time.Now(), w.p.LastStable()
	if w.Offset < stable || time.Since(w.sureAt) >= checkEvery {
		err = w.useSource(ctx, t)
	}
	w.at = w.Anchor
	if w.Offset >= stable {
		w.reachedAt = began
	}
	switch {
	case err != nil:
		w.sureAt = time.Time{} // a write may have arrived
		return 0, err
	case w.Offset < stable || w.sureAt.IsZero():
		return 0, nil
	case w.Progress != w.p.Back().State().Progress:
		return max(0, time.Until(w.savedAt.Add(saveEvery))), nil
	}
	return max(0, time.Until(w.sureAt.Add(checkEvery))), nil
}

// save commits the progress when that is due. A new producer is committed before its first write (rule M29).
func (w *writer) save(ctx context.Context, saved partition.RollbackCopy) error {
	sameProducer := w.Producer == saved.Producer && w.Epoch == saved.Epoch
	if w.Progress == saved.Progress || (sameProducer && time.Since(w.savedAt) < saveEvery) {
		return nil
	}
	w.savedAt = time.Now()
	return w.p.Back().Change(ctx, w.term, func(next *partition.RollbackCopy) error {
		if next.Version == 1 {
			return errors.New("the rollback copy has ended")
		}
		next.Progress = w.Progress
		return nil
	})
}

// useSource finds out how far the source is, or writes the next batch if that is known.
func (w *writer) useSource(ctx context.Context, t *metadata.Topic) error {
	w.addr = ""
	there, err := w.pool.sourceTopic(ctx, t.Name)
	if err = cmp.Or(err, link.CheckIdentity(t.Mirroring, there)); err != nil {
		return err
	}
	if int(w.key.Partition) >= len(there.Leaders) {
		return link.ErrRenewed
	}
	leader := there.Leaders[w.key.Partition]
	if leader.Addr == "" {
		return errors.New("the partition has no leader in the source")
	}
	w.addr = leader.Addr
	return w.pool.withConn(ctx, leader.Addr, func(conn *source.Conn) error {
		if time.Since(w.sureAt) < checkEvery {
			return w.write(ctx, conn)
		}
		return w.check(ctx, conn, t, source.Ask{Key: w.key, ID: t.Mirroring.SourceID, Epoch: leader.Epoch})
	})
}

// check reads what the source has after the progress, and goes on behind it (rule M30).
func (w *writer) check(ctx context.Context, conn *source.Conn, t *metadata.Topic, ask source.Ask) error {
	ends, err := source.Offsets(ctx, conn, []source.Ask{ask}, source.Latest)
	if err = cmp.Or(err, ends[0].Err); err != nil {
		return err
	}
	if end := ends[0].Offset; end < w.Source+w.seen.size() {
		return stopFor(link.StopDiverged,
			"the source has lost records: it ends at offset %d, and has ended at %d before",
			end, w.Source+w.seen.size())
	}
	if saved := w.p.Back().State(); saved.Closed && w.Offset == w.p.HighWatermark() {
		w.sureAt, w.checked = time.Now(), t.Revision() // the producers may have returned already
		return nil
	}
	for w.Source+w.seen.size() < ends[0].Offset {
		if err := w.readTail(ctx, conn, ask, ends[0].Offset); err != nil {
			return err
		}
	}
	if size := w.seen.size(); size > w.seen.own && w.wroteAll(ctx, conn, size) {
		w.seen = sourceTail{own: size, beforeLate: size, ownEnd: size}
	}
	w.late = w.Late + w.seen.others + w.seen.missing
	if err := w.accept(t); err != nil {
		return w.locateStop(ctx, err)
	}
	to, err := w.skip(ctx, w.seen.own)
	if err != nil {
		return err
	}
	own, size := w.seen.own, w.seen.size()
	w.advance(to, own)
	if size > own { // the source may remember sequences of the missing offsets
		w.Source += size - own
		w.Late = w.late
		w.nextEpoch()
	}
	w.seen, w.sureAt, w.checked = sourceTail{}, time.Now(), t.Revision()
	return nil
}

// locateStop finds the position at which late records have stopped the copy, and returns the error for that stop.
func (w *writer) locateStop(ctx context.Context, stop error) error {
	at := stopPosition{copiedTo: w.stop.copiedTo, sourceEnd: w.Source + w.seen.ownEnd}
	if w.Late == 0 {
		at.lateFrom = w.Source + w.seen.beforeLate
	}
	if at.sourceEnd != w.stop.sourceEnd { // otherwise an earlier step has read these records
		var err error
		if at.copiedTo, err = w.skip(ctx, w.seen.own); err != nil {
			return fmt.Errorf("%w; more records may be copied back than shown: %w", stop, err)
		}
	}
	w.stop = at
	return stop
}

// wroteAll reports whether the source's last sequence of the producer shows that it has written the next n offsets. The
// log cannot show that if the source has removed or compacted their batches.
func (w *writer) wroteAll(ctx context.Context, conn *source.Conn, n int64) bool {
	last, known := source.LastSequence(ctx, conn, w.key, w.Producer, w.Epoch)
	return known && int64(last) == (int64(w.Sequence)+n-1)&math.MaxInt32
}

// accept returns an error if the source has late offsets that no operator has accepted.
func (w *writer) accept(t *metadata.Topic) error {
	accepted := t.Mirroring.Back.Accepted
	switch {
	case w.late == w.Late || (int(w.key.Partition) < len(accepted) && w.late <= accepted[w.key.Partition]):
		return nil
	case w.seen.others == 0:
		return stopFor(link.StopLateWrite,
			"the source has removed records after its offset %d, so it is unknown who wrote them", w.Source)
	}
	return stopFor(link.StopLateWrite, "somebody else has written to the source, at its offset %d or later", w.Source)
}

// readTail fetches the next batches of the source, and counts their offsets. The log reaches at least to end.
func (w *writer) readTail(ctx context.Context, conn *source.Conn, ask source.Ask, end int64) error {
	ask.Offset = w.Source + w.seen.size()
	got, err := source.FetchOne(ctx, conn, ask, source.Limits{Bytes: batchBytes, PartitionBytes: batchBytes})
	if err != nil {
		return err
	}
	a := &got.Answers[0]
	if errors.Is(a.Err, kerr.OffsetOutOfRange) {
		starts, err := source.Offsets(ctx, conn, []source.Ask{ask}, source.Earliest)
		if err = cmp.Or(err, starts[0].Err); err != nil || starts[0].Offset <= ask.Offset {
			return cmp.Or(err, fmt.Errorf("the source refuses the offset %d of its log", ask.Offset))
		}
		w.seen.missing += min(starts[0].Offset, end) - ask.Offset
		return nil
	}
	for h := range source.WholeBatches(a.Batches) {
		before := w.seen.own
		w.count(h)
		if w.seen.own > before {
			w.seen.ownEnd = w.seen.size()
		}
		if w.seen.own == w.seen.size() {
			w.seen.beforeLate = w.seen.own
		}
	}
	if w.Source+w.seen.size() == ask.Offset {
		return cmp.Or(a.Err, fmt.Errorf("the source sends no records for its offset %d", ask.Offset))
	}
	return nil
}

// count adds a batch of the source to seen. The sequence of an own batch shows how many missing offsets were own ones.
func (w *writer) count(h record.Batch) {
	s, next := &w.seen, w.Source+w.seen.size()
	if h.NextOffset() <= next {
		return
	}
	s.missing += max(0, h.BaseOffset()-next)
	size := h.NextOffset() - max(h.BaseOffset(), next)
	between := (int64(h.BaseSequence()) - int64(w.Sequence) - s.own) & math.MaxInt32
	own := h.ProducerID() == w.Producer && h.ProducerEpoch() == w.Epoch && h.BaseOffset() >= next
	if own && between <= s.missing {
		s.own += between + size
		s.missing -= between
	} else {
		s.others += size
	}
}

// advance notes that the source has n more records: those below the offset to.
func (w *writer) advance(to, n int64) {
	w.Offset = to
	w.Source += n
	w.Sequence = int32((int64(w.Sequence) + n) & math.MaxInt32)
}

// nextEpoch lets the sequences begin again.
func (w *writer) nextEpoch() {
	w.Sequence = 0
	w.Epoch++
	if w.Epoch == math.MaxInt16 {
		w.Producer = -1
	}
}

// readCommitted calls f with the next committed batches from an offset on. f may change their bytes, but must not keep
// them.
func readCommitted(
	ctx context.Context, p *partition.Partition, from int64, f func(res *partition.ReadResult) error,
) error {
	res, err := link.ReadWaiting(ctx, p, func() (partition.ReadResult, error) {
		// Each leader must give the same sequences to the same records (rule M28).
		return p.Fetch(partition.Query{Offset: from, MaxBytes: batchBytes, Committed: true, WithErased: true})
	})
	defer bytepool.Put(res.Buffer)
	if err != nil {
		return err
	}
	if len(res.Data) == 0 {
		res.Next = max(from, res.LastStableOffset)
	}
	return f(&res)
}

// read is readCommitted for records that the source lacks.
func (w *writer) read(ctx context.Context, from int64, f func(res *partition.ReadResult) error) error {
	if !w.p.Back().HasAllFrom(from) {
		return stopFor(link.StopTooOld, "retention or compaction has removed records here that the source lacks")
	}
	return readCommitted(ctx, w.p, from, func(res *partition.ReadResult) error {
		if w.p.Back().State().Offset > w.Offset { // a later leader has gone on, and may have compacted the batches
			return partition.ErrNotLeader
		}
		return f(res)
	})
}

// skip returns the offset after the next n committed records. A write has ended there, so that is the end of a batch.
func (w *writer) skip(ctx context.Context, n int64) (to int64, err error) {
	for to = w.Offset; n > 0 && err == nil; {
		from := to
		err = w.read(ctx, from, func(res *partition.ReadResult) error {
			for b, void := range res.All() {
				if !void {
					n -= recordsFrom(b, from)
				}
				to = b.NextOffset()
				if n <= 0 {
					return nil
				}
			}
			to = res.Next
			if to == from {
				return errors.New("the source has more of the records than this replica") // another one leads now
			}
			return nil
		})
	}
	if n < 0 {
		return 0, stopFor(link.StopDiverged, "the source's records after its offset %d are not those of this cluster",
			w.Source)
	}
	return to, err
}

// recordsFrom counts the records of a batch from an offset on.
func recordsFrom(b record.Batch, from int64) (n int64) {
	if b.BaseOffset() >= from {
		return int64(b.NumRecords())
	}
	_ = b.ForEachPlain(func(r record.Record) error { // a write has read these records before
		if r.Offset >= from {
			n++
		}
		return nil
	})
	return n
}

// write sends the next committed records in one batch.
func (w *writer) write(ctx context.Context, conn *source.Conn) error {
	return w.read(ctx, w.Offset, func(res *partition.ReadResult) error {
		out, err := w.pack(res)
		if err != nil {
			return err
		}
		if out.records == 0 {
			w.advance(out.to, 0)
			return nil
		}
		written, throttle, err := source.Produce(ctx, conn, []source.Write{{Key: w.key, Batch: out.bytes}})
		if err != nil {
			return err
		}
		task.Sleep(ctx, min(throttle, source.MaxThrottle))
		return w.written(out, written[0])
	})
}

// written takes the source's answer for a batch.
func (w *writer) written(out packed, got source.Written) error {
	switch {
	case errors.Is(got.Err, kerr.MessageTooLarge) && out.batches > 1:
		w.limit = min(w.limit, len(out.bytes)) / 2
	case errors.Is(got.Err, kerr.UnknownProducerID) && w.Sequence > 0: // Kafka before 2.5 has forgotten the producer
		w.nextEpoch()
		w.sureAt = time.Time{}
	case got.Err != nil:
		return fmt.Errorf("the source refuses a write: %w", got.Err)
	case got.Base < w.Source:
		return fmt.Errorf("the source has stored a batch at offset %d, before its end %d", got.Base, w.Source)
	case got.Base > w.Source:
		w.sureAt = time.Time{} // check finds the records before it
	default:
		w.advance(out.to, out.records)
		w.sureAt = time.Now()
	}
	return nil
}

// packed is a batch for the source. It has the records of some batches here, which end at the offset to.
type packed struct {
	bytes       []byte
	to, records int64
	batches     int
}

// pack joins the first committed batches of a read. A batch that stays alone keeps its compressed bytes.
func (w *writer) pack(res *partition.ReadResult) (out packed, err error) {
	var joined record.Builder
	var first record.Batch
	out.to = res.Next
	for b, void := range res.All() {
		if void {
			continue
		}
		out.batches++
		if out.batches == 1 {
			first, joined.Codec = b, b.Codec()
			continue
		}
		if out.batches == 2 && first.Size()+b.Size() <= w.limit {
			joined.Grow(len(res.Data))
			err = w.appendTo(&joined, first)
		}
		before := joined
		if joined.Len() > 0 && joined.Size()+b.Size() <= w.limit {
			err = cmp.Or(err, w.appendTo(&joined, b))
		}
		if joined.Len() == before.Len() || joined.Size() > w.limit {
			joined = before
			out.to = b.BaseOffset()
			out.batches--
			break
		}
	}
	if err != nil || out.batches == 0 {
		return out, err
	}
	whole := first.NextOffset()-max(first.BaseOffset(), w.Offset) == int64(first.NumRecords())
	if out.batches == 1 && whole && first.BaseOffset() >= w.Offset && first.TimestampType() == record.CreateTime {
		out.bytes, out.records = first.Bytes(), int64(first.NumRecords())
		record.SetProducer(out.bytes, w.Producer, w.Epoch, w.Sequence)
		return out, nil
	}
	if joined.Len() == 0 {
		err = w.appendTo(&joined, first)
	}
	out.records = int64(joined.Len())
	if err != nil || out.records == 0 {
		return out, err
	}
	joined.SetProducer(w.Producer, w.Epoch, w.Sequence)
	out.bytes, err = joined.Build()
	return out, err
}

// appendTo appends those records of a batch that the source lacks.
func (w *writer) appendTo(joined *record.Builder, b record.Batch) error {
	return b.ForEach(func(r record.Record) error {
		if r.Offset >= w.Offset {
			joined.Append(r)
		}
		return nil
	})
}
