package segment

import (
	"slices"
	"sync"
	"time"
)

const (
	// checkedFor is how long bytes in the page cache need no second check. It is short, because a node cannot see that
	// pages have left the cache if something else has read them from the disk again.
	checkedFor = 10 * time.Second
	// runFor is how long a run grows. Then the next one begins, so that old bytes do not count as new ones.
	runFor = time.Second
	// maxRuns bounds the memory of a segment with many readers. Further bytes are checked for each reader.
	maxRuns = 256
)

// checkedRuns are the bytes of a segment that this node has written or checked a moment ago. Each offset in them has a
// record, so the records of a part can be counted without reading it. Any goroutine may call the methods.
type checkedRuns struct {
	mu      sync.Mutex
	runs    []checkedRun // by from; they may overlap
	written time.Time    // the end of the last Flush to the file
}

type checkedRun struct {
	from, to boundary
	at       time.Time
}

// add notes batches that were right at a time.
func (c *checkedRuns) add(from, to boundary, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.insert(from, to, at)
}

// wrote notes a Flush. The batches between the boundaries need no check; there may be none.
func (c *checkedRuns) wrote(from, to boundary, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.written = at
	if from.pos < to.pos {
		c.insert(from, to, at)
	}
}

func (c *checkedRuns) insert(from, to boundary, at time.Time) {
	for i := len(c.runs) - 1; i >= 0; i-- {
		if r := &c.runs[i]; r.to == from && at.Sub(r.at).Abs() < runFor {
			r.to = to
			if at.Before(r.at) {
				r.at = at
			}
			return
		}
	}
	c.runs = slices.DeleteFunc(c.runs, func(r checkedRun) bool { return at.Sub(r.at) > checkedFor })
	if len(c.runs) < maxRuns {
		i, _ := slices.BinarySearchFunc(c.runs, from.pos, func(r checkedRun, pos int64) int {
			return int(r.from.pos - pos)
		})
		c.runs = slices.Insert(c.runs, i, checkedRun{from, to, at})
	}
}

// end returns the first boundary from at on whose batch needs a check. changed is the time of the file's last change.
// If it was not made by Flush, older checks do not count: another program may have written to the file.
func (c *checkedRuns) end(at boundary, changed, now time.Time) boundary {
	c.mu.Lock()
	defer c.mu.Unlock()
	foreign := changed.After(c.written)
	for _, r := range c.runs {
		counts := now.Sub(r.at) <= checkedFor && (!foreign || r.at.After(changed))
		if counts && r.from.pos <= at.pos && at.pos < r.to.pos {
			at = r.to
		}
	}
	return at
}

// forget makes all batches from at on need a check.
func (c *checkedRuns) forget(at boundary) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runs = slices.DeleteFunc(c.runs, func(r checkedRun) bool { return r.from.pos >= at.pos })
	for i := range c.runs {
		if r := &c.runs[i]; r.to.pos > at.pos {
			r.to = at
		}
	}
}
