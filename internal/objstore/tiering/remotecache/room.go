package remotecache

import (
	"context"
	"slices"
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/storage/segment"
)

// This file has rule S26. All its functions need the lock of the Cache.

// idleTimeout is how long a reader keeps pieces without using them, while others need the room.
const idleTimeout = 5 * time.Second

// piece is the bytes of a segment between two positions.
type piece struct {
	pieceKey
	segment  segment.Info
	from, to int64
	// data is nil until the fetch has succeeded. It never changes afterwards.
	data []byte
	// readers hold the piece. users are its fetch, its loans, and the calls that copy from it. It takes room
	// while it has either.
	readers, users, loans int
	checks                segment.Checks
	cancel                context.CancelFunc // of the fetch
}

// pieceEnd returns the end of the piece that begins at from. The first piece of a reader is shorter than the others.
func pieceEnd(i segment.Info, from int64) int64 { return min((from/PieceBytes+1)*PieceBytes, i.Size) }

func (p *piece) contains(name segmentName, pos int64) bool {
	return p.name == name && p.from <= pos && pos < p.to
}

func (c *Cache) used() int64 { return c.pieceBytes + c.indexBytes }

// provide returns the pieces of the reader's call if all have their bytes. Otherwise it sees to it that they come.
func (c *Cache) provide(r *reader, now time.Time) []*piece {
	name := nameOf(r.segment)
	for len(r.pieces) > 0 && !r.pieces[0].contains(name, r.off) {
		c.letGo(r.pieces[0])
		r.pieces = slices.Delete(r.pieces, 0, 1)
	}
	if from := r.lacksFrom(); from < r.end && !r.inLine {
		free := c.lacking(r.stream, r.segment, from, r.end) == 0 // other readers have these pieces
		if (len(c.line) > 0 && !free) || !c.grant(r, now) {
			c.takePieces(r)
			r.inLine = true
			c.line = append(c.line, r)
		}
	}
	c.admit(now)
	own := r.own()
	if r.lacksFrom() < r.end || slices.ContainsFunc(own, func(p *piece) bool { return p.data == nil }) {
		c.readAhead(r, now)
		return nil
	}
	return slices.Clone(own)
}

// admit gives the readers in line their pieces, as long as there is room for the first one.
func (c *Cache) admit(now time.Time) {
	for len(c.line) > 0 {
		r := c.line[0]
		if !c.grant(r, now) {
			return
		}
		r.inLine = false
		c.line = slices.Delete(c.line, 0, 1)
		if !slices.ContainsFunc(r.pieces, func(p *piece) bool { return p.data == nil }) {
			c.wakeSoon(r.stream)
		}
	}
}

// grant gives a reader all pieces that its call lacks, or none.
func (c *Cache) grant(r *reader, now time.Time) bool {
	need := func() int64 { return c.lacking(r.stream, r.segment, r.lacksFrom(), r.end) }
	yields := func(o *reader) bool { return o != r && (o.isQuiet(now) || o.isDone() || o.lingers(now)) }
	fits := c.makeRoom(need(), now, yields)
	if fits { // a reader that has yielded may have taken pieces along that r would have shared
		fits = c.makeRoom(need(), now, yields)
	}
	if !fits && c.pieceBytes-c.lentBytes > r.bytes() {
		return false
	}
	for from := r.lacksFrom(); from < r.end; from = r.lacksFrom() {
		c.give(r, r.segment, from)
	}
	return true
}

func (r *reader) isQuiet(now time.Time) bool { return now.Sub(r.asked) >= idleTimeout }

// isDone reports whether the reader has read all its pieces.
func (r *reader) isDone() bool { return r.isAtEnd() && len(r.own()) == len(r.pieces) }

// lingers reports whether the reader is so slow that it would keep the line waiting for a long time.
func (r *reader) lingers(now time.Time) bool { return r.answered && now.Sub(r.since) >= idleTimeout }

// makeRoom removes unused indexes, and then readers that yield, until so many bytes are free. It reports whether they
// are.
func (c *Cache) makeRoom(bytes int64, now time.Time, yields func(*reader) bool) bool {
	fits := func() bool { return bytes == 0 || c.used()+bytes <= c.opt.Bytes }
	if !fits() {
		c.removeIndexes(now.Add(-idleTimeout), fits)
	}
	for !fits() {
		k := slices.IndexFunc(c.holders, yields)
		if k < 0 {
			return false
		}
		c.remove(c.holders[k])
	}
	return true
}

// find returns a piece with the byte at pos, nil if there is none.
func (s *Stream) find(i segment.Info, pos int64) *piece {
	for _, p := range s.pieces {
		if p.contains(nameOf(i), pos) {
			return p
		}
	}
	return nil
}

// lacking returns the size of the new pieces that the bytes from from to end need.
func (c *Cache) lacking(s *Stream, i segment.Info, from, end int64) (bytes int64) {
	for ; from < end; from = pieceEnd(i, from) {
		if s.find(i, from) == nil {
			bytes += pieceEnd(i, from) - from
		}
	}
	return bytes
}

// give adds the piece with the byte at from to those of a reader. It begins to fetch a new one.
func (c *Cache) give(r *reader, i segment.Info, from int64) {
	s := r.stream
	p := s.find(i, from)
	if p == nil {
		p = &piece{pieceKey: s.keyOf(i, from/PieceBytes), segment: i, from: from, to: pieceEnd(i, from)}
		s.pieces = append(s.pieces, p)
		c.pieceBytes += p.to - p.from
		c.fetchPiece(p)
	}
	if !slices.Contains(c.holders, r) {
		c.holders = append(c.holders, r)
	}
	p.readers++
	r.pieces = append(r.pieces, p)
}

// letGo ends a reader's hold on a piece.
func (c *Cache) letGo(p *piece) {
	p.readers--
	if p.readers > 0 {
		return
	}
	p.cancel()
	p.stream.pieces = without(p.stream.pieces, p)
	p.users++
	c.release(p)
}

// release ends a use of a piece. The last one frees the room.
func (c *Cache) release(p *piece) {
	p.users--
	if p.users == 0 && p.readers == 0 {
		c.pieceBytes -= p.to - p.from
		bytepool.Put(p.data)
	}
}

func (c *Cache) takePieces(r *reader) {
	for _, p := range r.pieces {
		c.letGo(p)
	}
	r.pieces = nil
	c.holders = without(c.holders, r)
}

// remove forgets a reader.
func (c *Cache) remove(r *reader) {
	c.takePieces(r)
	if r.inLine {
		c.line = without(c.line, r)
	}
	r.stream.readers = without(r.stream.readers, r)
}

// discard takes a piece that has failed from its readers, with the pieces behind it. A reader whose call needs the
// piece goes, so that it holds no room during the pause.
func (c *Cache) discard(p *piece) {
	for _, r := range slices.Clone(p.stream.readers) {
		switch k := slices.Index(r.pieces, p); {
		case k < 0:
		case k < len(r.own()):
			c.remove(r)
		default:
			for _, later := range r.pieces[k:] {
				c.letGo(later)
			}
			r.pieces = slices.Delete(r.pieces, k, len(r.pieces))
		}
	}
}

func without[T comparable](all []T, one T) []T {
	return slices.DeleteFunc(all, func(other T) bool { return other == one })
}
