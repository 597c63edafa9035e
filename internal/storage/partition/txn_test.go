package partition

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// transactional has the rules for batches and markers of transactions. A marker takes an offset only if its transaction
// is open.
var transactional = map[string][]step{
	"committed": {
		{txn: 1, seq: 0, n: 2},
		{txn: 1, seq: 2, n: 1, base: 2},
		{txn: 1, end: "commit"},
		{txn: 2, seq: 3, n: 1, base: 4},
	},
	"repeated within": {{txn: 1, seq: 0, n: 2}, {txn: 1, seq: 0, n: 2, err: ErrDuplicateSequence}},
	"another is open": {
		{txn: 1, seq: 0, n: 1}, {txn: 2, seq: 1, n: 1, err: ErrConcurrentTransactions}, {txn: 1, seq: 1, n: 1, base: 1},
	},
	"a batch without, one is open": {
		{txn: 1, seq: 0, n: 1},
		{seq: 1, n: 1, err: ErrInvalidTxnState},
		{txn: 1, end: "abort"},
		{seq: 1, n: 1, base: 2},
	},
	"two producers": {
		{id: 1, txn: 1, seq: 0, n: 1},
		{id: 2, txn: 2, seq: 0, n: 1, base: 1},
		{id: 2, txn: 2, end: "abort"},
		{id: 1, txn: 1, seq: 1, n: 1, base: 3},
		{id: 2, txn: 2, seq: 1, n: 1, err: ErrLateBatch},
	},

	// Rule T3: a batch that comes after its marker does not open the transaction again.
	"late": {
		{txn: 2, seq: 0, n: 1},
		{txn: 2, end: "abort"},
		{txn: 2, seq: 1, n: 1, err: ErrLateBatch},
		{txn: 1, seq: 1, n: 1, err: ErrLateBatch},
		{txn: 3, seq: 1, n: 1, base: 2},
	},
	"late with an epoch": {
		{txn: 1, epoch: 1, seq: 0, n: 1},
		{txn: 1, epoch: 2, end: "abort"},
		{txn: 1, epoch: 1, seq: 1, n: 1, err: ErrLateBatch},
		{txn: 1, epoch: 3, seq: 0, n: 1, err: ErrLateBatch},
	},
	"an older epoch": {
		{txn: 1, epoch: 1, seq: 0, n: 1},
		{txn: 1, epoch: 2, end: "abort"},
		{txn: 2, epoch: 1, seq: 1, n: 1, err: ErrInvalidProducerEpoch},
		{txn: 2, epoch: 2, seq: 0, n: 1, base: 2},
	},
	"a new epoch is new": {
		{txn: 1, seq: 0, n: 2},
		{txn: 1, epoch: 1, end: "commit"},
		{txn: 2, epoch: 1, seq: 2, n: 1, err: ErrOutOfOrderSequence},
		{txn: 2, epoch: 1, seq: 0, n: 2, base: 3},
	},
	"an epoch in its midst": {
		{txn: 1, seq: 0, n: 2},
		{txn: 1, epoch: 1, seq: 0, n: 1, base: 2},
		{txn: 1, end: "commit"},
		{txn: 2, epoch: 1, seq: 1, n: 1, base: 4},
	},

	// Rule T6: a marker that comes again finds its transaction ended, also when the next one is open.
	"marker again": {
		{txn: 1, seq: 0, n: 1},
		{txn: 1, end: "commit"},
		{txn: 1, end: "commit"},
		{txn: 2, seq: 1, n: 1, base: 2},
		{txn: 1, end: "commit"},
		{txn: 2, seq: 2, n: 1, base: 3},
	},

	// Rule T7: after a marker, a repeated sequence is neither appended nor acknowledged.
	"sequence used again": {
		{txn: 1, seq: 0, n: 1},
		{txn: 1, seq: 1, n: 1, base: 1},
		{txn: 1, end: "abort"},
		{txn: 2, seq: 1, n: 1, err: ErrOutOfOrderSequence},
		{txn: 2, seq: 2, n: 1, base: 3},
	},
	"first is no repeat": {
		{seq: 0, n: 1}, {txn: 1, seq: 0, n: 1, err: ErrOutOfOrderSequence}, {txn: 1, seq: 1, n: 1, base: 1},
	},

	// Rule T8: a marker without records takes no offset, and a batch that comes after it is late.
	"marker without records": {
		{txn: 1, end: "abort"}, {txn: 1, seq: 0, n: 1, err: ErrLateBatch}, {txn: 2, seq: 0, n: 1},
	},
	"unknown but for markers": {
		{txn: 1, end: "abort"},
		{txn: 2, seq: 7, n: 1, err: ErrOutOfOrderSequence},
		{txn: 2, seq: 7, n: 1, resumed: true},
		{txn: 2, seq: 8, n: 1, base: 1},
		{txn: 2, end: "commit"},
		{txn: 3, seq: 7, n: 1, resumed: true, err: ErrOutOfOrderSequence},
	},

	// Rule T9: an open transaction does not expire, and a marker counts as activity.
	"open for long": {
		{txn: 1, seq: 0, n: 1, at: 1000},
		{txn: 1, seq: 1, n: 1, at: 9000, base: 1},
		{txn: 1, end: "abort", at: 20_000},
		{txn: 1, seq: 2, n: 1, at: 20_999, err: ErrLateBatch},
		{txn: 2, seq: 2, n: 1, base: 3},
	},
	"a marker is a sign": {
		{txn: 1, end: "abort", at: 1000},
		{txn: 2, end: "abort", at: 1900},
		{txn: 1, seq: 0, n: 1, at: 2800, err: ErrLateBatch},
		{txn: 1, seq: 0, n: 1, at: 2900},
	},

	// After a recovery, the partition may be older than the coordinator.
	"a later marker": {
		{txn: 1, seq: 0, n: 1},
		{txn: 2, end: "commit"},
		{txn: 1, seq: 1, n: 1, err: ErrLateBatch},
		{txn: 3, seq: 1, n: 1, base: 2},
	},
	"an older marker": {{txn: 2, seq: 0, n: 1}, {txn: 1, end: "commit"}, {txn: 2, seq: 1, n: 1, base: 1}},
}

func TestTransactions(t *testing.T) { runSteps(t, transactional) }

// txnBatch returns a batch of n records of a transaction.
func txnBatch(t testing.TB, id int64, epoch int16, seq int32, n int) []byte {
	t.Helper()
	b := record.Builder{Transactional: true}
	b.SetProducer(id, epoch, seq)
	for i := range n {
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: fmt.Appendf(nil, "%d/%d", id, int(seq)+i)})
	}
	out, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestRetentionStopsAtAnOpenTransaction(t *testing.T) {
	p, _ := newPartition(t)
	must(t, p.SetConfig(background(), Config{SegmentBytes: 1}))
	mustAppend(t, p, plain(t, 1, 0))
	first := inTxn(t, p, 5, 7, 0)
	mustAppend(t, p, plain(t, 1, 0))

	nothing := Retention{Ms: -1, Bytes: 0}
	p.Retain(time.Now(), nothing)
	if p.LogStartOffset() != first {
		t.Errorf("the log starts at %d, and the transaction at %d", p.LogStartOffset(), first)
	}
	mark(t, p, committed(5, 7))
	p.Retain(time.Now(), nothing)
	if p.LogStartOffset() != p.HighWatermark() {
		t.Errorf("after the commit, the log starts at %d", p.LogStartOffset())
	}
}

// inTxn appends one record of a transaction.
func inTxn(t testing.TB, p *Partition, number ident.Index, id int64, seq int32) int64 {
	t.Helper()
	r := appendTo(t, p, txnBatch(t, id, 0, seq, 1), AppendOptions{Acks: -1, TxnRef: txnOf(number)})
	if r.Err != nil {
		t.Fatalf("append: %v", r.Err)
	}
	return r.BaseOffset
}

func mark(t testing.TB, p *Partition, ms ...txnmarker.Marker) {
	t.Helper()
	answers := 0
	p.Mark(ms, func(err error) {
		answers++
		if err != nil {
			t.Fatalf("mark: %v", err)
		}
	})
	if answers != 1 {
		t.Fatalf("%d answers", answers)
	}
}

func aborted(number ident.Index, id int64) txnmarker.Marker {
	return txnmarker.Marker{TxnRef: txnOf(number), ProducerID: id}
}

func committed(number ident.Index, id int64) txnmarker.Marker {
	return txnmarker.Marker{TxnRef: txnOf(number), ProducerID: id, Commit: true}
}

// TestLastStableOffset: it is the first record of the oldest open transaction, the high watermark if there is none, and
// never below the log start.
func TestLastStableOffset(t *testing.T) {
	p, _ := newPartition(t)
	check := func(what string, want int64) {
		t.Helper()
		res, err := p.ReadCommitted(p.HighWatermark(), 100)
		if got := p.LastStable(); got != want || res.LastStableOffset != want || err != nil || len(res.Data) > 0 {
			t.Fatalf("%s: %d and %+v, want %d: %v", what, got, res, want, err)
		}
	}
	check("empty", 0)
	mustAppend(t, p, plain(t, 3, 1))
	check("no transaction", 3)
	inTxn(t, p, 1, 7, 0)
	inTxn(t, p, 2, 8, 0)
	inTxn(t, p, 1, 7, 1)
	check("two are open", 3)
	mark(t, p, committed(2, 8))
	check("the second is committed", 3)
	mark(t, p, aborted(1, 7))
	check("both have ended", 8)
	inTxn(t, p, 3, 7, 2)
	mustAppend(t, p, plain(t, 2, 1))
	check("a third is open", 8)
	if err := p.SetLogStart(background(), 10); err != nil {
		t.Fatal(err)
	}
	check("its records were deleted", 10)
	mark(t, p, committed(3, 7))
	check("it has ended", 12)
}

// TestOneView: a reader never gets the high watermark of one moment and the last stable offset of another (rule T10).
// At each odd high watermark a transaction of one record is open, at each even one there is none.
func TestOneView(t *testing.T) {
	const transactions = 15_000
	p, _ := newPartition(t)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for k := range int32(transactions) {
			number := ident.Index(k + 1)
			p.Append(txnBatch(t, 7, 0, k, 1), AppendOptions{TxnRef: txnOf(number)}, func(AppendResult) {})
			p.Mark([]txnmarker.Marker{committed(number, 7)}, func(error) {})
		}
	}()
	for reads := 0; ; reads++ {
		res, err := p.ReadCommitted(p.HighWatermark(), 1) // without I/O, so that many reads meet a change
		if err != nil {
			t.Fatal(err)
		}
		if want := res.HighWatermark &^ 1; res.LastStableOffset != want {
			t.Fatalf("read %d: last stable offset %d, high watermark %d", reads, res.LastStableOffset,
				res.HighWatermark)
		}
		select {
		case <-done:
			if hw := p.HighWatermark(); hw != 2*transactions {
				t.Fatalf("high watermark %d", hw)
			}
			return
		default:
		}
	}
}

// TestMarkerKnowsTheFirstRecord: a marker is proposed before the first batch of its transaction is applied. It covers
// that batch (rule T11).
func TestMarkerKnowsTheFirstRecord(t *testing.T) {
	p, r := newPartition(t)
	mustAppend(t, p, plain(t, 5, 1))
	r.hold = true
	p.Append(txnBatch(t, 7, 0, 0, 2), AppendOptions{TxnRef: txnOf(1)}, func(AppendResult) {})
	p.Mark([]txnmarker.Marker{aborted(1, 7)}, func(error) {})
	r.release()
	res, err := p.ReadCommitted(5, 1<<20)
	if want := []segment.Aborted{{ProducerID: 7, First: 5, Marker: 7}}; err != nil || !slices.Equal(res.Aborted, want) {
		t.Fatalf("aborted: %+v, want %+v: %v", res.Aborted, want, err)
	}
}

// TestAbortedInAllThatWasRead: the list covers each batch of the result (rule T12).
func TestAbortedInAllThatWasRead(t *testing.T) {
	p, _ := newPartition(t)
	var want []segment.Aborted
	for k := range int32(10) {
		first, number := int64(2*k), ident.Index(k+1)
		inTxn(t, p, number, 7, k)
		mark(t, p, aborted(number, 7))
		want = append(want, segment.Aborted{ProducerID: 7, First: first, Marker: first + 1})
	}
	all, err := p.ReadCommitted(0, 1<<20)
	if err != nil || !slices.Equal(all.Aborted, want) {
		t.Fatalf("aborted: %+v, want %+v: %v", all.Aborted, want, err)
	}
	some, err := p.ReadCommitted(4, len(all.Data)/2)
	if err != nil || len(some.Aborted) < 3 || !slices.Equal(some.Aborted, want[2:2+len(some.Aborted)]) {
		t.Fatalf("from offset 4 on: %+v: %v", some.Aborted, err)
	}
	if res, err := p.Read(0, 1<<20); err != nil || res.Aborted != nil {
		t.Fatalf("uncommitted: %+v: %v", res.Aborted, err)
	}
}

// TestMarkersOnACrowdedDisk: a disk without room for records takes markers (rule T17).
func TestMarkersOnACrowdedDisk(t *testing.T) {
	crowded := false
	p, _ := leading(t, Opener{Crowded: func() bool { return crowded }})
	inTxn(t, p, 1, 7, 0)
	crowded = true
	if r := appendTo(t, p, txnBatch(t, 7, 0, 1, 1), AppendOptions{TxnRef: txnOf(1)}); !errors.Is(r.Err, ErrStorage) {
		t.Fatalf("a record: %v", r.Err)
	}
	mark(t, p, committed(1, 7))
	if stable := p.LastStable(); stable != 2 {
		t.Fatalf("last stable offset %d", stable)
	}
}

// TestSegmentsKeepTheirLastStableOffset: it is that of the entry which began the next segment, not that of the whole
// Apply (rule T23).
func TestSegmentsKeepTheirLastStableOffset(t *testing.T) {
	entries := []raftgroup.Entry{{Data: configEntry(1, Config{SegmentBytes: 1})}}
	for _, s := range []step{
		{id: 1, txn: 1, n: 1},
		{id: 2, txn: 2, n: 1},
		{id: 1, txn: 1, seq: 1, n: 1},
		{id: 1, txn: 1, end: "abort"},
		{id: 2, txn: 2, end: "commit"},
		{id: 1, txn: 3, seq: 2, n: 1},
	} {
		entries = append(entries, raftgroup.Entry{Data: s.entry(t, 1)})
	}
	for k := range entries {
		entries[k].Index, entries[k].Term = ident.Index(k+1), 1
	}
	for _, group := range []int{1, 2, len(entries)} {
		sm := open(t, vfs.NewCrashableMem(), "p", nil, nil)
		for part := range slices.Chunk(entries, group) {
			if _, err := sm.Apply(part); err != nil {
				t.Fatal(err)
			}
		}
		var got []int64
		for _, i := range sm.log.Segments() {
			got = append(got, i.LastStable)
		}
		if want := []int64{0, 0, 0, 1, 5, 0}; !slices.Equal(got, want) {
			t.Errorf("%d entries at once: %v, want %v", group, got, want)
		}
		must(t, sm.Close())
	}
}

// TestTxnRefs: a leader knows the TxnRef of a transaction until that ends here.
func TestTxnRefs(t *testing.T) {
	p, r := newPartition(t)
	check := func(what string, epoch int16, want ident.Index) {
		t.Helper()
		if got, ok := p.TxnRef(7, epoch); got != txnOf(want) || ok != (want != 0) {
			t.Fatalf("%s: %v %v, want %v", what, got, ok, txnOf(want))
		}
	}
	check("unknown", 0, 0)
	p.Remember(7, 0, txnOf(1))
	check("remembered", 0, 1)
	check("another epoch", 1, 0)
	inTxn(t, p, 1, 7, 0)
	check("open", 0, 1)
	if n := len(r.sm.txnRefs.of); n != 0 {
		t.Errorf("%d tickets are kept twice", n)
	}
	r.lead(2) // with the state of another leader
	check("open after an election", 0, 1)
	mark(t, p, aborted(1, 7))
	check("ended", 0, 0)
	p.Remember(7, 0, txnOf(1))
	check("remembered too late", 0, 0)
	p.Remember(7, 0, txnOf(2))
	mark(t, p, aborted(2, 7))
	if n := len(r.sm.txnRefs.of); n != 0 {
		t.Errorf("%d tickets are kept after their marker", n)
	}
	r.hold = true
	p.Append(txnBatch(t, 7, 0, 1, 1), AppendOptions{TxnRef: txnOf(3)}, func(AppendResult) {})
	check("in flight", 0, 3)
	r.release()
}

// TestTxnRefsAreForgottenFirst: a TxnRef that came after the marker of its transaction is not used when the partition
// has forgotten the producer, and with it the marker (rule T3).
func TestTxnRefsAreForgottenFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := leading(t, Opener{})
		mark(t, p, aborted(1, 7))
		p.Remember(7, 0, txnOf(1))
		time.Sleep(3 * 24 * time.Hour)
		mustAppend(t, p, build(t, 1, 5, 1, 3, 0, 0)) // removes the producer
		if got, ok := p.TxnRef(7, 0); ok {
			t.Fatalf("%v", got)
		}
	})
}

// TestOldClientsGoOn: a client before KIP-890 part 2 goes on at its sequence in a partition that knows only markers of
// it. Its later batches must not overtake the first one.
func TestOldClientsGoOn(t *testing.T) {
	p, r := newPartition(t)
	send := func(seq int32, anySequence bool) error {
		return appendTo(t, p, txnBatch(t, 7, 0, seq, 1),
			AppendOptions{Acks: -1, MinISR: 2, TxnRef: txnOf(2), AnySequence: anySequence}).Err
	}
	mark(t, p, aborted(1, 7))
	if err := send(41, false); !errors.Is(err, ErrOutOfOrderSequence) {
		t.Fatalf("a new client at sequence 41: %v", err)
	}
	r.alive = 1
	if err := send(41, true); !errors.Is(err, ErrNotEnoughReplicas) {
		t.Fatal(err)
	}
	r.alive = 3
	if err := send(42, true); !errors.Is(err, ErrOutOfOrderSequence) {
		t.Fatalf("the second batch overtook the first: %v", err)
	}
	must(t, errors.Join(send(41, true), send(42, true)))
}

// TestOpenTransactions: Open lists those of a certain age, the oldest first.
func TestOpenTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := leading(t, Opener{})
		mustAppend(t, p, plain(t, 4, 1))
		inTxn(t, p, 2, 9, 0)
		time.Sleep(20 * time.Second)
		inTxn(t, p, 5, 3, 0)
		time.Sleep(10 * time.Second)
		inTxn(t, p, 2, 9, 1) // activity makes it no younger
		old := OpenTxn{TxnRef: txnOf(2), ProducerID: 9, FirstOffset: 4, Age: 30 * time.Second}
		young := OpenTxn{TxnRef: txnOf(5), ProducerID: 3, FirstOffset: 5, Age: 10 * time.Second}
		if got := p.Open(0); !slices.Equal(got, []OpenTxn{old, young}) {
			t.Errorf("%+v", got)
		}
		if got := p.Open(30 * time.Second); !slices.Equal(got, []OpenTxn{old}) {
			t.Errorf("after 30 s: %+v", got)
		}
		if got, ok := p.Oldest(); got != old || !ok {
			t.Errorf("oldest: %+v (%v)", got, ok)
		}
		if st := p.Stats(); st.OpenTxns != 2 || st.LastStable != 4 || st.HighWatermark != 7 {
			t.Errorf("%+v", st)
		}
		mark(t, p, aborted(2, 9), committed(5, 3))
		if got := p.Open(0); len(got) > 0 {
			t.Errorf("all have ended: %+v", got)
		}
		if got, ok := p.Oldest(); ok {
			t.Errorf("oldest of none: %+v", got)
		}
	})
}

// TestTxnRefAndBatchAgree: a batch has a TxnRef if, and only if, it is transactional by its header.
func TestTxnRefAndBatchAgree(t *testing.T) {
	p, _ := newPartition(t)
	for name, r := range map[string]AppendResult{
		"no ticket":      appendTo(t, p, txnBatch(t, 7, 0, 0, 1), AppendOptions{}),
		"no transaction": appendTo(t, p, build(t, 1, 5, 1, 7, 0, 0), AppendOptions{TxnRef: txnOf(1)}),
	} {
		if !errors.Is(r.Err, ErrInvalidTxnState) {
			t.Errorf("%s: %v", name, r.Err)
		}
	}
}
