package segment

import (
	"sync"
	"time"
	"weak"
)

// sharedFor is how long a copy is shared after its check.
const sharedFor = 100 * time.Millisecond

// sharedRead lets the consumers that wait at the end of a segment share one checked copy of its new batches. Any
// goroutine may call the methods.
//
//   - A read gets the shared copy only if its own copy would have the same batches.
//   - Nobody changes the copy, and it never goes back to package bytepool (correctness rule 33).
//   - Only its readers keep it in memory.
//   - Only the second copy of the same batches is shared, so a single consumer keeps its pooled buffers.
type sharedRead struct {
	mu         sync.Mutex
	from, next int64 // of the last read that has reached its end
	last       weak.Pointer[sharedCopy]
}

type sharedCopy struct {
	data    []byte
	checked time.Time
}

// find returns the batches from the one with the offset from up to end, or none.
func (r *sharedRead) find(from, end int64, maxBytes int) Batches {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.from != from || r.next != end {
		return Batches{}
	}
	c := r.last.Value()
	if c == nil || len(c.data) > maxBytes || time.Since(c.checked) > sharedFor {
		return Batches{}
	}
	return Batches{Data: c.data, Next: end}
}

// offer notes a copy that was just checked. If the copy is shared, b loses its Buffer.
func (r *sharedRead) offer(from, end int64, b *Batches) {
	if b.Next != end || len(b.Data) == 0 || cap(b.Buffer) > 2*leastExtent {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.from != from || r.next != end {
		r.from, r.next, r.last = from, end, weak.Pointer[sharedCopy]{}
		return
	}

	// The batches move to the front of their buffer, so that their capacity shows the memory that they keep.
	b.Data, b.Buffer = b.Buffer[:copy(b.Buffer, b.Data)], nil
	r.last = weak.Make(&sharedCopy{b.Data, time.Now()})
}
