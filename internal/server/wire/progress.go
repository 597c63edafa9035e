package wire

import (
	"errors"
	"os"
	"time"
)

// progress measures how a client takes the bytes of a write. A client that takes nothing for the idle timeout is gone.
type progress struct {
	c     *Conn
	now   time.Time // after the last call
	moved time.Time // when the last byte was taken
	taken int       // bytes since Conn.writing
}

func (c *Conn) newProgress(now time.Time) progress {
	return progress{c: c, now: now, moved: now}
}

// turn calls send, which has writeTurn to write some bytes. No error is returned if the client was only slow.
func (p *progress) turn(send func() (int, error)) (int, error) {
	idle := p.c.srv.opt.IdleTimeout
	if err := p.c.nc.SetWriteDeadline(p.now.Add(min(writeTurn, idle-p.now.Sub(p.moved)))); err != nil {
		return 0, err
	}
	n, err := send()
	p.now = time.Now()
	if n > 0 {
		p.moved = p.now
		p.taken += n
		if p.taken >= stallPiece {
			p.taken = 0
			if before := p.c.writing.Load(); before != 0 { // otherwise this is no response, but a message of TLS
				p.c.writing.CompareAndSwap(before, p.now.UnixNano())
			}
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && p.now.Sub(p.moved) < idle {
		err = nil
	}
	return n, err
}
