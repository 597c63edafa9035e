package raftgroup

import (
	"fmt"
	"io"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
)

// Captured is the applied state of a replica at one entry, for a backup. It is in memory and in the page cache:
// committed entries need no sync to be right. Its data files stay until Release. Its methods may be called from any
// goroutine.
type Captured struct {
	r   *shared
	at  checkpointInfo
	dir string

	mu      sync.Mutex
	capture Capture // nil after Release
}

// Capture calls done on the apply worker with the applied state, so done must not block. It writes nothing, does not
// wake an idle group, and does not wait for entries that wait for disk space. After the end of the host, done may never
// be called.
func (r *Replica) Capture(done func(*Captured, error)) { r.capture(done) }

func (r *shared) capture(done func(*Captured, error)) {
	r.toApply.post(applyItem{ahead: true, fn: func(a *applySide) {
		if !a.open || a.dying.Load() {
			done(nil, ErrStopped)
			return
		}
		c, err := a.sm.Capture()
		if err != nil {
			done(nil, fmt.Errorf("capture at index %d: %w", a.index, err))
			return
		}
		at := checkpointInfo{index: a.index, term: a.term, mem: a.mem}
		done(&Captured{r: a.shared, at: at, dir: a.dir, capture: c}, nil)
	}})
}

// Index returns the index of the last applied entry.
func (c *Captured) Index() ident.Index { return c.at.index }

// Encode returns the checkpoint of the state and the bytes of its file. It also writes the blob to blob.
func (c *Captured) Encode(at time.Time, blob io.Writer) (checkpoint.Checkpoint, []byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.capture == nil {
		return checkpoint.Checkpoint{}, nil, ErrReleased
	}
	ck := c.at.header(c.r.spec.Group, c.capture.Files(), at)
	file, err := checkpoint.Encode(ck, c.r.h.opt.Compression, func(w io.Writer) (int64, error) {
		return c.capture.WriteTo(io.MultiWriter(w, blob))
	})
	return ck, file, err
}

// ReadAt fills p with the bytes of a data file from off.
func (c *Captured) ReadAt(name string, p []byte, off int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.capture == nil {
		return ErrReleased
	}
	return c.r.h.opt.Server.ReadOwn(c.r.spec.Replica, c.dir, name, p, off)
}

// Release lets the state machine delete files that it has dropped since. Further calls have no effect.
func (c *Captured) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.capture != nil {
		c.capture.Release()
		c.capture = nil
	}
}

// LeadsIdleGroup reports whether this replica leads an idle group in the term, and its node is in contact with those of
// a majority of the voters. Then no other leader has been elected: idle followers stand for election only after their
// contact with this node has ended, and a leader without a majority is not idle. Unlike ReadIndex, it wakes no
// replica. It relies on time, so no read of a client may depend on it (correctness rule 26).
func (r *Replica) LeadsIdleGroup(term ident.Term) bool {
	st := r.Status()
	if !st.Idle || !r.IsLeader() || st.Term != term || st.Changing {
		return false
	}
	balance := 0
	for _, m := range st.Members {
		switch {
		case m.Learner:
		case m.Replica == r.spec.Replica, r.h.monitor.IsCertain(m):
			balance++
		default:
			balance--
		}
	}
	return balance > 0
}
