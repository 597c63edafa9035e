package segment

import (
	"errors"
	"sort"
	"time"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

const (
	// leastExtent is the size below which a copy of the batches costs less than the system calls for an Extent.
	leastExtent = 64 << 10
	// checkStep is how many bytes a check reads at once. So many stay in the processor's cache.
	checkStep = 128 << 10
	// confirmAfter is the time after which the bytes of an Extent are looked at again before more of them are sent.
	confirmAfter = time.Second
)

// Extent is a run of whole batches in a segment's file. It keeps the file open until Release, so its bytes stay also if
// the segment is dropped or replaced. One goroutine at a time may use it.
type Extent struct {
	// OnError, if set, gets an error of File while the segment still belongs to the log.
	OnError func(error)

	l     *Log
	h     *handle
	check func(record.Batch) error
	// entries are those of the segment's index.
	entries []entry
	sums    sumCheck

	from, to  boundary
	records   int64
	confirmed time.Time
}

// boundary is the position of a batch in its file, and its base offset. It may also be the end of the file.
type boundary struct{ pos, offset int64 }

// errEmptyBatch: a batch has no records. Clients must not get it, so its neighbours cannot be sent as they lie.
var errEmptyBatch = errors.New("an empty batch")

// Len is the number of bytes.
func (e *Extent) Len() int { return int(e.to.pos - e.from.pos) }

// Records is the number of records.
func (e *Extent) Records() int64 { return e.records }

// Release closes the file, unless others use it. No call may follow.
func (e *Extent) Release() { e.l.handles.release(e.h) }

// File returns the file and the position of the first batch. The caller asks again before each part that it sends:
// while a slow client takes the bytes, they may leave the page cache, and then they are checked again.
func (e *Extent) File() (f vfs.File, pos int64, err error) {
	if time.Since(e.confirmed) > confirmAfter {
		e.noticeEviction(e.from, e.to.pos)
		err = e.confirm()
	}
	if gone := e.h.seg.dropped.Load() || e.l.closing.Load(); err != nil && !gone && e.OnError != nil {
		e.OnError(err)
	}
	return e.h.file.File, e.from.pos, err
}

// extent returns the batches that readBatches would return. It returns nil if they are better copied, or must be.
func (l *Log) extent(f source, s *segment, p *published, x index, q Query) (*Extent, error) {
	first, nextPos := findOffset(x.entries, q.From, p.size)
	if !isOpenFile(f) || min(p.size-first.pos, int64(q.MaxBytes)) < leastExtent {
		return nil, nil
	}
	if !l.handles.mayKeepOpen() { // slow clients keep their extents for long
		return nil, nil
	}
	h, err := l.open(s)
	if err != nil {
		return nil, err
	}
	e := &Extent{l: l, h: h, check: q.Check, entries: x.entries, sums: newSumCheck(h.file, s, p, x)}
	begin := first.pos + indexInterval // the first batch begins here at the latest
	if q.From > first.offset {         // openCorrupt leaves larger distances between entries
		begin = max(begin, nextPos)
	}
	// This comes before the first read, after which the kernel may have read the other pages again, too.
	e.noticeEviction(first.boundary(), min(begin+int64(q.MaxBytes), p.size))
	if err = e.locate(p, x.entries, first, q); err == nil && e.Len() >= leastExtent {
		if err = e.confirm(); err == nil && isOpenFile(f) { // these reads may have been the first to fail
			return e, nil
		}
	}
	e.Release()
	if errors.Is(err, errEmptyBatch) || IsCorruption(err) { // a copy has the batches before the corruption
		return nil, nil
	}
	return nil, err
}

// isOpenFile reports whether f is a file of the operating system whose bytes the page cache delivers.
func isOpenFile(f source) bool {
	file, isFile := f.(*segmentFile)
	return isFile && file.Fd() != vfs.InvalidFd && !file.bad.HasFailed()
}

func (e entry) boundary() boundary { return boundary{e.pos, e.offset} }

// locate finds the ends of the extent by the headers behind two entries of the index. first is the entry before
// q.From. The extent stays empty if its first batch does not fit.
func (e *Extent) locate(p *published, index []entry, first entry, q Query) (err error) {
	e.from, err = e.walk(p, first.boundary(), func(b boundary) bool { return b.offset <= q.From })
	if err != nil {
		return err
	}
	fits := func(b boundary) bool { return b.pos-e.from.pos <= int64(q.MaxBytes) && b.offset <= q.Limit }
	k := sort.Search(len(index), func(i int) bool { return !fits(index[i].boundary()) })
	e.to, err = e.walk(p, index[max(k-1, 0)].boundary(), fits)
	return err
}

// walk returns the last boundary from at on for which ok holds.
func (e *Extent) walk(p *published, at boundary, ok func(boundary) bool) (boundary, error) {
	sc := newScanner(e.h.file, e.h.seg.path, at.pos, p.size, at.offset, indexInterval+record.HeaderSize)
	defer sc.close()
	for at.pos < p.size {
		if err := sc.next(); err != nil {
			return at, err
		}
		if err := checkFirst(sc.path, sc.start, sc.h, p.firstTime); err != nil {
			return at, err
		}
		next := boundary{sc.pos, sc.want}
		if !ok(next) {
			break
		}
		at = next
	}
	return at, nil
}

// noticeEviction forgets the checks from at on, unless the page cache still has all bytes up to end.
func (e *Extent) noticeEviction(at boundary, end int64) {
	cached := vfs.IsCached(e.h.file, at.pos, end-at.pos)
	if !cached {
		e.h.seg.checked.forget(at)
	}
	e.l.handles.old.use(e.l.fs, e.h.seg.path, at.pos, end, !cached)
}

// confirm checks the batches that were not written or checked a moment ago, and counts the records.
func (e *Extent) confirm() error {
	s, began := e.h.seg, time.Now()
	st, err := e.h.file.Stat()
	if err != nil {
		return readError(s.path, e.from.pos, e.Len(), 0, err)
	}
	at, changes := s.checked.end(e.from, st.ModTime(), began)
	records := min(at.offset, e.to.offset) - e.from.offset
	if at.pos < e.to.pos {
		e.readAhead()
		n, err := e.checkFrom(at)
		if err != nil {
			s.checked.forget(boundary{})
			return err
		}
		if n == e.to.offset-at.offset {
			s.checked.add(checkedRun{at, e.to, began}, changes)
		}
		records += n
	}
	e.records, e.confirmed = records, began
	return nil
}

// checkFrom checks the batches from at to the end, and returns the number of their records.
func (e *Extent) checkFrom(at boundary) (records int64, err error) {
	first, _ := findOffset(e.entries, at.offset, 0) // the sum is known only there
	sum := first.sumBefore
	sc := newScanner(e.h.file, e.h.seg.path, first.pos, e.to.pos, first.offset, checkStep)
	defer sc.close()
	for sc.pos < e.to.pos {
		if err := sc.next(); err != nil {
			return 0, err
		}
		sum = addCRC(sum, sc.h.CRC())
		if sc.start < at.pos {
			continue
		}
		if err := sc.whole(); err != nil {
			return 0, err
		}
		if sc.h.NumRecords() == 0 {
			return 0, errEmptyBatch
		}
		if err := e.check(sc.h); err != nil {
			return 0, err
		}
		records += int64(sc.h.NumRecords())
	}

	if sums := e.sums; !sums.confirms(first, e.to, sum, nil, 0) {
		return records, sums.check(at.pos, e.to.pos, sc.buf[:sc.n], sc.at)
	}
	return records, nil
}

// readAhead lets the disk read the next bytes while these are on their way to a client.
func (e *Extent) readAhead() {
	s, n := e.h.seg, int64(e.Len())
	size := s.pub.Load().size
	if size-e.to.pos < max(n, readAhead) {
		return
	}
	// The kernel may have read ahead by itself. So a byte that lies further on shows whether the records are old.
	if far := min((e.to.pos/oldChunk+2)*oldChunk, size) - 1; !vfs.IsCached(e.h.file, far, 1) {
		e.l.handles.old.use(e.l.fs, s.path, far, far+1, true)
	}
	if !vfs.IsCached(e.h.file, e.to.pos, n) {
		s.checked.forget(e.to)
		_ = e.h.file.Prefetch(e.to.pos, n) // a hint
	}
}
