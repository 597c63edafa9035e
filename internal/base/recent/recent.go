// Package recent has a map that forgets its oldest keys.
package recent

// Kept is the number of keys that a Map keeps at least. It has at most twice as many.
const Kept = 50_000

// Map keeps the keys that were put last. The zero value is empty. It has no lock.
type Map[K comparable, V any] struct{ young, old map[K]V }

// Get returns the value of a key.
func (m *Map[K, V]) Get(key K) (V, bool) {
	v, ok := m.young[key]
	if !ok {
		v, ok = m.old[key]
	}
	return v, ok
}

// Put sets the value of a key.
func (m *Map[K, V]) Put(key K, v V) {
	if m.young == nil || len(m.young) >= Kept {
		m.old, m.young = m.young, map[K]V{}
	}
	m.young[key] = v
}

// Delete removes a key.
func (m *Map[K, V]) Delete(key K) {
	delete(m.young, key)
	delete(m.old, key)
}
