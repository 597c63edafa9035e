package wire

import (
	"time"

	"chronik/internal/base/task"
)

// MaxPause limits a pause, so that no session of a client times out.
const MaxPause = 10 * time.Second

// Pause stops the reading of requests for d, and at most MaxPause, because not all clients pause when a response asks
// for it. Requests that have arrived already are served.
func (c *Conn) Pause(d time.Duration) {
	until := time.Now().Add(min(d, MaxPause)).UnixNano()
	for {
		old := c.pausedUntil.Load()
		if old >= until || c.pausedUntil.CompareAndSwap(old, until) {
			return
		}
	}
}

// awaitPause returns when the pause is over or the connection ends. It is called between two frames, before the second
// one gets memory.
func (c *Conn) awaitPause() {
	for until := c.pausedUntil.Load(); until != 0; until = c.pausedUntil.Load() {
		d := time.Until(time.Unix(0, until))
		if d <= 0 {
			c.pausedUntil.CompareAndSwap(until, 0)
			continue
		}
		if !task.Sleep(c.ctx, d) {
			return
		}
	}
}

// Pause is Conn.Pause for the connection of a request.
func (r *Request) Pause(d time.Duration) {
	if r.Conn != nil && d > 0 {
		r.Conn.Pause(d)
	}
}
