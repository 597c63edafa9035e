package partition

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"chronik/internal/raft/raftgroup"
)

func changeRollbackCopy(t *testing.T, p *Partition, edit func(*RollbackCopy)) error {
	t.Helper()
	_, term := p.Leader()
	return p.Back().Change(background(), term, func(w *RollbackCopy) error {
		edit(w)
		return nil
	})
}

func copiedTo(t *testing.T, p *Partition, offset, source int64) {
	t.Helper()
	must(t, changeRollbackCopy(t, p, func(w *RollbackCopy) { w.Anchor = Anchor{Offset: offset, Source: source} }))
}

func TestClosedPartitionRefusesBatches(t *testing.T) {
	p, _ := newPartition(t)
	mustAppend(t, p, batchOf(t, "a=1"))
	must(t, changeRollbackCopy(t, p, func(w *RollbackCopy) { w.Closed = true }))
	wantErr(t, "a batch", appendTo(t, p, batchOf(t, "b=1"), AppendOptions{}).Err, ErrBusy)
	must(t, changeRollbackCopy(t, p, func(w *RollbackCopy) { *w = RollbackCopy{} }))
	if got := mustAppend(t, p, batchOf(t, "b=1")); got != 1 {
		t.Fatalf("after the rollback, a batch has the offset %d", got)
	}
}

// Rule M33.
func TestChangeOfTheRollbackCopySeesTheOneBefore(t *testing.T) {
	p, r := newPartition(t)
	mustAppend(t, p, batchOf(t, "a=1", "b=1"))
	first := true
	must(t, changeRollbackCopy(t, p, func(w *RollbackCopy) {
		if first {
			first = false
			must(t, changeRollbackCopy(t, p, func(w *RollbackCopy) { w.Closed = true }))
		}
		w.Offset = 1
	}))
	if got := p.Back().State(); !got.Closed || got.Offset != 1 {
		t.Fatalf("the rollback is %+v", got)
	}
	for _, offset := range []int64{0, 3} {
		wantErr(t, "an impossible anchor", changeRollbackCopy(t, p, func(w *RollbackCopy) { w.Offset = offset }),
			ErrOffsetOutOfRange)
	}
	_, term := p.Leader()
	r.lead(9)
	wantErr(t, "an earlier term", p.Back().Change(background(), term, func(*RollbackCopy) error { return nil }),
		ErrNotLeader)
}

// Rule M31.
func TestRollbackCopyHoldsRetentionAndCompaction(t *testing.T) {
	p, _ := newPartition(t)
	for _, r := range []string{"a=1", "a=2", "a=3", "a=4"} {
		mustAppend(t, p, batchOf(t, r))
		must(t, p.Seal(background()))
	}
	copiedTo(t, p, 2, 2)
	compact(t, p, CompactOptions{})
	wantRecords(t, p, map[int64]string{1: "a=2", 2: "a=3", 3: "a=4"})
	p.Retain(time.Now().Add(time.Hour), Retention{Ms: 1, Bytes: -1})
	ended, cancel := context.WithCancel(background())
	cancel()
	wantErr(t, "DeleteRecords", p.SetLogStart(ended, 3), ErrTimeout)
	wantRecords(t, p, map[int64]string{2: "a=3", 3: "a=4"})
}

func TestPassThatHasBegunBeforeTheRollbackCopyHasNoEffect(t *testing.T) {
	p, _ := newPartition(t)
	mustAppend(t, p, batchOf(t, "a=1", "a=2"))
	must(t, p.Seal(background()))
	_, err := p.Compact(background(), CompactOptions{KeyBytes: 1 << 20, Wait: func(context.Context, int) error {
		copiedTo(t, p, 0, 0)
		return nil
	}})
	wantErr(t, "the pass", err, ErrSegmentsChanged)
	wantRecords(t, p, map[int64]string{0: "a=1", 1: "a=2"})
}

func TestAnchorsStayFewAndCloseNearTheEnd(t *testing.T) {
	var plain, gaps []Anchor
	const n = 20_000
	for i := range int64(n) {
		plain = withAnchor(plain, Anchor{10 * i, 10 * i, 0})
		late := min(i/100, 1)
		gaps = withAnchor(gaps, Anchor{10 * i, 9*i + late, late})
	}
	if len(plain) != 2 || len(gaps) != maxAnchors || gaps[0] != (Anchor{}) ||
		!slices.Contains(gaps, Anchor{1000, 901, 1}) {
		t.Fatalf("%d anchors without gaps, and with them %d: %v", len(plain), len(gaps), gaps[:5])
	}
	for k, a := range gaps[1:] {
		if before := gaps[k].Offset; a.Offset-before > max(10, (10*n-before)/20) {
			t.Fatalf("the anchors %d and %d are neighbours", before, a.Offset)
		}
	}
}

func TestRollbackCopyIsInTheCheckpoint(t *testing.T) {
	p, _ := newPartition(t)
	mustAppend(t, p, batchOf(t, "a=1", "b=1", "c=1"))
	copiedTo(t, p, 1, 1)
	must(t, changeRollbackCopy(t, p, func(w *RollbackCopy) {
		w.Closed, w.Revision, w.Progress = true, 5, Progress{Anchor{3, 6, 4}, 7, 8, 9}
	}))
	blob, _ := takeCheckpoint(t, p.sm)
	st, err := decodeState(blob)
	must(t, err)
	if blob[0] != 7 || !reflect.DeepEqual(st.back, p.sm.back) || len(st.back.anchors) != 2 {
		t.Fatalf("version %d has %+v, want %+v", blob[0], st.back, p.sm.back)
	}
	for cut := 1; cut < 120; cut++ {
		if _, err := decodeState(blob[:len(blob)-cut]); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("without its last %d bytes: %v", cut, err)
		}
	}
	if st.forClone(9, 0).back.Version != 0 {
		t.Fatal("a clone has the rollback of its source")
	}
	_, err = p.sm.Apply([]raftgroup.Entry{{Index: 99, Term: 9, Data: encodeEntry(KindRollbackCopy, 0, []byte{1})}})
	wantErr(t, "a short entry", err, ErrCorrupt)
}
