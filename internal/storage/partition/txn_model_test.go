package partition

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// txnModel has the rules of apply as questions about everything that had an effect so far. It keeps no other state.
type txnModel struct {
	effects []effect
	next    int64
}

type effect struct {
	step
	offset int64 // -1: a marker without records
}

// of returns the effects of a producer, the newest first.
func (m *txnModel) of(id int64) []effect {
	var out []effect
	for _, e := range slices.Backward(m.effects) {
		if e.id == id {
			out = append(out, e)
		}
	}
	return out
}

// ended returns the newest transaction that has ended, and open the one that has not.
func (m *txnModel) ended(id int64) (ended, open ident.Index) {
	for _, e := range m.of(id) {
		switch {
		case e.end != "":
			ended = max(ended, e.txn)
		case e.txn > 0 && ended == 0:
			open = e.txn
		}
	}
	return ended, open
}

// sequence returns the newest epoch and the next sequence in it; -1, if any may follow.
func (m *txnModel) sequence(id int64) (epoch int16, next int32) {
	epoch, next = -1, -1
	all := m.of(id)
	for _, e := range all {
		epoch = max(epoch, e.epoch)
	}
	for _, e := range all {
		if e.epoch == epoch && e.end == "" {
			return epoch, e.seq + int32(e.n)
		}
	}
	if slices.ContainsFunc(all, func(e effect) bool { return e.epoch < epoch }) {
		next = 0
	}
	return epoch, next
}

// repeated returns the offset of the same batch in the open transaction; -1 if it is none of the last five.
func (m *txnModel) repeated(s step) int64 {
	for k, e := range m.of(s.id) {
		if k == cachedBatches || e.end != "" || e.epoch != s.epoch || e.txn != s.txn {
			break
		}
		if e.seq == s.seq && e.n == s.n {
			return e.offset
		}
	}
	return -1
}

// apply returns the expected result of a step, and remembers its effect.
func (m *txnModel) apply(s step) (offset int64, err error) {
	ended, open := m.ended(s.id)
	epoch, next := m.sequence(s.id)
	if s.end != "" {
		if s.txn > ended && s.txn >= open {
			e := effect{step: s, offset: -1}
			if open > 0 {
				e.offset = m.next
				m.next++
			}
			m.effects = append(m.effects, e)
		}
		return -1, nil
	}
	first := m.repeated(s)
	unknown := epoch < 0 || (s.epoch == epoch && next < 0)
	switch {
	case s.txn == 0 && open > 0:
		return -1, ErrInvalidTxnState
	case s.txn > 0 && s.txn <= ended:
		return -1, ErrLateBatch
	case s.txn > 0 && open > 0 && s.txn != open:
		return -1, ErrConcurrentTransactions
	case s.epoch < epoch:
		return -1, ErrInvalidProducerEpoch
	case s.epoch == epoch && first >= 0:
		return first, ErrDuplicateSequence
	case s.epoch > epoch && epoch >= 0 && s.seq != 0,
		s.epoch == epoch && next >= 0 && s.seq != next,
		unknown && s.seq != 0 && !s.resumed:
		return -1, ErrOutOfOrderSequence
	}
	m.effects = append(m.effects, effect{s, m.next})
	m.next += int64(s.n)
	return m.next - int64(s.n), nil
}

// visible returns the last stable offset and the records below it that a read_committed consumer must get.
func (m *txnModel) visible() (stable int64, records []string) {
	for k, e := range m.effects {
		if e.end != "" {
			continue
		}
		if e.txn > 0 {
			later := m.effects[k:]
			end := slices.IndexFunc(later, func(l effect) bool { return l.id == e.id && l.end != "" })
			if end < 0 {
				return e.offset, records
			}
			if later[end].txn != e.txn || later[end].end != "commit" {
				continue
			}
		}
		for i := range e.n {
			records = append(records, fmt.Sprint(e.offset+int64(i)))
		}
	}
	return m.next, records
}

// consume reads a partition with read_committed, in fetches of random sizes. client returns a function that reports
// which batches of a result are aborted. It gets all of them, in order.
func consume(
	t *rapid.T, p *Partition, client func(*rapid.T, []segment.Aborted) func(record.Batch) bool,
) (records []string) {
	for at := int64(0); ; {
		res, err := p.ReadCommitted(at, rapid.IntRange(1, 1000).Draw(t, "max bytes"))
		if err != nil {
			t.Fatalf("read at %d: %v", at, err)
		}
		if len(res.Data) == 0 {
			return records
		}
		isAborted := client(t, res.Aborted)
		for data := res.Data; len(data) > 0; {
			h, err := record.Header(data)
			if err != nil {
				t.Fatalf("read at %d: %v", at, err)
			}
			data = data[h.Size():]
			if !isAborted(h) && !h.IsControl() {
				for o := max(at, h.BaseOffset()); o <= h.LastOffset(); o++ {
					records = append(records, fmt.Sprint(o))
				}
			}
			at = h.NextOffset()
		}
	}
}

// javaClient skips the batches of a producer from the beginning of an aborted transaction to the next abort marker.
func javaClient(t *rapid.T, aborted []segment.Aborted) func(record.Batch) bool {
	skipped := map[int64]bool{}
	return func(h record.Batch) bool {
		for len(aborted) > 0 && aborted[0].First <= h.LastOffset() {
			skipped[aborted[0].ProducerID] = true
			aborted = aborted[1:]
		}
		if h.IsControl() && isAbort(t, h) {
			delete(skipped, h.ProducerID())
		}
		return h.IsTransactional() && skipped[h.ProducerID()]
	}
}

// cClient does the same, but takes each abort marker for the end of the producer's first transaction in the list.
func cClient(t *rapid.T, aborted []segment.Aborted) func(record.Batch) bool {
	return func(h record.Batch) bool {
		k := slices.IndexFunc(aborted, func(a segment.Aborted) bool { return a.ProducerID == h.ProducerID() })
		if k < 0 || aborted[k].First > h.BaseOffset() {
			return false
		}
		if h.IsControl() && isAbort(t, h) {
			aborted = slices.Delete(slices.Clone(aborted), k, k+1)
		}
		return h.IsTransactional()
	}
}

// isAbort reads the type of a marker from its key.
func isAbort(t *rapid.T, h record.Batch) bool {
	abort := false
	if err := h.ForEach(func(r record.Record) error { abort = r.Key[3] == 0; return nil }); err != nil {
		t.Fatalf("control batch: %v", err)
	}
	return abort
}

// drawStep draws a batch or a marker of one of four producers, often late, repeated or ahead.
func drawStep(t *rapid.T, m *txnModel) step {
	s := step{id: rapid.Int64Range(1, 4).Draw(t, "producer")}
	ended, open := m.ended(s.id)
	epoch, next := m.sequence(s.id)
	s.txn = max(open, ended+1) + rapid.SampledFrom([]ident.Index{0, 0, 0, 0, 0, 1, ^ident.Index(0)}).Draw(t,
		"transaction")
	s.epoch = max(epoch+rapid.SampledFrom([]int16{0, 0, 0, 0, 0, 0, 0, 0, 1, -1}).Draw(t, "epoch"), 0)
	if s.txn > 0 && rapid.IntRange(0, 3).Draw(t, "marker") == 0 {
		s.end = rapid.SampledFrom([]string{"commit", "abort"}).Draw(t, "outcome")
		return s
	}
	if rapid.IntRange(0, 9).Draw(t, "no transaction") == 0 {
		s.txn = 0
	}
	if s.epoch == epoch {
		s.seq = max(next, 0)
	}
	s.seq = max(s.seq+rapid.SampledFrom([]int32{0, 0, 0, 0, 0, 0, 1, -1, -2}).Draw(t, "off"), 0)
	s.n, s.resumed = rapid.IntRange(1, 2).Draw(t, "records"), rapid.Bool().Draw(t, "resumed")
	return s
}

// TestTransactionModel: a replica that restarts from checkpoints decides each batch and marker as the model does, and a
// consumer gets exactly the committed records.
func TestTransactionModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, m := newPeer(t), &txnModel{}
		p.blob, p.files = takeCheckpoint(t, p.sm)
		entries := []raftgroup.Entry{
			{
				Index: 1,
				Term:  1,
				Data:  configEntry(1, Config{SegmentBytes: rapid.Int64Range(1, 2000).Draw(t, "segment bytes")}),
			},
		}
		want := []string{"offset -1 <nil>"}
		apply := func() {
			for ; p.applied < len(entries); p.applied++ {
				r, err := p.sm.Apply(entries[p.applied : p.applied+1])
				if err != nil {
					t.Fatalf("entry %d: %v", p.applied, err)
				}
				o := r[0].(*outcome)
				if got := fmt.Sprintf("offset %d %v", o.baseOffset, kindOfError(o.err)); got != want[p.applied] {
					t.Fatalf("entry %d: %s (%v), the model says %s", p.applied, got, o.err, want[p.applied])
				}
			}
		}
		for range rapid.IntRange(1, 80).Draw(t, "steps") {
			switch rapid.IntRange(0, 19).Draw(t, "restart") {
			case 0:
				p.blob, p.files = takeCheckpoint(t, p.sm)
				p.durable = p.applied
			case 1:
				p.crash(t, 50)
			}
			s := drawStep(t, m)
			offset, err := m.apply(s)
			entries = append(entries,
				raftgroup.Entry{Index: ident.Index(len(entries) + 1), Term: 1, Data: s.entry(t, 1)})
			want = append(want, fmt.Sprintf("offset %d %v", offset, err))
			apply()
		}
		r := &fakeReplica{sm: p.sm}
		r.lead(1)
		reader := New(r, p.sm)
		stable, records := m.visible()
		if got := reader.LastStable(); got != stable {
			t.Fatalf("last stable offset %d, want %d", got, stable)
		}
		if got := consume(t, reader, javaClient); !slices.Equal(got, records) {
			t.Fatalf("the Java client consumed %v, want %v", got, records)
		}
		if got := consume(t, reader, cClient); !slices.Equal(got, records) {
			t.Fatalf("librdkafka consumed %v, want %v", got, records)
		}
	})
}

// kindOfError returns the error of this package that err wraps.
func kindOfError(err error) error {
	for _, is := range []error{
		ErrInvalidTxnState, ErrLateBatch, ErrConcurrentTransactions, ErrInvalidProducerEpoch, ErrDuplicateSequence,
		ErrOutOfOrderSequence,
	} {
		if errors.Is(err, is) {
			return is
		}
	}
	return err
}
