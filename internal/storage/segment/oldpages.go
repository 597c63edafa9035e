package segment

import (
	"container/list"
	"sync"
	"time"

	"chronik/internal/base/vfs"
)

const (
	// oldChunk is the unit in which old records are counted and dropped.
	oldChunk = 8 << 20
	// oldGrace is how long a chunk stays after its last use in any case. It is longer than an Extent is sent without a
	// look at the page cache.
	oldGrace = 3 * confirmAfter
)

// oldPages limits the part of the page cache that readers of old records fill. The kernel would make room for them by
// dropping the newest records, which most consumers need. Records count as old if a reader had to get them from the
// disk. Those that were not used for the longest time go first.
type oldPages struct {
	mu     sync.Mutex
	limit  int64 // in bytes; 0: none
	chunks map[chunkName]*list.Element
	byUse  list.List // of *oldUse, the newest first
}

type chunkName struct {
	path   string
	number int64
}

type oldUse struct {
	chunkName
	at time.Time
}

// LimitOldPages makes old records take about so many bytes of the page cache at most. Call it before the first read.
func (c *Handles) LimitOldPages(bytes int64) {
	c.old.limit, c.old.chunks = bytes, map[chunkName]*list.Element{}
}

// use notes that a reader uses the bytes between from and to. fromDisk says that the page cache lacks some of them.
func (o *oldPages) use(fs vfs.FS, path string, from, to int64, fromDisk bool) {
	if o.limit == 0 {
		return
	}
	for _, c := range o.touch(path, from, to, fromDisk, time.Now()) {
		if f, err := fs.Open(c.path); err == nil { // a file that is gone has no pages
			vfs.Uncache(f, c.number*oldChunk, oldChunk)
			_ = f.Close() // read only
		}
	}
}

// touch returns the chunks to drop.
func (o *oldPages) touch(path string, from, to int64, fromDisk bool, now time.Time) (drop []chunkName) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for n := from / oldChunk; n*oldChunk < to; n++ {
		name := chunkName{path, n}
		if e := o.chunks[name]; e != nil {
			e.Value.(*oldUse).at = now
			o.byUse.MoveToFront(e)
		} else if fromDisk {
			o.chunks[name] = o.byUse.PushFront(&oldUse{name, now})
		}
	}
	for int64(len(o.chunks))*oldChunk > o.limit && now.Sub(o.byUse.Back().Value.(*oldUse).at) > oldGrace {
		name := o.byUse.Remove(o.byUse.Back()).(*oldUse).chunkName
		delete(o.chunks, name)
		drop = append(drop, name)
	}
	return drop
}
