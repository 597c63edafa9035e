package segment

import (
	"slices"
	"sync"
	"time"

	"chronik/internal/base/vfs"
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
//
// A change of the file that Flush has not made ends all runs. It shows in the time of the file's last change, at which
// Flush therefore looks before and after it writes. It does that only while the segment has readers of extents.
type checkedRuns struct {
	mu   sync.Mutex
	runs []checkedRun // by from; they may overlap
	// asked is the time of the last call of end.
	asked time.Time
	// changed is the last known time of a change of the file. While writing is set, Flush changes it.
	changed time.Time
	writing bool
	// changes counts those that Flush has not made.
	changes int
}

type checkedRun struct {
	from, to boundary
	at       time.Time
}

// end returns the first boundary from at on whose batch needs a check, and the argument for add. changed is the time
// of the file's last change.
func (c *checkedRuns) end(at boundary, changed, now time.Time) (_ boundary, changes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = now
	c.notice(changed)
	for _, r := range c.runs {
		if now.Sub(r.at) <= checkedFor && r.from.pos <= at.pos && at.pos < r.to.pos {
			at = r.to
		}
	}
	return at, c.changes
}

func (c *checkedRuns) notice(changed time.Time) {
	if changed.After(c.changed) && !c.writing {
		c.runs, c.changed = nil, changed
		c.changes++
	}
}

// add notes batches that were right at a time, unless the file has changed during their check.
func (c *checkedRuns) add(r checkedRun, changes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if changes == c.changes {
		c.insert(r)
	}
}

// beforeWrite is called before Flush writes to f. If it returns true, afterWrite must follow.
func (c *checkedRuns) beforeWrite(f vfs.File) bool {
	c.mu.Lock()
	read := !c.asked.IsZero() && time.Since(c.asked) <= checkedFor
	c.mu.Unlock()
	if !read {
		return false
	}
	st, err := f.Stat()
	if err != nil {
		return false // the write then counts as a change by another program
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.notice(st.ModTime())
	c.writing = true
	return true
}

// afterWrite notes the batches that Flush has written. There may be none.
func (c *checkedRuns) afterWrite(f vfs.File, from, to boundary) {
	st, err := f.Stat()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = false
	if err != nil {
		return
	}
	c.changed = st.ModTime()
	if from.pos < to.pos {
		c.insert(checkedRun{from, to, time.Now()})
	}
}

func (c *checkedRuns) insert(run checkedRun) {
	for i := len(c.runs) - 1; i >= 0; i-- {
		if r := &c.runs[i]; r.to == run.from && run.at.Sub(r.at).Abs() < runFor {
			r.to = run.to
			if run.at.Before(r.at) {
				r.at = run.at
			}
			return
		}
	}
	c.runs = slices.DeleteFunc(c.runs, func(r checkedRun) bool { return run.at.Sub(r.at) > checkedFor })
	if len(c.runs) < maxRuns {
		i, _ := slices.BinarySearchFunc(c.runs, run, func(a, b checkedRun) int { return int(a.from.pos - b.from.pos) })
		c.runs = slices.Insert(c.runs, i, run)
	}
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
