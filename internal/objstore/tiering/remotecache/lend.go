package remotecache

import (
	"time"

	"chronik/internal/storage/segment"
)

// lentShare is the part of the cache that pieces on loan may take. A slow client keeps its loan for minutes, and the
// other readers must still find room.
const lentShare = 4

// Lend implements segment.Store. It lends only bytes that lie in one piece.
func (s *Stream) Lend(i segment.Info, off, n int64) (*segment.Loan, error) {
	if off < 0 || n <= 0 || off+n > pieceEnd(i, off) {
		return nil, nil
	}
	r, pieces, err := s.pin(i, off, off+n)
	if err != nil {
		return nil, err
	}
	defer s.unpin(r, pieces)
	c, p := s.c, pieces[0]
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.loans == 0 {
		if c.lentBytes+p.to-p.from > c.opt.Bytes/lentShare {
			return nil, nil
		}
		c.lentBytes += p.to - p.from
	}
	p.loans++
	p.users++
	return &segment.Loan{Data: p.data[off-p.from:][:n:n], Checks: &p.checks, Release: func() { c.takeBack(p) }}, nil
}

// takeBack ends a loan.
func (c *Cache) takeBack(p *piece) {
	c.mu.Lock()
	defer c.unlock()
	p.loans--
	if p.loans == 0 {
		c.lentBytes -= p.to - p.from
	}
	c.release(p)
	c.admit(time.Now())
}
