package partition

import (
	"sync"
	"sync/atomic"
)

// Watcher is notified when a partition changes. One Watcher may watch any
// number of partitions.
type Watcher struct{ notify func() }

// NewWatcher returns a watcher that calls notify, from an apply goroutine or a
// raft worker: it must not block.
func NewWatcher(notify func()) *Watcher { return &Watcher{notify: notify} }

// Notify calls the watcher's function.
func (w *Watcher) Notify() { w.notify() }

// watchers has the watchers of one partition. n is their number, so that an apply without
// watchers needs no lock.
type watchers struct {
	n   atomic.Int32
	mu  sync.Mutex
	set map[*Watcher]struct{}
}

func (s *watchers) add(w *Watcher) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.set == nil {
		s.set = make(map[*Watcher]struct{})
	}
	s.set[w] = struct{}{}
	s.n.Store(int32(len(s.set)))
}

func (s *watchers) remove(w *Watcher) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.set, w)
	s.n.Store(int32(len(s.set)))
}

// notify notifies all watchers. No change is missed: a caller reads the partition after it has added
// its watcher, so it either reads the change or gets this call.
func (s *watchers) notify() {
	if s.n.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for w := range s.set {
		w.notify()
	}
}
