package ordered

import (
	"slices"
	"testing"

	"chronik/internal/base/ident"
)

func TestEachTypeOfKey(t *testing.T) {
	checkMap(t, "a", "b", "c")
	checkMap[int64](t, -1, 0, 1)
	checkMap[ident.NodeID](t, 1, 2, 3)
	checkMap[ident.RaftGroupID](t, 1, 2, 1<<63)
}

func checkMap[K Key](t *testing.T, low, middle, high K) {
	t.Helper()
	var m Map[K, int]
	if _, ok := m.Delete(low); ok || m.Value(low) != 0 || len(Keys(m.Copy())) > 0 {
		t.Error("the zero value is not empty")
	}
	m.Set(high, 3)
	m.Set(low, 1)
	m.Set(middle, 2)
	if k, ok := m.Min(); !ok || k != low {
		t.Errorf("the lowest key is %v, want %v", k, low)
	}
	var seen []int
	collect := func(_ K, v int) bool {
		seen = append(seen, v)
		return true
	}
	m.Ascend(middle, collect)
	m.Descend(middle, collect)
	if want := []int{2, 3, 2, 1}; !slices.Equal(seen, want) {
		t.Errorf("up and down from the middle: %v, want %v", seen, want)
	}

	second := m.Copy()
	m.Delete(low)
	third := CopyImmutable(second)
	third.Set(high, 9)
	got := slices.Concat(Values(&m), Values(second), Values(&third))
	if want := []int{2, 3, 1, 2, 3, 1, 2, 9}; !slices.Equal(got, want) {
		t.Errorf("the three copies have %v, want %v", got, want)
	}
}
