package recent

import "testing"

func TestMapKeepsOnlyTheNewestKeys(t *testing.T) {
	var m Map[int, int]
	const n = 3*Kept + 5
	for i := range n {
		m.Put(i, -i)
	}
	if size := len(m.young) + len(m.old); size > 2*Kept {
		t.Errorf("it has %d keys", size)
	}

	for _, key := range []int{n - Kept, n - 1} {
		if v, ok := m.Get(key); !ok || v != -key {
			t.Errorf("key %d: %d, %v", key, v, ok)
		}
		m.Delete(key)
		if _, ok := m.Get(key); ok {
			t.Errorf("key %d was not deleted", key)
		}
	}
}
