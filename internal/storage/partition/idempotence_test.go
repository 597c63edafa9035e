package partition

import (
	"errors"
	"math"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/txnmarker"
)

// step is one idempotent batch or one marker, and its expected result.
type step struct {
	id    int64
	epoch int16
	seq   int32
	n     int
	at    int64 // leader time; 0: as before
	// resumed: the entry lets the producer begin anywhere.
	resumed bool
	// txn is the number of the transaction; 0: none.
	txn ident.Index
	// end: the step is the marker that commits or aborts txn, and not a batch.
	end  string
	err  error
	base int64 // the offset; the original's for a duplicate; ignored on other errors
}

// idempotence has the rules of KIP-98 as Kafka's brokers apply them, and
// correctness rule 3.
var idempotence = map[string][]step{
	"in order": {{seq: 0, n: 3}, {seq: 3, n: 2, base: 3}, {seq: 5, n: 1, base: 5}},
	"repeat of the last": {
		{seq: 0, n: 3}, {seq: 0, n: 3, err: ErrDuplicateSequence}, {seq: 3, n: 1, base: 3},
	},
	"gap": {
		{seq: 0, n: 3}, {seq: 4, n: 1, err: ErrOutOfOrderSequence}, {seq: 3, n: 1, base: 3},
	},
	"overlap is no duplicate": {
		{seq: 0, n: 3}, {seq: 1, n: 2, err: ErrOutOfOrderSequence}, {seq: 0, n: 2, err: ErrOutOfOrderSequence},
	},
	"unknown producer in mid-stream": {{seq: 7, n: 1, err: ErrOutOfOrderSequence}, {seq: 0, n: 1}},
	"two producers": {
		{id: 1, seq: 0, n: 1},
		{id: 2, seq: 0, n: 1, base: 1},
		{id: 1, seq: 1, n: 1, base: 2},
		{id: 2, seq: 0, n: 1, err: ErrDuplicateSequence, base: 1},
	},
	"any of the last five": {
		{seq: 0, n: 1},
		{seq: 1, n: 2, base: 1},
		{seq: 3, n: 1, base: 3},
		{seq: 4, n: 1, base: 4},
		{seq: 5, n: 1, base: 5},
		{seq: 0, n: 1, err: ErrDuplicateSequence, base: 0},
		{seq: 1, n: 2, err: ErrDuplicateSequence, base: 1},
		{seq: 5, n: 1, err: ErrDuplicateSequence, base: 5},
		{seq: 6, n: 1, base: 6},
		{seq: 0, n: 1, err: ErrOutOfOrderSequence}, // the sixth last is forgotten
		{seq: 1, n: 2, err: ErrDuplicateSequence, base: 1},
	},
	"older epoch": {
		{epoch: 4, seq: 0, n: 1},
		{epoch: 3, seq: 0, n: 1, err: ErrInvalidProducerEpoch},
		{epoch: 3, seq: 1, n: 1, err: ErrInvalidProducerEpoch},
		{epoch: 4, seq: 1, n: 1, base: 1},
	},
	"new epoch begins at 0": {
		{epoch: 4, seq: 0, n: 1},
		{epoch: 5, seq: 1, n: 1, err: ErrOutOfOrderSequence},
		{epoch: 4, seq: 1, n: 1, base: 1},
		{epoch: 5, seq: 0, n: 1, base: 2},
		{epoch: 4, seq: 2, n: 1, err: ErrInvalidProducerEpoch},
	},
	"new epoch is no repeat": {
		{epoch: 4, seq: 0, n: 1},
		{epoch: 5, seq: 0, n: 1, base: 1},
		{epoch: 5, seq: 0, n: 1, err: ErrDuplicateSequence, base: 1},
	},
	"forgotten after max age": {
		{seq: 0, n: 1, at: 1000},
		{seq: 1, n: 1, at: 1999, base: 1},
		{seq: 2, n: 1, at: 2999, err: ErrOutOfOrderSequence},
		{seq: 0, n: 1, base: 2},
	},
	"kept up to max age": {
		{seq: 0, n: 1, at: 1000},
		{seq: 1, n: 1, at: 1999, base: 1},
		{seq: 0, n: 1, at: 2998, err: ErrDuplicateSequence},
	},
	"time never goes back": {
		{seq: 0, n: 1, at: 5000}, {seq: 1, n: 1, at: 10, base: 1}, {seq: 2, n: 1, at: 5999, base: 2},
	},
	"resumed": {
		{seq: 7, n: 2, resumed: true},
		{seq: 7, n: 2, resumed: true, err: ErrDuplicateSequence},
		{seq: 9, n: 1, base: 2},
		{seq: 0, n: 1, err: ErrOutOfOrderSequence},
	},
	"resumed, but known": {
		{seq: 0, n: 1},
		{seq: 2, n: 1, resumed: true, err: ErrOutOfOrderSequence},
		{seq: 1, n: 1, resumed: true, base: 1},
	},
	"resumed after max age": {
		{epoch: 3, seq: 0, n: 1, at: 1000},
		{epoch: 3, seq: 1, n: 1, at: 2000, resumed: true, base: 1},
		{epoch: 3, seq: 2, n: 1, base: 2},
	},
	"resumed at no sequence": {{seq: -1, n: 1, resumed: true, err: ErrOutOfOrderSequence}},
	"no sequence":            {{seq: -1, n: 1, err: ErrOutOfOrderSequence}},
	"an epoch forgotten":     {{epoch: 9, seq: 0, n: 1, at: 1000}, {epoch: 2, seq: 0, n: 1, at: 2000, base: 1}},
}

// TestIdempotence tests correctness rule 3.
func TestIdempotence(t *testing.T) { runSteps(t, idempotence) }

// entry returns the entry of a step at a leader time.
func (s step) entry(t fataler, at int64) []byte {
	t.Helper()
	of := txnOf(s.txn)
	if s.end != "" {
		return markerEntry(at, txnmarker.Marker{
			TxnRef: of, ProducerID: s.id, Epoch: s.epoch,
			Commit: s.end == "commit",
		})
	}
	b := record.Builder{Transactional: s.txn != 0}
	b.SetProducer(s.id, s.epoch, s.seq)
	for range s.n {
		b.Append(record.Record{Timestamp: 1, Value: []byte("value")})
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatalf("build: %v", err)
	}
	return encodeBatch(at, entryBatch{bytes: batch, resumed: s.resumed, of: of})
}

// runSteps runs each case entry by entry, all in one Apply, and with a
// reopen and an install from a checkpoint between any two entries.
func runSteps(t *testing.T, cases map[string][]step) {
	cfg := configEntry(0, Config{ProducerMaxAgeMs: 1000})
	for name, steps := range cases {
		entries := []raftgroup.Entry{{Index: 1, Term: 1, Data: cfg}}
		at := int64(0)
		for k, s := range steps {
			if s.at != 0 {
				at = s.at
			}
			entries = append(entries, raftgroup.Entry{Index: entries[k].Index + 1, Term: 1, Data: s.entry(t, at)})
		}
		check := func(t *testing.T, results []raftgroup.Result) {
			t.Helper()
			for k, s := range steps {
				o := results[k+1].(*outcome)
				if !errors.Is(o.err, s.err) || (s.err == nil) != (o.err == nil) {
					t.Errorf("step %d %+v: %v", k, s, o.err)
				}
				if s.end == "" && (s.err == nil || errors.Is(s.err, ErrDuplicateSequence)) && o.baseOffset != s.base {
					t.Errorf("step %d %+v: offset %d", k, s, o.baseOffset)
				}
			}
		}
		t.Run(name, func(t *testing.T) {
			sm := open(t, vfs.NewCrashableMem(), "p", nil, nil)
			results, err := sm.Apply(entries)
			if err != nil {
				t.Fatal(err)
			}
			check(t, results)
		})
		for _, mode := range []string{"one by one", "reopened", "installed"} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				fs := vfs.NewCrashableMem()
				sm := open(t, fs, "p", nil, nil)
				var results []raftgroup.Result
				for k := range entries {
					r, err := sm.Apply(entries[k : k+1])
					if err != nil {
						t.Fatal(err)
					}
					results = append(results, r...)
					if mode == "one by one" {
						continue
					}
					blob, files := takeCheckpoint(t, sm)
					if mode == "reopened" {
						if err := sm.Close(); err != nil {
							t.Fatal(err)
						}
						fs = fs.CrashClone(vfs.CrashCloneCfg{})
						sm = open(t, fs, "p", blob, files)
						continue
					}
					fresh := open(t, fs, "fresh", nil, nil)
					if err := fresh.Install("p", blob); err != nil {
						t.Fatal(err)
					}
					sm = fresh
				}
				check(t, results)
			})
		}
	}
}

// TestSequenceWraps: 0 follows 2^31-1, in the middle of a batch too.
func TestSequenceWraps(t *testing.T) {
	sm := open(t, vfs.NewCrashableMem(), "p", nil, nil)
	sm.producers.table.Set(1, (*producer)(nil).with(0,
		batchRef{baseSeq: math.MaxInt32 - 3, lastSeq: math.MaxInt32 - 2}))
	sm.maxTime = 0
	apply := func(seq int32, n int) *outcome {
		t.Helper()
		r, err := sm.Apply([]raftgroup.Entry{
			{Index: 1, Term: 1, Data: encodeEntry(KindBatch, 0, build(t, n, 1, 1, 1, 0, seq))},
		})
		if err != nil {
			t.Fatal(err)
		}
		return r[0].(*outcome)
	}
	if o := apply(math.MaxInt32-1, 4); o.err != nil { // up to 2^31-1, then 0 and 1
		t.Fatal(o.err)
	}
	if o := apply(math.MaxInt32-1, 4); !errors.Is(o.err, ErrDuplicateSequence) || o.baseOffset != 0 {
		t.Fatal(o.err)
	}
	if o := apply(3, 1); !errors.Is(o.err, ErrOutOfOrderSequence) {
		t.Fatal(o.err)
	}
	if o := apply(2, 1); o.err != nil || o.baseOffset != 4 {
		t.Fatal(o.err)
	}
	if nextSequence(math.MaxInt32) != 0 {
		t.Fatal("no wrap between batches")
	}
}

// TestForgottenStaysForgotten: a higher max age does not bring back an expired
// producer, even if it is still in the table.
func TestForgottenStaysForgotten(t *testing.T) {
	sm := open(t, vfs.NewCrashableMem(), "p", nil, nil)
	apply := func(data []byte) *outcome {
		t.Helper()
		r, err := sm.Apply([]raftgroup.Entry{{Index: 1, Term: 1, Data: data}})
		if err != nil {
			t.Fatal(err)
		}
		return r[0].(*outcome)
	}
	apply(configEntry(0, Config{ProducerMaxAgeMs: 1000}))
	apply(encodeEntry(KindBatch, 100, build(t, 1, 1, 1, 1, 0, 0)))
	sm.producers.purged = math.MaxInt64 // nothing is removed on the way
	apply(configEntry(1200, Config{ProducerMaxAgeMs: 100_000}))
	if o := apply(encodeEntry(KindBatch, 1200, build(t, 1, 1, 1, 1, 0, 1))); !errors.Is(o.err, ErrOutOfOrderSequence) {
		t.Fatalf("a forgotten producer went on: %v", o.err)
	}
}

// TestExpiredAreRemoved: the table does not grow with producers that come and go.
func TestExpiredAreRemoved(t *testing.T) {
	sm := open(t, vfs.NewCrashableMem(), "p", nil, nil)
	entries := []raftgroup.Entry{{Index: 1, Term: 1, Data: configEntry(0, Config{ProducerMaxAgeMs: 1000})}}
	for k := range int64(500) {
		entries = append(entries,
			raftgroup.Entry{Index: 1, Term: 1, Data: encodeEntry(KindBatch, k*100, build(t, 1, 1, 1, k, 0, 0))})
	}
	for k := range entries {
		if _, err := sm.Apply(entries[k : k+1]); err != nil {
			t.Fatal(err)
		}
	}
	if n := sm.view.Load().producers; n > 15 {
		t.Fatalf("%d producers", n)
	}
}
