package leaders

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestNewestTermWins(t *testing.T) {
	a, b := New(1), New(2)
	merge := func(to *Table, from ident.NodeID, frame []byte) {
		t.Helper()
		if err := to.Merge(from, frame); err != nil {
			t.Fatal(err)
		}
	}
	want := func(l *Table, g ident.RaftGroupID, node ident.NodeID, term ident.Term) {
		t.Helper()
		if got := l.Get(g); got != (Leader{node, term}) {
			t.Fatalf("group %d: %+v, want node %d term %d", g, got, node, term)
		}
	}
	d := delta(a, 7, 3, true)
	merge(b, 1, d)
	want(b, 7, 1, 3)
	if delta(a, 7, 3, true) != nil {
		t.Fatal("a delta without a change")
	}
	d5 := delta(b, 7, 5, true)
	merge(b, 1, d) // late
	want(b, 7, 2, 5)
	merge(a, 2, d5)
	want(a, 7, 2, 5)
	if delta(a, 7, 5, false) != nil {
		t.Fatal("node 1 resigns from what it no longer led")
	}
	merge(a, 2, delta(b, 7, 6, false)) // stepped down when it heard of term 6
	want(a, 7, 0, 5)
	a.Observe(7, 5, 2) // a follower that has not heard of it
	want(a, 7, 0, 5)
	a.Observe(7, 6, 3)
	want(a, 7, 3, 6)
	a.Forget(7)
	want(a, 7, 0, 0)
}

func TestPruneDropsOnlyDeletedGroups(t *testing.T) {
	l := New(1)
	l.Observe(7, 3, 2)
	l.Observe(8, 3, 3)

	l.Prune(func(g ident.RaftGroupID) bool { return g == 7 })
	if l.Get(7) != (Leader{}) || l.Leads(2) || l.Get(8) != (Leader{3, 3}) {
		t.Errorf("the deleted group has %+v, and the other one %+v", l.Get(7), l.Get(8))
	}
}

func TestAllClears(t *testing.T) {
	a, b := New(1), New(2)
	for g := ident.RaftGroupID(1); g <= 3; g++ {
		a.Set(g, 1, true)
	}
	if err := b.Merge(1, a.All()); err != nil {
		t.Fatal(err)
	}
	a.Set(2, 1, false) // the delta is lost
	b.Observe(3, 9, 3)
	if err := b.Merge(1, a.All()); err != nil {
		t.Fatal(err)
	}
	for g, want := range []Leader{{}, {1, 1}, {0, 1}, {3, 9}} {
		if got := b.Get(ident.RaftGroupID(g)); got != want {
			t.Errorf("group %d: %+v, want %+v", g, got, want)
		}
	}
}

// However deltas are lost, repeated and late, complete lists make all nodes agree.
func TestConverge(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		nodes := []*Table{New(1), New(2), New(3)}
		terms := map[ident.RaftGroupID]ident.Term{}
		leads := map[ident.RaftGroupID]int{}
		for range rapid.IntRange(0, 60).Draw(rt, "steps") {
			g := ident.RaftGroupID(rapid.IntRange(1, 4).Draw(rt, "group"))
			if old, ok := leads[g]; ok {
				delta(nodes[old], g, terms[g]+1, false)
			}
			terms[g]++
			n := rapid.IntRange(0, 2).Draw(rt, "node")
			leads[g] = n
			d := delta(nodes[n], g, terms[g], true)
			to := rapid.IntRange(0, 2).Draw(rt, "to")
			for range rapid.IntRange(0, 2).Draw(rt, "copies") {
				if err := nodes[to].Merge(ident.NodeID(n+1), d); err != nil {
					rt.Fatal(err)
				}
			}
		}
		for i, from := range nodes {
			for _, to := range nodes {
				if err := to.Merge(ident.NodeID(i+1), from.All()); err != nil {
					rt.Fatal(err)
				}
			}
		}
		for g, n := range leads {
			for i, l := range nodes {
				if got := l.Get(g); got != (Leader{ident.NodeID(n + 1), terms[g]}) {
					rt.Fatalf("node %d, group %d: %+v, want node %d term %d", i+1, g, got, n+1, terms[g])
				}
			}
		}
	})
}

func TestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1)
		done := make(chan error, 1)
		go func() { done <- l.Wait(t.Context(), 4, 5) }()
		synctest.Wait()
		l.Set(4, 1, true)
		synctest.Wait()
		if len(done) != 0 {
			t.Fatal("one leader is missing")
		}
		if err := l.Merge(2, encodeClaims(claimDelta, []claim{{5, 1, true}})); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := l.Wait(ctx, 6); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	})
}

// TestWorstInput: 1 MiB from a peer takes no more than its share of memory.
func TestWorstInput(t *testing.T) {
	claims := append([]byte{claimVersion, claimAll, 0xff, 0xff, 0x14},
		bytes.Repeat([]byte{1, 1, 1}, testkit.MaxInput/3-2)...)
	testkit.Worst(t, map[string][]byte{"claims": claims}, func(b []byte) { _ = New(1).Merge(2, b) })
}

func TestGetDoesNotAllocate(t *testing.T) {
	l := New(1)
	l.Set(100_000, 3, true)
	if n := testing.AllocsPerRun(100, func() { l.Get(100_000) }); n != 0 {
		t.Fatalf("%v allocations", n)
	}
}

func FuzzMerge(f *testing.F) {
	testkit.AddCorpus(f)
	l := New(1)
	f.Add(delta(l, 7, 3, true))
	f.Add(l.All())
	f.Add([]byte{1, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		l := New(1)
		l.Set(7, 3, true)
		if err := l.Merge(2, b); err != nil && !errors.Is(err, ErrFrame) {
			t.Fatal(err)
		}
		kind, claims, err := decodeClaims(b)
		if err != nil {
			return
		}
		k, again, err := decodeClaims(encodeClaims(kind, claims))
		if err != nil || k != kind || len(again) != len(claims) {
			t.Fatalf("%v %v %v", k, again, err)
		}
	})
}

// Wait waits until all groups have a known leader.
func (l *Table) Wait(ctx context.Context, groups ...ident.RaftGroupID) error {
	unknown := func(g ident.RaftGroupID) bool { return l.Get(g).Node == 0 }
	return task.Await(ctx, l.Changed, func() bool { return !slices.ContainsFunc(groups, unknown) })
}

// delta returns the frame of one change.
func delta(l *Table, group ident.RaftGroupID, term ident.Term, leading bool) []byte {
	l.Set(group, term, leading)
	return l.Changes()
}

// TestChangesShareAFrame: the receiver applies them in their order.
func TestChangesShareAFrame(t *testing.T) {
	a, b := New(1), New(2)
	a.Set(7, 3, true)
	a.Set(8, 3, true)
	a.Set(7, 4, false)
	if err := b.Merge(1, a.Changes()); err != nil || b.Get(7).Node != 0 || b.Get(8).Node != 1 {
		t.Errorf("the leaders are %v and %v: %v", b.Get(7), b.Get(8), err)
	}
	if again := a.Changes(); again != nil {
		t.Errorf("sent again: %x", again)
	}
}
