package txn

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

// drawEntry draws an entry that mostly fits the state: a request from the present or an earlier producer of an id.
func drawEntry(t *rapid.T, st *state) []byte {
	now := rapid.Int64Range(0, 1000).Draw(t, "now")
	r := request{id: rapid.SampledFrom([]string{"a", "b", "ba"}).Draw(t, "id")}
	p, number := Producer{100, 0}, txnmarker.Number{Term: 1, Index: 1}
	if known := st.txn(r.id); known != nil {
		p = rapid.SampledFrom([]Producer{
			known.Producer, known.Producer, known.Producer, known.answered.producer,
			p,
		}).Draw(t, "producer")
		if !known.Number.IsZero() {
			number = known.Number
		}
	}
	if rapid.Bool().Draw(t, "settled") {
		r.settled = number
	}
	spare := rapid.Int64Range(100, 1<<40).Draw(t, "spare")
	switch kind := rapid.IntRange(0, 11).Draw(t, "kind"); kind {
	case 0:
		return encodeInit(now, &initEntry{request: r, previous: p, timeoutMs: 5, spare: spare})
	case 1:
		return encodeInit(now, &initEntry{request: r, previous: noProducer, timeoutMs: 7, spare: spare})
	case 2, 3, 4:
		gs := rapid.SliceOfNDistinct(rapid.Uint64Range(1, 9), 1, 3, rapid.ID).Draw(t, "participants")
		slices.Sort(gs)
		e := &enlistEntry{request: r, producer: p, early: rapid.Bool().Draw(t, "early")}
		for _, g := range gs {
			e.participants = append(e.participants, ident.RaftGroupID(g))
		}
		return encodeEnlist(now, e)
	case 5, 6, 7:
		return encodeEnd(now, &endEntry{
			request: r, producer: p, commit: kind > 5, bump: rapid.Bool().Draw(t, "bump"),
			spare: spare,
		})
	case 8:
		return encodeExpire(now, &expireEntry{id: r.id, number: number})
	case 9:
		return encodeSettled(now, []txnmarker.Number{number, {Term: 9, Index: 9}})
	case 10:
		return encodeForget(now,
			&forgetEntry{beforeMs: rapid.Int64Range(0, 1000).Draw(t, "before"), ids: []string{r.id, "c"}})
	default:
		if rapid.Bool().Draw(t, "cluster") {
			return encodeCluster(now, rapid.SampledFrom([]string{"x", "y"}).Draw(t, "name"))
		}
		// a newer one halts the replica
		head := []byte{shard.EntryVersion, rapid.ByteRange(0, byte(lastKind)).Draw(t, "noise's kind")}
		return append(head, rapid.SliceOfN(rapid.Byte(), 0, 20).Draw(t, "noise")...)
	}
}

// A history of entries gives the same bytes in batches of any size, also from a snapshot on.
func TestApplyIsDeterministic(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		a, b := &StateMachine{st: newState()}, &StateMachine{st: newState()}
		var entries []raftgroup.Entry
		for i := range rapid.IntRange(1, 60).Draw(rt, "entries") {
			entries = append(entries, raftgroup.Entry{Term: 1, Index: ident.Index(i) + 1, Data: drawEntry(rt, a.st)})
			if _, err := a.Apply(entries[i:]); err != nil {
				rt.Fatal(err)
			}
			checkState(rt, a.st)
		}
		for rest := entries; len(rest) > 0; {
			n := rapid.IntRange(1, len(rest)).Draw(rt, "batch")
			if _, err := b.Apply(rest[:n]); err != nil {
				rt.Fatal(err)
			}
			rest = rest[n:]
			if rapid.Bool().Draw(rt, "restart") {
				blob := stateBytes(t, b.view())
				b = &StateMachine{st: newState()}
				if err := b.Install("txn-2", blob); err != nil {
					rt.Fatal(err)
				}
			}
		}
		if x, y := stateBytes(t, a.st), stateBytes(t, b.st); !bytes.Equal(x, y) {
			rt.Fatalf("one by one:\n%q\nin batches, through snapshots:\n%q", x, y)
		}
	})
}

// checkState checks that the second tree has exactly the ids that are not idle, and that each id is consistent.
func checkState(t interface{ Fatalf(string, ...any) }, st *state) {
	busy := 0
	for x := range st.all() {
		if x.Phase != PhaseIdle {
			busy++
			if st.numbered(x.Number) != x {
				t.Fatalf("%+v is not among the unsettled", x)
			}
		}
		if !x.consistent() {
			t.Fatalf("%+v", x)
		}
	}
	last := txnmarker.Number{}
	for x := range st.unsettled() {
		busy--
		if !x.Number.After(last) {
			t.Fatalf("%v follows %v", x.Number, last)
		}
		last = x.Number
	}
	if busy != 0 {
		t.Fatalf("%d unsettled transactions are missing", busy)
	}
}

func TestACaptureDoesNotChange(t *testing.T) {
	l := newShardLog(t)
	p := l.init(noProducer).txn.Producer
	l.enlist(p, 5)
	m := &StateMachine{st: l.st}
	c, err := m.Capture()
	if err != nil {
		t.Fatal(err)
	}
	before := stateBytes(t, l.st)
	l.end(p, true, true)
	l.settle()
	var b bytes.Buffer
	if _, err := c.WriteTo(&b); err != nil || !bytes.Equal(b.Bytes(), before) {
		t.Errorf("%v, changed: %v", err, !bytes.Equal(b.Bytes(), before))
	}
}

func TestReadStateRefuses(t *testing.T) {
	l := newShardLog(t)
	l.apply(encodeCluster(1, "c"))
	p := l.init(noProducer).txn.Producer
	l.enlist(p, 5, 300)
	l.end(p, true, true)
	good := stateBytes(t, l.st)
	for i := range good {
		if _, err := readState(good[:i]); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "byte") {
			t.Fatalf("cut at %d: %v", i, err)
		}
	}
	if _, err := readState(append(bytes.Clone(good), 'x')); !errors.Is(err, ErrCorrupt) {
		t.Fatal("bytes behind the end")
	}
	if _, err := Open(nil, "dir", []byte("rubbish"), nil); !errors.Is(err, ErrCorrupt) ||
		!strings.Contains(err.Error(), "dir") {
		t.Fatal(err)
	}
}

// TestNewerEntryStopsTheReplica: nodes of a newer release apply the entry. A replica that
// skipped it would have another state from then on.
func TestNewerEntryStopsTheReplica(t *testing.T) {
	version, kind := encodeCluster(1, "c"), encodeCluster(1, "c")
	version[0] = shard.EntryVersion + 1
	kind[1] = byte(lastKind) + 1
	for _, b := range [][]byte{version, kind} {
		m := &StateMachine{st: newState()}
		if _, err := m.Apply([]raftgroup.Entry{{Index: 7, Data: b}}); !errors.Is(err, codec.ErrNewer) ||
			!errors.Is(err, ErrCorrupt) {
			t.Errorf("%v", err)
		}
	}
	if _, err := readState([]byte("CHRKTXN3 and more")); !errors.Is(err, codec.ErrNewer) ||
		!errors.Is(err, ErrCorrupt) {
		t.Errorf("%v", err)
	}
}

// TestTheTimeOfAShardDoesNotStep: each leader continues from the last entry that its node has applied, not from its
// date.
func TestTheTimeOfAShardDoesNotStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &StateMachine{st: newState()}
		m.RoleChanged(1, 1, true)
		start := time.Now().UnixMilli()
		if now := m.Now(); now != start {
			t.Errorf("a new shard begins at %d, not at the date %d", now, start)
		}
		time.Sleep(time.Second)
		if _, err := m.Apply([]raftgroup.Entry{{Term: 1, Index: 1, Data: encodeCluster(m.Now(), "c")}}); err != nil {
			t.Fatal(err)
		}
		blob := stateBytes(t, m.view())
		time.Sleep(48 * time.Hour)
		other := &StateMachine{}
		if err := other.Install("", blob); err != nil { // on a node that was away, or whose date is two days ahead
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		other.RoleChanged(2, 2, true)
		time.Sleep(time.Second)
		if now := other.Now(); now != start+3000 {
			t.Errorf("%d ms have passed, want 3000", now-start)
		}
	})
}

func TestTimeNeverGoesBack(t *testing.T) {
	l := newShardLog(t)
	l.init(noProducer)
	start := l.ms
	l.ms -= 5 // the entry overtook another one of the same leader
	if x := l.init(noProducer).txn; x.SinceMs != start || l.st.nowMs != start {
		t.Errorf("the id was last used at %d, want %d", x.SinceMs, start)
	}
}

func FuzzReadState(f *testing.F) {
	testkit.AddCorpus(f)
	l := newShardLog(f)
	f.Add(stateBytes(f, l.st))
	p := l.init(noProducer).txn.Producer
	l.enlist(p, 5, 300)
	f.Add(stateBytes(f, l.st))
	l.end(p, true, true)
	f.Add(stateBytes(f, l.st))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		st, err := readState(b)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		checkState(t, st)
		again, err := readState(stateBytes(t, st))
		if err != nil || !bytes.Equal(stateBytes(t, st), stateBytes(t, again)) {
			t.Fatal("differs when read back", err)
		}
	})
}

// FuzzApply applies an entry to an open, a decided and an unknown transactional id.
func FuzzApply(f *testing.F) {
	testkit.AddCorpus(f)
	p := Producer{100, 0}
	a := request{id: "a", settled: txnmarker.Number{Term: 1, Index: 2}}
	f.Add(encodeInit(1, &initEntry{request: a, previous: p, timeoutMs: 1, spare: 7}))
	f.Add(encodeEnlist(1, &enlistEntry{request: a, producer: p, participants: []ident.RaftGroupID{7, 9}}))
	f.Add(encodeEnlist(1, &enlistEntry{
		request: request{id: "a"}, producer: Producer{100, 1}, participants: []ident.RaftGroupID{7}, early: true,
	}))
	f.Add(encodeEnd(1, &endEntry{request: a, producer: p, commit: true, bump: true, spare: 7}))
	f.Add(encodeExpire(1, &expireEntry{"a", a.settled}))
	f.Add(encodeSettled(1, []txnmarker.Number{a.settled}))
	f.Add(encodeForget(1, &forgetEntry{1, []string{"a"}}))
	f.Add(encodeCluster(1, "c"))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		l := newShardLog(t)
		for _, decided := range []bool{false, true} {
			p := l.init(noProducer).txn.Producer
			l.enlist(p, 5)
			if decided {
				l.end(p, true, true)
			}
			before := stateBytes(t, l.st)
			if _, err := l.st.apply(raftgroup.Entry{Term: 2, Index: 50, Data: b}); err != nil {
				if !errors.Is(err, ErrCorrupt) || !bytes.Equal(before, stateBytes(t, l.st)) {
					t.Fatalf("%v; changed: %v", err, !bytes.Equal(before, stateBytes(t, l.st)))
				}
				return
			}
			checkState(t, l.st)
			if _, err := readState(stateBytes(t, l.st)); err != nil {
				t.Fatal(err)
			}
			l = newShardLog(t)
		}
	})
}

// TestWorstInputs: 1 MiB of a stranger or a disk takes no more than its share of memory.
func TestWorstInputs(t *testing.T) {
	uv := func(n int) string { return string(binary.AppendUvarint(nil, uint64(n))) }
	const mib = testkit.MaxInput
	enlist := encodeEnlist(1, &enlistEntry{request: request{id: "a"}, producer: Producer{1, 1}})
	txns, n := []byte{}, 0
	for ; len(txns) < mib-100; n++ {
		txns = appendTxn(txns, &Txn{ID: fmt.Sprintf("%06d", n)})
	}
	state := codec.AppendBytes(binary.AppendUvarint([]byte(stateMagic+"2"), 0), "")
	testkit.Worst(t, map[string][]byte{
		"participants": testkit.Fill(string(enlist[:len(enlist)-1])+uv(mib-100), "\x01", ""),
		"transactions": testkit.Fill(string(shard.NewEntry(kindSettled, 1))+uv(mib/16-10), strings.Repeat("\x01", 16),
			""),
		"transactional ids": testkit.Fill(string(shard.NewEntry(kindForget, 1))+"\x01"+uv(mib/2-20), "\x01a", ""),
		"state":             slices.Concat(state, []byte(uv(n)), txns, []byte(stateEnd)),
	},
		func(b []byte) { _, _ = newState().apply(raftgroup.Entry{Term: 1, Index: 1, Data: b}) },
		func(b []byte) { _, _ = readState(b) },
	)
}
