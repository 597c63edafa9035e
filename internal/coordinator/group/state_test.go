package group

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

func drawTxnRef(t *rapid.T) txnmarker.TxnRef {
	return txnmarker.TxnRef{Number: txnmarker.Number{
		Term:  1,
		Index: ident.Index(rapid.Uint64Range(1, 5).Draw(t, "number")),
	}}
}

func drawOffsets(t *rapid.T) []committed {
	var cs []committed
	for range rapid.IntRange(0, 4).Draw(t, "n") {
		cs = append(cs, committed{
			rapid.SampledFrom([]string{"", "t", "tt"}).Draw(t, "topic"),
			rapid.Int32Range(-1, 3).Draw(t, "p"),
			Offset{
				Offset: rapid.Int64().Draw(t, "o"), LeaderEpoch: rapid.Int32().Draw(t, "e"),
				Metadata: rapid.StringN(0, 3, 9).Draw(t, "m"), ExpireMs: rapid.Int64Range(0, 5).Draw(t, "x"),
			},
		})
	}
	return cs
}

// refused reports whether the entry was decoded, but the state did not allow it.
func refused(err error) bool {
	refusals := []error{
		errKept, errEnded, errOtherOpen, errOldGeneration, ErrGroupIsLocal,
		nextgen.ErrConflict, kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.StaleMemberEpoch,
		kerr.CoordinatorLoadInProgress,
	}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

func drawEntry(t *rapid.T, version uint64) []byte {
	now := rapid.Int64Range(0, 1000).Draw(t, "now")
	group := rapid.SampledFrom([]string{"", "g", "gg", "h\x00"}).Draw(t, "group")
	topic := rapid.SampledFrom([]string{"", "t", "tt"})
	switch rapid.IntRange(0, 13).Draw(t, "kind") {
	case 0, 1:
		return encodeCommit(now, group, drawOffsets(t))
	case 2:
		g := &Group{
			ID:           group,
			Version:      version - uint64(rapid.IntRange(0, 2).Draw(t, "age")),
			Generation:   rapid.Int32().Draw(t, "gen"),
			ProtocolType: "consumer",
			EmptySinceMs: now,
		}
		for i := range rapid.IntRange(0, 2).Draw(t, "members") {
			g.Members = append(g.Members,
				Member{ID: fmt.Sprint(i), Subscription: []byte("s"), Assignment: []byte("a"), SessionMs: 1})
		}
		return encodePutGroup(now, g)
	case 3:
		return encodeDeleteGroup(now, group, rapid.Bool().Draw(t, "bare"))
	case 4:
		var ds []deleted
		for range rapid.IntRange(0, 4).Draw(t, "n") {
			ds = append(ds, deleted{
				offsetKey{group, topic.Draw(t, "topic"), rapid.Int32Range(-1, 3).Draw(t, "p")},
				rapid.Int64Range(-1, 1000).Draw(t, "if"),
			})
		}
		return encodeDeleteOffsets(rapid.SampledFrom([]entryKind{kindDeleteOffsets, kindDropOffsets}).Draw(t, "how"),
			now, ds)
	case 5, 6:
		return encodeTxnCommit(now, &txnCommit{
			txnRef:     drawTxnRef(t),
			producer:   rapid.Int64Range(0, 2).Draw(t, "producer"),
			epoch:      rapid.Int16Range(0, 3).Draw(t, "epoch"),
			generation: rapid.Int32Range(-1, 3).Draw(t, "generation"),
			group:      group,
			offsets:    drawOffsets(t),
		})
	case 7:
		var ms []txnmarker.Marker
		for range rapid.IntRange(0, 2).Draw(t, "n") {
			ms = append(ms, txnmarker.Marker{
				TxnRef:     drawTxnRef(t),
				ProducerID: rapid.Int64Range(0, 2).Draw(t, "producer"),
				Commit:     rapid.Bool().Draw(t, "commit"),
			})
		}
		return encodeMarkers(now, ms)
	case 8:
		return encodeForget(now, []forgotten{{rapid.Int64Range(0, 2).Draw(t, "producer"), drawTxnRef(t).Number}})
	case 9, 10:
		return encodeFollow(now, group, drawOffsets(t), rapid.Bool().Draw(t, "give back"))
	case 11, 12:
		first := ident.RaftGroupID(rapid.IntRange(0, 2).Draw(t, "first"))
		b := binding{metadata.TopicID{rapid.ByteRange(0, 1).Draw(t, "id")}, first, rapid.Bool().Draw(t, "any copy"), 2}
		return encodeBound(now, boundEntry{group, []boundTopic{{topic.Draw(t, "topic"), b, first}}, drawEntry(t, version)})
	default:
		// a newer one halts the replica
		head := []byte{shard.EntryVersion, rapid.ByteRange(0, byte(kindFollow)).Draw(t, "noise's kind")}
		return append(head, rapid.SliceOfN(rapid.Byte(), 0, 20).Draw(t, "noise")...)
	}
}

// A history of entries gives the same bytes in batches of any size, also from a snapshot on.
func TestApplyIsDeterministic(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var entries []raftgroup.Entry
		for i := range rapid.IntRange(1, 40).Draw(rt, "entries") {
			entries = append(entries, raftgroup.Entry{Data: drawEntry(rt, uint64(i)+3)})
		}
		a, b := &StateMachine{st: newState()}, &StateMachine{st: newState()}
		for i, e := range entries {
			if _, err := a.Apply(entries[i : i+1]); err != nil {
				rt.Fatal(err)
			}
			_ = e
			checkState(rt, a.st)
		}
		rest := entries
		for len(rest) > 0 {
			n := rapid.IntRange(1, len(rest)).Draw(rt, "batch")
			if _, err := b.Apply(rest[:n]); err != nil {
				rt.Fatal(err)
			}
			rest = rest[n:]
			if rapid.Bool().Draw(rt, "restart") {
				blob := stateBytes(t, b.view().clone())
				b = &StateMachine{st: newState()}
				if err := b.Install("g2", blob); err != nil {
					rt.Fatal(err)
				}
			}
		}
		if x, y := stateBytes(t, a.st), stateBytes(t, b.st); !bytes.Equal(x, y) {
			rt.Fatalf("one by one:\n%q\nin batches, through snapshots:\n%q", x, y)
		}
	})
}

// checkState checks that the counts of offsets and the index of pending offsets are right.
func checkState(t interface{ Fatalf(string, ...any) }, st *state) {
	if got, want := st.groups.bytes+st.offsets.bytes, recount(st.groups)+recount(st.offsets); got != want {
		t.Fatalf("the state counts %d bytes, and has %d", got, want)
	}
	counts, pending, held := map[string]int{}, map[string]int{}, 0
	st.pending.Scan(func(k string, ps []pendingOffset) bool {
		pending[decodeKey(k).group]++
		for i, p := range ps {
			held++
			if of, ok := st.producers.Get(p.producer); !ok || of.open.IsZero() ||
				!st.pendingOf.Value(producerKey(p.producer, k)) {
				t.Fatalf("%q has the pending offset %d of producer %d: %+v", k, i, p.producer, of)
			}
		}
		return true
	})
	if held != st.pendingOf.Len() {
		t.Fatalf("%d pending offsets, %d by producer", held, st.pendingOf.Len())
	}
	st.offsets.Scan(func(k string, _ *Offset) bool {
		counts[decodeKey(k).group]++
		return true
	})
	st.groups.Scan(func(id string, g *groupState) bool {
		bare := g.offsets+g.pending == 0 && g.meta == nil && g.nextGen == nil
		if counts[id] != g.offsets || pending[id] != g.pending || bare {
			t.Fatalf("group %q counts %d offsets and %d pending ones, has %d and %d, metadata %v", id, g.offsets,
				g.pending, counts[id], pending[id], g.meta)
		}
		if g.followed && (g.offsets == 0 || g.inUse()) {
			t.Fatalf("group %q follows a source: %+v", id, g)
		}
		delete(counts, id)
		delete(pending, id)
		return true
	})
	if len(counts)+len(pending) > 0 {
		t.Fatalf("offsets without a group: %v, pending %v", counts, pending)
	}
}

func TestTimeNeverGoesBack(t *testing.T) {
	st := newState()
	for _, now := range []int64{10, 5} { // the next leader's clock is behind
		if err := st.apply(encodeCommit(now, "g", []committed{{topic: "t"}})); err != nil {
			t.Fatal(err)
		}
	}
	if o := st.offset(offsetKey{"g", "t", 0}); o.CommitMs != 10 {
		t.Fatalf("committed at %d", o.CommitMs)
	}
}

func TestOlderVersionOfAGroupIsIgnored(t *testing.T) {
	st := newState()
	for _, g := range []*Group{
		{ID: "g", Version: 5, Generation: 9},
		{ID: "g", Version: 4, Generation: 8},
		{ID: "g", Version: 5, Generation: 7},
	} {
		if err := st.apply(encodePutGroup(1, g)); err != nil {
			t.Fatal(err)
		}
	}
	if got := st.meta("g").Generation; got != 9 {
		t.Fatalf("generation %d", got)
	}
}

func TestDeleteGroupSparesMembers(t *testing.T) {
	st := newState()
	must := func(b []byte) {
		t.Helper()
		if err := st.apply(b); err != nil {
			t.Fatal(err)
		}
	}
	must(encodePutGroup(1, &Group{ID: "g", Version: 1, Members: []Member{{ID: "m"}}}))
	must(encodeCommit(1, "g", []committed{{topic: "t"}}))
	must(encodeCommit(1, "gg", []committed{{topic: "t"}}))
	if err := st.apply(encodeDeleteGroup(2, "g", false)); !errors.Is(err, errKept) || st.nowMs != 2 {
		t.Fatal(err, st.nowMs)
	}
	if st.group("g") == nil {
		t.Fatal("a group with members was deleted")
	}
	must(encodePutGroup(1, &Group{ID: "g", Version: 2}))
	if err := st.apply(encodeDeleteGroup(2, "g", true)); !errors.Is(err, errKept) {
		t.Fatal(err)
	}
	if st.group("g") == nil {
		t.Fatal("a group with offsets is not bare")
	}
	must(encodeDeleteGroup(2, "g", false))
	if st.group("g") != nil || st.offset(offsetKey{"g", "t", 0}) != nil || st.offset(offsetKey{"gg", "t", 0}) == nil {
		t.Fatal("deleted too little or too much")
	}
	must(encodeDeleteGroup(2, "g", false)) // it is gone already
}

func TestCaptureOfManyOffsets(t *testing.T) {
	groups, each := 200, 1000
	if testkit.Racing {
		groups = 10 // only one goroutine works here
	}
	m := &StateMachine{st: newState()}
	start := time.Now()
	for g := range groups {
		cs := make([]committed, each)
		for i := range cs {
			cs[i] = committed{"a-topic-with-a-name", int32(i), Offset{Offset: int64(i)}}
		}
		if _, err := m.Apply([]raftgroup.Entry{{Data: encodeCommit(1, fmt.Sprintf("consumer-group-%d", g),
			cs)}}); err != nil {
			t.Fatal(err)
		}
	}
	built := time.Since(start)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c, err := m.Capture()
	runtime.ReadMemStats(&after)
	if err != nil {
		t.Fatal(err)
	}
	if n := after.TotalAlloc - before.TotalAlloc; n > 1<<20 {
		t.Errorf("a capture allocates %d bytes: it must not copy the offsets", n)
	}
	if _,
		err := m.Apply([]raftgroup.Entry{{Data: encodeCommit(1, "consumer-group-5",
		[]committed{{"a-topic-with-a-name", 5, Offset{Offset: -7}}})}}); err != nil {
		t.Fatal(err)
	}
	start = time.Now()
	var b bytes.Buffer
	if _, err := c.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	wrote := time.Since(start)
	c.Published()
	c.Release()
	start = time.Now()
	back, err := readState(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	read := time.Since(start)
	if o := back.offset(offsetKey{"consumer-group-5", "a-topic-with-a-name", 5}); o == nil || o.Offset != 5 ||
		back.offsets.Len() != groups*each {
		t.Fatalf("a later entry is in the capture, or something is missing: %+v", o)
	}
	t.Logf("build %v, write %v (%d bytes), read %v", built, wrote, b.Len(), read)
}

func TestReadStateRefuses(t *testing.T) {
	st := newState()
	for _, b := range [][]byte{
		encodePutGroup(1, &Group{ID: "g", Version: 1, Members: []Member{{ID: "m", InstanceID: str("i")}}}),
		encodeCommit(1, "g", []committed{{topic: "t"}, {topic: "t", partition: 1}}),
	} {
		if err := st.apply(b); err != nil {
			t.Fatal(err)
		}
	}
	good := stateBytes(t, st)
	if back, err := readState(good); err != nil || !bytes.Equal(stateBytes(t, back), good) {
		t.Fatal(err)
	}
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

func FuzzReadState(f *testing.F) {
	testkit.AddCorpus(f)
	st := newState()
	_ = st.apply(encodePutGroup(1, &Group{ID: "g", Version: 1, Members: []Member{{ID: "m", InstanceID: str("i")}}}))
	_ = st.apply(encodeCommit(1, "g", []committed{{topic: "t"}}))
	f.Add(stateBytes(f, st))
	f.Add(stateBytes(f, newState()))
	f.Add(stateBytes(f, withTransactions(f)))
	f.Add([]byte(keptFollowedState))
	f.Add([]byte(keptBoundState))
	testkit.NoErr(f, st.apply(streamsEntry()))
	f.Add(stateBytes(f, st))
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

func FuzzApply(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(encodePutGroup(1, &Group{ID: "g", Version: 1, Members: []Member{{ID: "m", InstanceID: str("i")}}}))
	f.Add(encodeCommit(1, "g", []committed{{topic: "t"}, {topic: "t", partition: 1}}))
	f.Add(encodeDeleteGroup(1, "g", true))
	f.Add([]byte(keptFollowEntry))
	f.Add([]byte(keptBoundEntry))
	f.Add(encodeFollow(1, "g", []committed{{topic: "t", offset: Offset{Offset: -1}}}, true))
	for _, b := range slices.Concat(txnEntries(), nextGenEntries()) {
		f.Add(b)
	}
	f.Add(encodeDeleteOffsets(kindDropOffsets, 1, []deleted{{offsetKey{"g", "t", 0}, 1}}))
	f.Add(encodeForget(1, []forgotten{{7, txn{7, 1}.txnRef().Number}}))
	f.Add(encodeDeleteOffsets(kindDeleteOffsets, 1, []deleted{{offsetKey{"g", "t", 0}, -1}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		st := withTransactions(t)
		_ = st.apply(encodeCommit(1, "g", []committed{{topic: "t"}, {topic: "t", partition: 1}}))
		before := stateBytes(t, st)
		if err := st.apply(b); err != nil && !refused(err) {
			if !errors.Is(err, ErrCorrupt) || !bytes.Equal(before, stateBytes(t, st)) {
				t.Fatalf("%v; changed: %v", err, !bytes.Equal(before, stateBytes(t, st)))
			}
			return
		}
		checkState(t, st)
		if _, err := readState(stateBytes(t, st)); err != nil {
			t.Fatal(err)
		}
	})
}

// FuzzSubscription reads the metadata that a member sends for the consumer group's
// protocol: as kmsg reads it, where that does.
func FuzzSubscription(f *testing.F) {
	testkit.AddCorpus(f)
	for v := int16(0); v <= 3; v++ {
		m := kmsg.NewConsumerMemberMetadata()
		m.Version, m.Topics, m.UserData = v, []string{"orders", "sums"}, []byte("user")
		f.Add(m.AppendTo(nil))
	}
	f.Add([]byte{0, 0, 0x7f, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		topics, err := func() ([]string, error) {
			defer testkit.Bound(t, len(b))()
			_, _ = readSubscription(b)
			readAssignment(b)
			return subscribedTopics(b)
		}()
		if err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
		var m kmsg.ConsumerMemberMetadata
		valid := m.ReadFrom(b) == nil && m.Version >= 0 && m.Version <= 3
		if valid && (err != nil || !slices.Equal(topics, m.Topics)) {
			t.Fatalf("%q, %v; kmsg says %q", topics, err, m.Topics)
		}
	})
}

func recount[V any](tree *sized[V]) (bytes int64) {
	for key, value := range tree.Scan {
		bytes += int64(len(key) + sizeOf(value))
	}
	return bytes
}
