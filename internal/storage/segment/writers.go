package segment

import (
	"cmp"
	"container/list"
	"math"
	"sync"

	"chronik/internal/base/vfs"
)

// writers bounds the segment files that a node has open for writing. Each replica that gets records needs one, and a
// node may have more replicas than it may open files.
//
// A file is closed only after a sync that covers all its bytes. A later handle might not learn of a failed write-back.
type writers struct {
	mu    sync.Mutex
	limit int       // 0: none
	open  list.List // of writing; the front is closed first
}

// writing is a segment that has a write handle.
type writing struct {
	log *Log
	seg *segment
}

// LimitWriters sets how many files stay open for writing, and closes the others. Files in use may exceed the limit.
func (c *Handles) LimitWriters(limit int) {
	ws := &c.writers
	ws.mu.Lock()
	ws.limit = limit
	ws.mu.Unlock()
	for ws.closeOne(0) {
	}
}

// BytesBeyondEnds returns the disk space that the files for writing have behind their last blocks.
func (c *Handles) BytesBeyondEnds() (sum uint64) {
	for _, w := range c.writers.acquireAll() {
		if info, err := w.Stat(); err == nil {
			inode, _ := vfs.InodeOf(info) // without one, it has no bytes
			sum += uint64(max(0, inode.DiskBytes-info.Size()) &^ (vfs.BlockBytes - 1))
		}
		w.release()
	}
	return sum
}

// acquireAll returns the open files. The caller releases them.
func (ws *writers) acquireAll() []*refFile {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	files := make([]*refFile, 0, ws.open.Len())
	for e := ws.open.Front(); e != nil; e = e.Next() {
		if w := e.Value.(writing).seg.w.Load(); w != nil && w.acquire() {
			files = append(files, w)
		}
	}
	return files
}

// closeTries bounds the files in use that closeOne passes over.
const closeTries = 8

// anyNumber is more files than any limit has room for.
const anyNumber = math.MaxInt32

// closeOne closes a file unless there is room for so many more. It reports whether it did.
func (ws *writers) closeOne(more int) bool {
	for range closeTries {
		w, isFull := ws.nextToClose(more)
		if !isFull {
			return false
		}
		if w.log.syncAndClose(w.seg) {
			return true
		}
	}
	return false
}

// nextToClose goes round the list, and spares the files that were written since their last turn.
func (ws *writers) nextToClose(more int) (w writing, isFull bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.open.Len() == 0 || more <= cmp.Or(ws.limit, anyNumber-1)-ws.open.Len() {
		return w, false
	}
	for range ws.open.Len() {
		first := ws.open.Front()
		ws.open.MoveToBack(first)
		w = first.Value.(writing)
		if !w.seg.writtenAgain.Swap(false) {
			break
		}
	}
	return w, true
}

// add gives a segment its write handle.
func (ws *writers) add(l *Log, s *segment, w *refFile) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	s.w.Store(w)
	s.inWriters = ws.open.PushBack(writing{l, s})
}

// exchange gives a segment another write handle, and returns the former one. If it has none, w is closed instead.
func (ws *writers) exchange(s *segment, w *refFile) *refFile {
	ws.mu.Lock()
	old := s.w.Load()
	if old != nil {
		s.w.Store(w)
	}
	ws.mu.Unlock()
	if old == nil {
		w.release()
	}
	return old
}

// close releases the write handle of a segment, if it has one.
func (ws *writers) close(s *segment) {
	if s.w.Load() == nil {
		return
	}
	ws.mu.Lock()
	w := s.w.Swap(nil)
	if w != nil {
		ws.open.Remove(s.inWriters)
		s.inWriters = nil
	}
	ws.mu.Unlock()
	if w != nil {
		w.release()
	}
}

// syncAndClose takes the write handle from a segment, unless it is being written or synced. Any goroutine may call it,
// also the applier within a Flush, and a checkpoint that waits for a file descriptor. If the sync fails, so does the
// next checkpoint.
func (l *Log) syncAndClose(s *segment) bool {
	if !s.syncMu.TryLock() {
		return false
	}
	defer s.syncMu.Unlock()
	_ = l.syncSegment(s, s.pub.Load().size) // without a handle, the file was removed meanwhile or the log was closed
	w := s.w.Load()
	if w == nil || !w.acquire() {
		return true
	}
	defer w.release() // so the applier does not wait while the file is closed
	// No Flush writes to a sealed segment.
	if s.base >= l.active().base {
		if !l.flushMu.TryLock() {
			return false
		}
		defer l.flushMu.Unlock()
	}
	if l.syncFailure() == nil && s.synced.Load() < s.pub.Load().size {
		return false
	}
	l.handles.writers.close(s)
	return true
}
