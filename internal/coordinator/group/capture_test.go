package group

import (
	"fmt"
	"runtime"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup"
)

// offsets returns a shard with that many committed offsets, 100 a group.
func offsets(t testing.TB, n int) *StateMachine {
	t.Helper()
	m := &StateMachine{st: newState()}
	for g := range n / 100 {
		if _, err := m.Apply([]raftgroup.Entry{{
			Index: 1,
			Data:  CommitEntry(1, fmt.Sprintf("group-%d", g), "orders", 100, 1),
		}}); err != nil {
			t.Fatal(err)
		}
	}
	if m.st.offsets.Len() != n {
		t.Fatalf("%d offsets, want %d", m.st.offsets.Len(), n)
	}
	return m
}

// A capture and the commit after it copy a path of the tree, not the tree, so
// their allocations do not grow with the number of offsets. The test counts them and measures no time.
func TestCaptureAllocates(t *testing.T) {
	if testkit.Racing {
		t.Skip("the race detector changes what is allocated")
	}
	perCapture := func(m *StateMachine) uint64 {
		const captures = 200
		groups := m.st.groups.Len()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range captures {
			c, err := m.Capture()
			if err != nil {
				t.Fatal(err)
			}
			e := CommitEntry(2, fmt.Sprintf("group-%d", i*7919%groups), "orders", 1, int64(i))
			if _, err := m.Apply([]raftgroup.Entry{{Index: 1, Data: e}}); err != nil {
				t.Fatal(err)
			}
			c.Release()
		}
		runtime.ReadMemStats(&after)
		return (after.TotalAlloc - before.TotalAlloc) / captures
	}
	few, many := perCapture(offsets(t, 1000)), perCapture(offsets(t, 100_000))
	t.Logf("%d bytes with 1,000 offsets, %d with 100,000", few, many)
	if many > 4*few {
		t.Errorf("a capture and a commit allocate %d bytes with 100,000 offsets, %d with 1,000", many, few)
	}
}
