package partition

import (
	"bytes"
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/txnmarker"
)

// shortener makes all new producers short-lived, or refuses them.
type shortener struct {
	asked int
	err   error
}

func (s *shortener) AdmitProducer(NewProducer) (bool, error) {
	s.asked++
	return true, s.err
}

func TestAdmitterSeesOnlyNewProducers(t *testing.T) {
	p, r := newPartition(t)
	a := &shortener{err: ErrBusy}
	opt := AppendOptions{Admitter: a}
	res := appendTo(t, p, build(t, 1, 1, 1, 7, 0, 0), opt)
	if !errors.Is(res.Err, ErrBusy) || r.index != 0 || ProducersOf(p).Waiting() != 0 {
		t.Fatalf("a refusal: %v, %d entries, %d notes", res.Err, r.index, ProducersOf(p).Waiting())
	}
	*a, r.hold = shortener{}, true
	for seq := range int32(3) {
		p.Append(build(t, 1, 1, 1, 7, 0, seq), opt, func(AppendResult) {})
	}
	r.release()
	testkit.NoErr(t, appendTo(t, p, build(t, 1, 1, 1, 7, 0, 3), opt).Err)
	testkit.NoErr(t, appendTo(t, p, plain(t, 1, 1), opt).Err)
	if a.asked != 1 {
		t.Errorf("asked %d times", a.asked)
	}
}

func TestAdmitterIsAskedOnceWhereSequencesWrap(t *testing.T) {
	p, r := leading(t, Opener{Older: func() int64 { return 1000 }})
	a := &shortener{}
	r.hold = true
	for _, seq := range []int32{math.MaxInt32, 0, 1} {
		p.Append(build(t, 1, 1, 1, 7, 0, seq), AppendOptions{Admitter: a}, func(AppendResult) {})
	}
	r.release()

	if a.asked != 1 || p.HighWatermark() != 3 {
		t.Errorf("asked %d times for %d records", a.asked, p.HighWatermark())
	}
}

func TestShortLivedProducersExpireAfterACheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, r := newPartition(t)
		short := AppendOptions{Admitter: &shortener{}}
		mustAppend(t, p, build(t, 1, 1, 1, 1, 0, 0))
		testkit.NoErr(t, appendTo(t, p, build(t, 1, 1, 1, 2, 0, 0), short).Err)
		mustAppend(t, p, build(t, 1, 1, 1, 2, 0, 1))
		blob, files := takeCheckpoint(t, r.sm)
		testkit.NoErr(t, r.sm.Close())
		r.sm = open(t, r.sm.fs, "p", blob, files)
		r.lead(2)
		p = New(r, r.sm)
		isDuplicate := func(id int64) bool {
			testkit.NoErr(t, ProducersOf(p).Forget(t.Context(), 0))
			return errors.Is(appendTo(t, p, build(t, 1, 1, 1, id, 0, 0), short).Err, ErrDuplicateSequence)
		}
		time.Sleep(ShortExpiration - time.Minute)
		if !isDuplicate(2) {
			t.Error("a young producer is forgotten")
		}
		time.Sleep(time.Minute)
		if !isDuplicate(1) || ProducersOf(p).Len() != 1 {
			t.Errorf("left: %+v", p.Producers())
		}
		if after, _ := takeCheckpoint(t, r.sm); blob[0] != blobShortLived || after[0] != blobPlain {
			t.Errorf("versions %d and %d", blob[0], after[0])
		}
		mustAppend(t, p, build(t, 1, 1, 1, 2, 0, 2))
	})
}

func TestShortLivedBesideARollback(t *testing.T) {
	st := newState()
	st.producers.Set(1, &producer{n: 1, shortLived: true})
	st.back.Version, st.back.anchors = 3, []Anchor{{}}
	var b bytes.Buffer
	testkit.Must(st.writeTo(&b))
	if got := testkit.Must(decodeState(b.Bytes())); got.back.Version != 3 || !got.hasShortLived() {
		t.Errorf("%+v", got)
	}
}

func TestForgetSparesTransactionsAndYoungProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, r := newPartition(t)
		table := ProducersOf(p)
		var b record.Builder
		b.SetProducer(9000, 0, 0)
		b.Transactional = true
		b.Append(record.Record{})
		inTxn := AppendOptions{Admitter: &shortener{}, TxnRef: txnOf(1)}
		testkit.NoErr(t, appendTo(t, p, testkit.Must(b.Build()), inTxn).Err)
		for id := range int64(2 * forgetStep) {
			mustAppend(t, p, build(t, 1, 1, 1, id, 0, 0))
		}
		time.Sleep(time.Hour)
		mustAppend(t, p, build(t, 1, 1, 1, 5, 0, 1))
		time.Sleep(time.Minute)
		before := r.index
		testkit.NoErr(t, table.Forget(t.Context(), time.Second))
		if table.Len() != 2 || len(p.Producers()) != 2 || r.index-before != 3 {
			t.Fatalf("%d producers after %d entries", table.Len(), r.index-before)
		}
		p.Mark([]txnmarker.Marker{{TxnRef: txnOf(1), ProducerID: 9000}}, func(err error) { testkit.NoErr(t, err) })
		time.Sleep(ShortExpiration)
		if expired, _ := table.Survey(); expired != 1 {
			t.Errorf("%d have expired after the marker", expired)
		}
	})
}

func TestBatchBehindTheRemovalOfItsProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, r := newPartition(t)
		mustAppend(t, p, build(t, 1, 1, 1, 1, 0, 0))
		time.Sleep(time.Hour)
		r.hold = true
		go func() { _ = ProducersOf(p).Forget(t.Context(), time.Minute) }()
		synctest.Wait()
		p.Append(build(t, 1, 1, 1, 1, 0, 1), AppendOptions{}, func(AppendResult) {})
		r.release()
		if p.HighWatermark() != 2 {
			t.Error("the batch was refused")
		}
	})
}

func TestProducersAreCountedAndLeaveInSteps(t *testing.T) {
	var count atomic.Int64
	sm := testkit.Must(Opener{Producers: &count}.Open(vfs.NewCrashableMem(), "p", nil, nil))
	apply := func(want int64, all ...[]byte) {
		t.Helper()
		var entries []raftgroup.Entry
		for _, data := range all {
			entries = append(entries, raftgroup.Entry{Index: 1, Term: 1, Data: data})
		}
		if _, err := sm.Apply(entries); count.Load() != want {
			t.Fatalf("%d producers, want %d: %v", count.Load(), want, err)
		}
	}
	for id := range int64(3 * forgetStep) {
		apply(id+1, encodeEntry(KindBatch, 1, build(t, 1, 1, 1, id, 0, 0)))
	}
	everyone := encodeEntry(KindForgotten, 2, appendFixed(nil, forgetting{Last: math.MaxInt64, Before: 2}))
	apply(3*forgetStep, everyone, everyone[:20]) // the corrupt entry undoes the first
	apply(2*forgetStep, configEntry(100, Config{ProducerMaxAgeMs: 10}))
	apply(forgetStep, startEntry(100, 0))
	testkit.NoErr(t, sm.Close())
	if count.Load() != 0 {
		t.Errorf("a closed replica counts %d", count.Load())
	}
}
