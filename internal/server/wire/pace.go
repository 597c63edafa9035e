package wire

import (
	"sync/atomic"
	"time"
)

// pace is how fast a client takes its records. It decides what the client gets of the reserve of a ResponseBudget.
// Only the writer changes it.
type pace struct {
	// window is about the number of bytes that the client takes in promptWrite. It grows to at most twice the size of a
	// write, because the buffer of the socket takes a small one at once from any client.
	window atomic.Int64
	// slow: the client has kept room of the reserve for slowWrite, and no write has been faster since.
	slow atomic.Bool
}

// load describes the records of a write.
type load struct {
	bytes     int64 // their size or their room, whichever is more; 0 without records
	inReserve bool
}

// loadOf returns the load of answers that are about to be written. c.mu is held.
func (c *Conn) loadOf(batch []*pending) (l load) {
	for _, p := range batch {
		if !p.hasRecords() {
			continue
		}
		if p.room > 0 || len(p.files)+len(p.loans) > 0 {
			l.bytes += max(p.bytes, p.room)
		}
		l.inReserve = l.inReserve || (p.room > 0 && p.half == &c.srv.opt.Responses.reserve)
	}
	return l
}

// note learns from a write.
func (p *pace) note(l load, took time.Duration) {
	if l.bytes == 0 {
		return
	}
	if took <= promptWrite {
		p.window.Store(max(p.window.Load(), 2*l.bytes))
	} else {
		p.window.Store(int64(float64(l.bytes) * promptWrite.Seconds() / took.Seconds()))
	}
	p.slow.Store(took > slowWrite && (l.inReserve || p.slow.Load()))
}
