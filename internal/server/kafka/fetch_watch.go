package kafka

import (
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/storage/partition"
)

// keepWatches is how long a connection watches its partitions after a wait. A consumer of new records waits again at
// once. For any other, the watches would only slow down the writes.
const keepWatches = time.Second

// fetchWatch has the partitions whose changes wake the fetches of a connection. It outlasts a request, because to watch
// many partitions anew for each batch costs more than to read the batch.
//
// Each change of a watched partition leaves a token in moved, and a read follows each token that is taken. So a request
// misses no change since its first read, unless begin has had to add a partition.
type fetchWatch struct {
	moved   chan struct{}
	watcher *partition.Watcher

	mu      sync.Mutex // for the timer
	parts   map[ident.RaftGroupID]*watchedPart
	waits   uint64 // calls of begin
	waiting bool
	expiry  *time.Timer
}

type watchedPart struct {
	p    Partition
	wait uint64 // the last one that has needed it
}

func newFetchWatch() *fetchWatch {
	moved := make(chan struct{}, 1)
	return &fetchWatch{moved: moved, watcher: partition.NewWatcher(func() { task.Nudge(moved) })}
}

// begin watches exactly the served partitions of a request, until end. It reports whether one of them is new.
func (w *fetchWatch) begin(parts []fetchPart) (added bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waits++
	w.waiting = true
	if w.expiry != nil {
		w.expiry.Stop()
	}
	if w.parts == nil {
		w.parts = map[ident.RaftGroupID]*watchedPart{}
	}

	needed := 0
	for i := range parts {
		fp := &parts[i]
		if fp.p == nil {
			continue
		}
		known := w.parts[fp.mp.RaftGroup]
		if known == nil || known.p != fp.p {
			if known != nil { // the node has another replica now
				known.p.Unwatch(w.watcher)
			}
			known, added = &watchedPart{p: fp.p}, true
			w.parts[fp.mp.RaftGroup] = known
			fp.p.Watch(w.watcher)
		}
		if known.wait != w.waits { // a request may name a partition twice
			known.wait = w.waits
			needed++
		}
	}

	if needed != len(w.parts) {
		for g, known := range w.parts {
			if known.wait != w.waits {
				known.p.Unwatch(w.watcher)
				delete(w.parts, g)
			}
		}
	}
	return added
}

// end ends a wait. With keep, the partitions stay watched for keepWatches.
func (w *fetchWatch) end(keep bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = false
	switch {
	case !keep:
		w.unwatchAll()
	case w.expiry == nil:
		w.expiry = time.AfterFunc(keepWatches, w.expire)
	default:
		w.expiry.Reset(keepWatches)
	}
}

func (w *fetchWatch) expire() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.waiting { // begin may have come too late to stop the timer
		w.unwatchAll()
	}
}

func (w *fetchWatch) unwatchAll() {
	for _, known := range w.parts {
		known.p.Unwatch(w.watcher)
	}
	w.parts = nil
}
