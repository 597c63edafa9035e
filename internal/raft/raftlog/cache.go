package raftlog

import "chronik/internal/base/ident"

// entryOverhead is the cost of a cached entry besides its payload.
const entryOverhead = 48

// copyUpTo is how many bytes of payload of a received append are copied into the cache.
// A larger one is at least a quarter of the chunk that it lies in, and copying all would
// cost most of a second for each GB.
const copyUpTo = 16 << 10

// recentBytes is the least size of the newest entries that a cache keeps after they are applied, if it has room.
const recentBytes = 32 << 20

// tailCache keeps the newest entries of all replicas in memory. The entries hang on their replicas, each a contiguous
// run up to the last index; the cache keeps the order and the sum. Only the sync loop changes it, holding the mutex of
// the replica concerned.
//
// Each entry is read to be applied, but only a follower that lags needs it afterwards. So these invariants hold:
//
//   - The cache has at most limit bytes after shrink.
//   - The newest entries keep a quarter of the limit, so replicas that cannot apply do not take it all.
//   - An entry that is not applied is evicted only when the newest entries have no more than that quarter.
//   - Applied entries do not fill a large cache. It grows only while entries wait for their commit.
type tailCache struct {
	limit, bytes int64
	// recent has the newest frames. overdue has the older ones that were not applied when they left recent.
	recent, overdue runQueue
}

// cachedRun stands for the entries of one frame.
type cachedRun struct {
	r     *replica
	last  ident.Index
	bytes int64
}

func (e *cachedRun) isApplied() bool { return uint64(e.last) <= e.r.applied.Load() }

// gone reports whether its entries have left the cache.
func (e *cachedRun) gone() bool { return len(e.r.cache) == 0 || e.r.cache[0].Index > e.last }

func cacheCost(entries []Entry) (n int64) {
	for i := range entries {
		n += entryOverhead + int64(len(entries[i].Data))
	}
	return n
}

// add caches entries, r's newest. If they overlap with cached ones (a conflict was truncated, which is
// rare), they replace all of them. r.mu is held.
func (c *tailCache) add(r *replica, entries []Entry) {
	if n := len(r.cache); n > 0 && r.cache[n-1].Index+1 != entries[0].Index {
		c.clear(r)
	}
	r.cache = append(r.cache, entries...)
	run := cachedRun{r, entries[len(entries)-1].Index, cacheCost(entries)}
	c.bytes += run.bytes
	c.recent.push(run)
}

// detachSmall gives a small append its own memory. Received entries lie in a chunk or frame with those of other groups,
// and the cache would keep all of it.
func detachSmall(entries []Entry) {
	if size := cacheCost(entries) - entryOverhead*int64(len(entries)); size > 0 && size <= copyUpTo {
		detach(entries, size)
	}
}

// detach gives entries with size bytes of payload their own memory.
func detach(entries []Entry, size int64) {
	b := make([]byte, 0, size)
	for i := range entries {
		n := len(b)
		b = append(b, entries[i].Data...)
		entries[i].Data = b[n:len(b):len(b)]
	}
}

// dropTo forgets entries up to i. r.mu is held.
func (c *tailCache) dropTo(r *replica, i ident.Index) {
	if len(r.cache) == 0 || r.cache[0].Index > i {
		return
	}
	k := len(r.cache)
	if d := i - r.cache[0].Index; d < ident.Index(k) {
		k = int(d) + 1
	}
	c.bytes -= cacheCost(r.cache[:k])
	clear(r.cache[:k])
	r.cache = r.cache[k:]
	if len(r.cache) == 0 {
		r.cache = nil
	}
}

func (c *tailCache) clear(r *replica) {
	c.bytes -= cacheCost(r.cache)
	clear(r.cache)
	r.cache = nil
}

// shrink evicts until the invariants hold. No replica's mutex is held.
func (c *tailCache) shrink() {
	for run := c.overdue.first(); run != nil && (run.isApplied() || run.gone()); run = c.overdue.first() {
		c.evict(c.overdue.pop())
	}

	for c.recent.bytes > c.limit/4 && (c.bytes > c.limit || c.recent.bytes > recentBytes) {
		if run := c.recent.pop(); run.isApplied() {
			c.evict(run)
		} else {
			c.overdue.push(run)
		}
	}
	for c.bytes > c.limit && c.overdue.first() != nil {
		c.evict(c.overdue.pop())
	}

	c.recent.sift()
	c.overdue.sift()
}

func (c *tailCache) evict(run cachedRun) {
	run.r.mu.Lock()
	defer run.r.mu.Unlock()
	c.dropTo(run.r, run.last)
}

// runQueue has runs in the order of their frames, from head on. Those whose entries have left the cache another way
// stay until sift. They evict no entry, or a newer entry too early.
type runQueue struct {
	runs  []cachedRun
	bytes int64
	head  int
	left  int // runs that the last sift left
}

func (q *runQueue) push(run cachedRun) {
	q.runs = append(q.runs, run)
	q.bytes += run.bytes
}

// first returns nil if the queue is empty.
func (q *runQueue) first() *cachedRun {
	if q.head == len(q.runs) {
		return nil
	}
	return &q.runs[q.head]
}

func (q *runQueue) pop() cachedRun {
	run := q.runs[q.head]
	q.runs[q.head] = cachedRun{}
	q.head++
	q.bytes -= run.bytes
	return run
}

// sift drops the runs whose entries are gone, if the queue has changed enough to pay for that.
func (q *runQueue) sift() {
	if q.head <= max(1024, len(q.runs)/2) && len(q.runs)-q.head <= max(1024, 2*q.left) {
		return
	}

	kept := q.runs[:0]
	for _, run := range q.runs[q.head:] {
		if run.gone() {
			q.bytes -= run.bytes
		} else {
			kept = append(kept, run)
		}
	}
	clear(q.runs[len(kept):])
	q.runs, q.head, q.left = kept, 0, len(kept)
}
