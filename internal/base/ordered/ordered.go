// Package ordered has a sorted map that can be copied in constant time. It is a copy-on-write B-tree.
//
// The package exists for the speed of the build. Go compiles the methods of a generic type again in each package that
// reaches the type, even through private fields. Here the B-tree is behind an interface, so it is compiled only once
// for each type of key. Keep the methods of Map few and short.
package ordered

import (
	"github.com/tidwall/btree"

	"chronik/internal/base/ident"
)

// Key lists the types of keys. Each has a case in newTree.
type Key interface {
	string | int64 | ident.NodeID | ident.RaftGroupID
}

// Map is a map that is sorted by its keys. The zero value is an empty map. V must not be an interface type.
// Several goroutines may read a Map at the same time.
type Map[K Key, V any] struct {
	tree tree[K] // nil until the first Set
}

// Len returns the number of keys.
func (m *Map[K, V]) Len() int {
	if m.tree == nil {
		return 0
	}
	return m.tree.Len()
}

// Get returns the value of a key, and whether the map has the key.
func (m *Map[K, V]) Get(key K) (value V, ok bool) {
	if m.tree != nil {
		found, _ := m.tree.Get(key)
		value, ok = found.(V)
	}
	return value, ok
}

// Value returns the value of a key, or the zero value.
func (m *Map[K, V]) Value(key K) V {
	value, _ := m.Get(key)
	return value
}

// Min returns the lowest key, and whether the map has a key.
func (m *Map[K, V]) Min() (key K, ok bool) {
	if m.tree != nil {
		key, _, ok = m.tree.Min()
	}
	return key, ok
}

// Set adds a key, or replaces its value. It returns the old value, and whether the map had the key.
func (m *Map[K, V]) Set(key K, value V) (old V, had bool) {
	if m.tree == nil {
		m.tree = newTree((*K)(nil)).(tree[K])
	}
	found, _ := m.tree.Set(key, value)
	old, had = found.(V)
	return old, had
}

// Delete removes a key. It returns the old value, and whether the map had the key.
func (m *Map[K, V]) Delete(key K) (old V, had bool) {
	if m.tree != nil {
		found, _ := m.tree.Delete(key)
		old, had = found.(V)
	}
	return old, had
}

// Scan calls yield for each key in ascending order, until yield returns false.
func (m *Map[K, V]) Scan(yield func(K, V) bool) {
	if m.tree != nil {
		m.tree.Scan(func(k K, v any) bool { return yield(k, v.(V)) })
	}
}

// Ascend is Scan for the keys that are not below from.
func (m *Map[K, V]) Ascend(from K, yield func(K, V) bool) {
	if m.tree != nil {
		m.tree.Ascend(from, func(k K, v any) bool { return yield(k, v.(V)) })
	}
}

// Descend is like Scan, but in descending order, and for the keys that are not above from.
func (m *Map[K, V]) Descend(from K, yield func(K, V) bool) {
	if m.tree != nil {
		m.tree.Descend(from, func(k K, v any) bool { return yield(k, v.(V)) })
	}
}

// Copy returns an independent map. Both maps may be changed afterwards. Copy counts as a write to m.
func (m *Map[K, V]) Copy() *Map[K, V] {
	if m.tree == nil {
		return &Map[K, V]{}
	}
	return &Map[K, V]{tree: m.tree.copy()}
}

// CopyImmutable is Copy for a map that is never changed again. It only reads m.
func CopyImmutable[K Key, V any](m *Map[K, V]) Map[K, V] {
	if m.tree == nil {
		return Map[K, V]{}
	}
	return Map[K, V]{tree: m.tree.copyImmutable()}
}

// Keys returns the keys of m in ascending order.
func Keys[K Key, V any](m *Map[K, V]) []K {
	keys := make([]K, 0, m.Len())
	for k := range m.Scan {
		keys = append(keys, k)
	}
	return keys
}

// Values returns the values of m in the order of their keys.
func Values[K Key, V any](m *Map[K, V]) []V {
	values := make([]V, 0, m.Len())
	for _, v := range m.Scan {
		values = append(values, v)
	}
	return values
}

// tree hides bTree from the packages that import this one.
type tree[K Key] interface {
	Len() int
	Get(K) (any, bool)
	Min() (K, any, bool)
	Set(K, any) (any, bool)
	Delete(K) (any, bool)
	Scan(func(K, any) bool)
	Ascend(K, func(K, any) bool)
	Descend(K, func(K, any) bool)
	copy() tree[K]
	copyImmutable() tree[K]
}

type bTree[K Key] struct{ btree.Map[K, any] }

func (t *bTree[K]) copy() tree[K] { return &bTree[K]{*t.Copy()} }

func (t *bTree[K]) copyImmutable() tree[K] {
	local := *t // the library's Copy writes to its receiver
	return local.copy()
}

// newTree takes a *K and returns a tree[K]. If it were generic or inlined, its callers would compile the B-tree.
//
//go:noinline
func newTree(key any) any {
	switch key.(type) {
	case *string:
		return &bTree[string]{}
	case *int64:
		return &bTree[int64]{}
	case *ident.NodeID:
		return &bTree[ident.NodeID]{}
	default:
		return &bTree[ident.RaftGroupID]{}
	}
}
