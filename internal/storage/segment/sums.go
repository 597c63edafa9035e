package segment

import (
	"errors"
	"io"
	"sort"

	"chronik/internal/base/crc"
	"chronik/internal/storage/record"
)

// A batch names neither its partition nor its place. So after a misdirected write, the batches of another partition can
// pass all their own checks. The index tells them apart: each entry has a running sum of the CRCs of all batches before
// it. The batches between two entries are an *interval*. Their headers lie within indexInterval bytes, so a reader
// nearly always has them in memory already.

// errForeign is wrapped together with ErrCorrupt.
var errForeign = errors.New("these are not the batches that the index has noted here")

// sums says which bytes of a segment the sums of its index cover.
type sums struct {
	// Only the intervals that begin in [from, to) are covered. Older index files have no sums.
	from, to int64
	// last is the running sum at the position to.
	last uint32
}

// addCRC returns the running sum after one more batch. Part of the format.
func addCRC(sum, batchCRC uint32) uint32 { return sum*16777619 + batchCRC }

// interval is a run of batches, with the running sums before and after it.
type interval struct {
	from, to      boundary
	before, after uint32
}

// sumCheck compares the batches of a segment with the sums of its index. Its zero value accepts all.
type sumCheck struct {
	r     io.ReaderAt
	where string
	index index
	// next is the offset at the end of the sums.
	next int64
	// passed is the end of the last interval that was asked for, and k the number of the following entry.
	passed int64
	k      int
}

// newSumCheck returns the check for the bytes that r has of a segment, whose index is x.
func newSumCheck(r io.ReaderAt, s *segment, p *published, x index) sumCheck {
	if s.wrongSums.Load() || x.sums.to != p.size {
		return sumCheck{}
	}
	return sumCheck{r: r, where: s.path, index: x, next: p.next}
}

// savedSumCheck is newSumCheck for a pass over a whole segment. It keeps no index in the cache, and builds none.
func (l *Log) savedSumCheck(r io.ReaderAt, s *segment, p *published) sumCheck {
	x := p.index
	if p.indexOnDisk {
		saved, _ := readIndexFile(l.fs, l.idxPath(s), s.base) // without it, there is nothing to compare
		x = saved.index
	}
	return newSumCheck(r, s, p, x)
}

// enter returns the interval with the byte at pos, unless it has no sum, or the last call has returned it.
func (c *sumCheck) enter(pos int64) (v interval, ok bool) {
	entries, covered := c.index.entries, c.index.sums
	if pos < c.passed || pos >= covered.to {
		return v, false
	}
	if pos != c.passed {
		c.k = sort.Search(len(entries), func(k int) bool { return entries[k].pos > pos }) - 1
	}

	e := entries[c.k]
	v = interval{from: e.boundary(), to: boundary{covered.to, c.next}, before: e.sumBefore, after: covered.last}
	c.k++
	if c.k < len(entries) {
		v.to, v.after = entries[c.k].boundary(), entries[c.k].sumBefore
	}
	c.passed = v.to.pos
	return v, e.pos >= covered.from
}

// confirms is a shortcut for a reader that has added the CRCs from an entry up to end, which gave sum. It reports whether
// none of these batches is foreign. If it returns false, firstForeign decides. buf has the file's bytes from at.
func (c *sumCheck) confirms(from entry, end boundary, sum uint32, buf []byte, at int64) bool {
	rest := *c
	v, ok := rest.enter(end.pos - 1)
	if !ok || from.pos < c.index.sums.from {
		return false
	}
	v.from, v.before = end, sum
	if v.matches(buf, at) {
		return true
	}
	sum, ok = v.sumIn(c.r, false)
	return ok && sum == v.after
}

// firstForeign returns the first interval with a byte of [from, to) whose batches are not the segment's. buf has the
// file's bytes from the position at, and the others are read. from must not be lower than in the call before.
func (c *sumCheck) firstForeign(from, to int64, buf []byte, at int64) (_ interval, found bool) {
	for pos := max(from, c.passed); pos < min(to, c.index.sums.to); pos = c.passed {
		if v, ok := c.enter(pos); ok && !v.matches(buf, at) && c.isForeign(v) {
			return v, true
		}
	}
	return interval{}, false
}

// check is firstForeign with an error as its result.
func (c *sumCheck) check(from, to int64, buf []byte, at int64) error {
	if v, found := c.firstForeign(from, to, buf, at); found {
		return corrupt(c.where, v.from.pos, errForeign)
	}
	return nil
}

// matches reports whether buf, which has the file's bytes from at, has all headers of the interval, with the right sum.
func (v interval) matches(buf []byte, at int64) bool {
	sum, pos := v.before, v.from.pos
	for pos >= at && pos < v.to.pos && pos-at+record.HeaderSize <= int64(len(buf)) {
		size, batchCRC := record.Frame(buf[pos-at:])
		if size < record.HeaderSize {
			return false
		}
		sum, pos = addCRC(sum, batchCRC), pos+size
	}
	return pos == v.to.pos && sum == v.after
}

// isForeign reads an interval, and reports whether it has other batches in the right places. It leaves ordinary
// corruption to the checks of each batch, so that the batches before a corrupt one stay readable.
func (c *sumCheck) isForeign(v interval) bool {
	if sum, ok := v.sumIn(c.r, false); !ok || sum == v.after {
		return false
	}
	sum, ok := v.sumIn(c.r, true) // perhaps only the field with a CRC is wrong
	return !ok || sum != v.after
}

// sumIn returns the running sum after the interval's batches in r. With recompute, it takes their bytes instead of
// their CRCs. It fails if a header cannot be followed, or if a repair has put a filler there.
func (v interval) sumIn(r io.ReaderAt, recompute bool) (sum uint32, ok bool) {
	sc := newScanner(r, "", v.from.pos, v.to.pos, v.from.offset, indexInterval+record.HeaderSize)
	defer sc.close()
	for sum = v.before; sc.pos < v.to.pos; {
		if sc.next() != nil || sc.h.IsFiller() {
			return 0, false
		}
		batchCRC, covered := sc.h.CRC(), sc.h.Covered()
		if recompute {
			b, err := sc.batch()
			if err != nil {
				return 0, false
			}
			batchCRC = crc.Sum(b[len(b)-covered:])
		}
		sum = addCRC(sum, batchCRC)
	}
	return sum, true
}
