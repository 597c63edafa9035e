package partition

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

// rebuilding is a leader whose follower gets all entries, and no file.
type rebuilding struct {
	*fakeReplica
	t        *testing.T
	follower *StateMachine
	rebuilt  int
}

func newRebuilding(t *testing.T) (*Partition, *rebuilding) {
	p, leader := newPartition(t)
	r := &rebuilding{fakeReplica: leader, t: t, follower: open(t, vfs.NewCrashableMem(), "/follower/g1", nil, nil)}
	t.Cleanup(func() { must(t, r.follower.Close()) })
	p.replica = r
	return p, r
}

func (r *rebuilding) Propose(data []byte, opt raftgroup.ProposeOptions, w raftgroup.Waiter) {
	r.fakeReplica.Propose(data, opt, w)
	entry := []raftgroup.Entry{{Index: r.index, Term: r.term, Data: data}}
	_, err := r.follower.Apply(entry)

	if lacks := (*raftgroup.MissingFile)(nil); errors.As(err, &lacks) {
		r.refusesOtherHash(entry[0])
		must(r.t, lacks.Rebuild(r.t.Context(), 1<<20, nil))
		fileOf := func(sm *StateMachine) []byte {
			return testkit.Must(vfs.ReadFile(sm.fs, path.Join(sm.preparedDir(), lacks.File.Name), 1<<30))
		}
		if !bytes.Equal(fileOf(r.follower), fileOf(r.sm)) {
			r.t.Fatalf("%s differs from the file of the leader", lacks.File.Name)
		}
		r.rebuilt++
		_, err = r.follower.Apply(entry)
	}
	must(r.t, err)
}

// refusesOtherHash checks that an output with other bytes is never applied. An entry ends with a hash.
func (r *rebuilding) refusesOtherHash(e raftgroup.Entry) {
	e.Data = bytes.Clone(e.Data)
	e.Data[len(e.Data)-1]++

	var lacks *raftgroup.MissingFile
	wantWait := func() {
		if _, err := r.follower.Apply([]raftgroup.Entry{e}); !errors.As(err, &lacks) {
			r.t.Fatalf("apply does not wait: %v", err)
		}
	}
	wantWait()
	if err := lacks.Rebuild(r.t.Context(), 1<<20, nil); !errors.Is(err, ErrNotRebuilt) {
		r.t.Fatalf("a rebuild with another hash: %v", err)
	}
	wantWait()
}

// A follower writes each output again, with tombstones, transactions, deleted records and several outputs in a pass.
func TestRebuildGivesTheBytesOfTheLeader(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { rebuildRandomPasses(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func rebuildRandomPasses(t *testing.T, random *rand.Rand) {
	p, r := newRebuilding(t)
	must(t, p.SetConfig(t.Context(), Config{SegmentBytes: 300}))
	one := func() string { return fmt.Sprint("k", random.IntN(12), []string{"", "=a", "=b"}[random.IntN(3)]) }

	for step := range int64(100) {
		switch random.IntN(10) {
		case 0:
			must(t, p.Seal(t.Context()))
			fallthrough
		case 1:
			compact(t, p, CompactOptions{DeleteRetention: time.Hour})
		case 2:
			time.Sleep(40 * time.Minute)
		case 3:
			txn := txnOf(ident.Index(step + 1))
			opt := AppendOptions{Acks: -1, TxnRef: txn, AnySequence: true}
			must(t, appendTo(t, p, txnBatchOf(t, step, one(), one()), opt).Err)
			marker := txnmarker.Marker{ProducerID: step, TxnRef: txn, Commit: random.IntN(2) == 0}
			must(t, p.command(t.Context(), KindMarkers, markerEntry(0, marker)[entryHeader:]))
		case 4:
			start := min(p.LogStartOffset()+1, p.HighWatermark())
			must(t, p.command(t.Context(), KindLogStart, startEntry(0, start)[entryHeader:]))
		default:
			mustAppend(t, p, batchOf(t, one(), one(), one()))
		}
	}
	if r.rebuilt == 0 {
		t.Error("no pass had an output")
	}
}

// The survey of the leader has ended in the middle of a segment.
func TestRebuildAfterAFullTableOfKeys(t *testing.T) {
	p, r := newRebuilding(t)
	for batch := range 60 {
		var all []string
		for k := range 200 {
			all = append(all, fmt.Sprintf("%d=v", (batch*190+k)%9000))
		}
		mustAppend(t, p, batchOf(t, all...))
	}
	must(t, p.Seal(t.Context()))

	if res := compact(t, p, CompactOptions{KeyBytes: 1}); res.To == p.HighWatermark() || r.rebuilt != 1 {
		t.Errorf("%d files were rebuilt after the pass %+v", r.rebuilt, res)
	}
}

func TestHistoryContinues(t *testing.T) {
	committed := History{Epochs: []EpochStart{{2, 5}, {4, 10}}, Next: 20}
	for name, c := range map[string]struct {
		other      History
		same, sure bool
	}{
		"a prefix":             {History{[]EpochStart{{2, 0}}, 10}, true, true},
		"a truncated record":   {History{[]EpochStart{{2, 0}}, 11}, false, true},
		"beyond the end":       {other: History{committed.Epochs, 21}},
		"before the log start": {other: History{[]EpochStart{{2, 0}}, 5}},
		"a mirror":             {other: History{Next: 10}},
	} {
		if same, sure := committed.Continues(c.other); same != c.same || sure != c.sure {
			t.Errorf("%s: same %v, sure %v", name, same, sure)
		}
	}
}
