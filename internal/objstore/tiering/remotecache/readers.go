package remotecache

import (
	"slices"
	"sort"
	"time"

	"chronik/internal/storage/segment"
)

const (
	// maxAhead is the most pieces that a reader has beyond those of its call.
	maxAhead = 8
	// maxReaders limits the readers of a partition, because each offset in a request may make one.
	maxReaders = 256
)

// reader is a series of calls in which each one continues the one before. Its fields are under the lock of the Cache.
type reader struct {
	stream *Stream
	// segment, off and end are the bytes of the last call. answered reports whether it has got them.
	segment  segment.Info
	off, end int64
	answered bool
	asked    time.Time

	// pieces follow each other without a gap, and the first one contains off.
	pieces []*piece
	inLine bool
	// entered is the piece in which the last answer ended, and since the time of the first such answer.
	entered pieceKey
	since   time.Time
	ahead   int // the number of pieces to read ahead

	// followers are the next remote segments.
	followers      []segment.Info
	knowsFollowers bool
}

// readerOf returns the reader that a call repeats or continues, or else a new one. It returns nil if the partition has
// too many readers. These wake the caller, too.
func (s *Stream) readerOf(i segment.Info, off, end int64, now time.Time) *reader {
	var r *reader
	for _, other := range s.readers {
		if nameOf(other.segment) == nameOf(i) && other.off == off {
			r = other
			break
		}
		if other.continuesAt(i, off) && (r == nil || other.off > r.off) {
			r = other
		}
	}
	if r == nil {
		if !s.hasRoomForReader(now) {
			return nil
		}
		r = &reader{stream: s, ahead: 1}
		s.readers = append(s.readers, r)
	}
	if nameOf(r.segment) != nameOf(i) {
		r.followers, r.knowsFollowers = nil, false
	} else if r.off == off && !r.answered {
		end = max(end, r.end) // two clients may wait here with different limits
	}
	r.segment, r.off, r.end = i, off, end
	r.answered, r.asked = false, now
	return r
}

func (r *reader) continuesAt(i segment.Info, off int64) bool {
	if nameOf(r.segment) == nameOf(i) {
		return r.answered && r.off <= off && off <= r.end
	}
	return r.isAtEnd() && off == 0 && r.segment.NextOffset == i.BaseOffset
}

// isAtEnd reports whether the reader has got the last byte of its segment.
func (r *reader) isAtEnd() bool { return r.answered && r.end == r.segment.Size }

// hasRoomForReader removes the oldest reader that does not wait, if the partition has too many.
func (s *Stream) hasRoomForReader(now time.Time) bool {
	if len(s.readers) < maxReaders {
		return true
	}
	var oldest *reader
	for _, r := range s.readers {
		if (r.answered || r.isQuiet(now)) && (oldest == nil || r.asked.Before(oldest.asked)) {
			oldest = r
		}
	}
	if oldest != nil {
		s.c.remove(oldest)
	}
	return oldest != nil
}

// answer notes that the last call gets its bytes.
func (r *reader) answer(now time.Time) {
	r.answered = true
	at := r.stream.keyOf(r.segment, (r.end-1)/PieceBytes)
	if at == r.entered {
		return
	}
	if r.entered.stream != nil {
		r.ahead = min(2*r.ahead, maxAhead)
	}
	r.entered, r.since = at, now
}

// own returns the reader's pieces that have bytes of its call.
func (r *reader) own() []*piece {
	name := nameOf(r.segment)
	for n, p := range r.pieces {
		if p.name != name || p.from >= r.end {
			return r.pieces[:n]
		}
	}
	return r.pieces
}

// lacksFrom returns the position from which the call has no piece. It is r.end or more if the call has all.
func (r *reader) lacksFrom() int64 {
	if own := r.own(); len(own) > 0 {
		return own[len(own)-1].to
	}
	return r.off
}

// needsFollowers reports whether reading ahead may reach the end of the segment, and the next ones are not known.
func (r *reader) needsFollowers() bool {
	return !r.knowsFollowers && r.segment.Size-r.end < maxAhead*PieceBytes
}

// followersOf returns the remote segments behind i, as many as a reader may need.
func followersOf(i segment.Info, all []segment.Info) (next []segment.Info) {
	k := sort.Search(len(all), func(k int) bool { return all[k].BaseOffset > i.BaseOffset })
	for ; k < len(all) && all[k].IsRemote() && len(next) < maxAhead; k++ {
		next = append(next, all[k])
	}
	return next
}

// behind returns the key that follows a piece of the reader. ok is false if none is known.
func (r *reader) behind(p *piece) (i segment.Info, from int64, ok bool) {
	if p.to < p.segment.Size {
		return p.segment, p.to, true
	}
	k := slices.IndexFunc(r.followers, func(i segment.Info) bool { return i.BaseOffset > p.segment.BaseOffset })
	if k < 0 {
		return i, 0, false
	}
	return r.followers[k], 0, true
}

// readAhead gives a reader the pieces behind its call, as far as its share of the cache reaches.
func (c *Cache) readAhead(r *reader, now time.Time) {
	for len(c.line) == 0 && len(r.pieces) > 0 && len(r.pieces)-len(r.own()) < r.ahead {
		i, from, ok := r.behind(r.pieces[len(r.pieces)-1])
		if !ok || c.failures[r.stream.keyOf(i, from/PieceBytes)] != nil {
			return
		}
		size := pieceEnd(i, from) - from
		if !c.isFair(r, size, now) {
			return
		}
		if !c.makeRoom(c.lacking(r.stream, i, from, from+size), now, func(o *reader) bool { return o.isQuiet(now) }) {
			return
		}
		if len(r.pieces) == 0 {
			return // it has become quiet itself
		}
		c.give(r, i, from)
		if from == 0 {
			_, _ = c.index(r.stream, i, now) // the reader gets an error when it is there
		}
	}
}

func (r *reader) bytes() (n int64) {
	for _, p := range r.pieces {
		n += p.to - p.from
	}
	return n
}

// isFair reports whether a reader may have so many more bytes. Each reader has an equal share of the cache. A piece may
// reach beyond it if the others still find room for the whole pieces of their shares, and for two at least.
func (c *Cache) isFair(r *reader, size int64, now time.Time) bool {
	others := slices.DeleteFunc(slices.Clone(c.holders), func(o *reader) bool {
		return o == r || o.isQuiet(now) || o.isDone()
	})
	free := c.opt.Bytes - c.indexBytes
	share := free / int64(len(others)+1)
	for _, o := range others {
		free -= max(o.bytes(), max(share/PieceBytes, 2)*PieceBytes)
	}
	return r.bytes()+size <= share || (r.bytes() < share && r.bytes()+size <= free)
}
