package segment

import (
	"errors"
	"fmt"
	"math"

	"chronik/internal/base/bytepool"
	"chronik/internal/storage/record"
)

// errStop ends an iteration early.
var errStop = errors.New("stop")

// Query names the batches of a read: whole ones from the one that holds the offset From, as many as fit into MaxBytes,
// at least one, none that reaches beyond Limit (exclusive), all of one segment, and no empty one.
type Query struct {
	From, Limit int64
	MaxBytes    int
	// Aborted asks for the aborted transactions. They come from the same files as the batches: compaction removes
	// aborted records together with the index of their transactions. Limit is at most the last stable offset then.
	Aborted bool
	// InFile allows an Extent or a Loan in place of a copy, and a copy that other readers share.
	InFile bool
	// CopyBytes is a lower MaxBytes for a copy, unless it is 0. With NoCopy, a read that needs a copy has no batches.
	CopyBytes int
	// Check checks the fields of a batch that its CRC does not cover. Its error must be an ErrCorrupt.
	Check func(record.Batch) error

	// ownBytes forbids to read a missing segment from other replicas, or a file that has lost its name. Such a read may
	// exceed MaxBytes by a batch.
	ownBytes bool
}

// NoCopy is a value of Query.CopyBytes.
const NoCopy = -1

// Batches are the result of a read. They are in Data or in Extent, or there are none.
type Batches struct {
	Data    []byte
	Buffer  []byte // the buffer of Data, for bytepool.Put after its last use; nil if Data is shared
	Loan    *Loan  // in place of Buffer
	Extent  *Extent
	Aborted []Aborted // the transactions in the batches whose records do not count
	// Next is the offset after the last batch.
	Next int64
	// Backlog: the log has at least backlogBytes after the batches. It is false for a remote segment.
	Backlog bool
}

// backlogBytes is how far a reader is behind the end of a log when it reads a backlog.
const backlogBytes = 16 << 20

// Len is the number of bytes of the batches.
func (b *Batches) Len() int {
	if b.Extent != nil {
		return b.Extent.Len()
	}
	return len(b.Data)
}

// Release gives up the batches. Only an Extent and a Loan need it, but it makes a buffer reusable.
func (b *Batches) Release() {
	bytepool.Put(b.Buffer)
	if b.Extent != nil {
		b.Extent.Release()
	}
	if b.Loan != nil {
		b.Loan.Release()
	}
	*b = Batches{}
}

// Read returns checked batches, or none if there is none before q.Limit. Errors: ErrOutOfRange, ErrCorrupt, ErrMissing,
// ErrClosed. The batches end before a corrupt one, so only a read that begins there fails.
// Read never waits for a remote segment: it returns ErrFetching or ErrStore.
func (l *Log) Read(q Query) (b Batches, err error) {
	err = l.withList(func(list []listed) error {
		b, err = l.read(list, q, false)
		if err == nil && q.Aborted && b.Len() > 0 {
			if b.Aborted, err = l.aborted(list, q.From, b.Next); err != nil {
				b.Release()
			}
		}
		return err
	})
	return b, err
}

// errReplaced: the file of a segment is gone, because compaction has replaced it, or because it is remote now.
var errReplaced = errors.New("segment is replaced")

// withList calls fn with the list of segments. If fn finds that a segment was replaced, it is called again with the new
// list, which has the segment's offsets in another file.
func (l *Log) withList(fn func([]listed) error) error {
	for {
		if err := fn(*l.list.Load()); !errors.Is(err, errReplaced) {
			return err
		}
	}
}

// read is Read for the segments in list. Where compaction has removed the last records of a segment, it goes on in the
// next one: an empty answer would make clients believe that they have reached the end of the log.
func (l *Log) read(list []listed, q Query, wait bool) (b Batches, err error) {
	next := list[len(list)-1].pub.Load().next
	if start := l.start.Load(); q.From < start || q.From > next {
		return b, fmt.Errorf("%w: %d, the log has [%d,%d)", ErrOutOfRange, q.From, start, next)
	}
	if q.Check == nil {
		q.Check = func(record.Batch) error { return nil }
	}
	for end := min(next, q.Limit); q.From < end && b.Len() == 0; q.From = b.Next {
		k := find(list, q.From)
		s := list[k].segment
		if q.ownBytes && s.isMissing() {
			return Batches{}, s.missingError()
		}
		if q.ownBytes {
			if err := l.checkFile(s); err != nil {
				return Batches{}, err
			}
		}
		if !s.hasFile() {
			q.MaxBytes = min(q.MaxBytes, remoteReadBytes)
		}
		err = l.withAnyCopy(s, wait, func(f source, p *published, x index) error {
			b, err = l.readSegment(f, s, p, x, q)
			if b.Len() > 0 && s.hasFile() {
				e, _ := findOffset(x.entries, b.Next, p.size)
				b.Backlog = hasBytes(list[k:], e.pos+backlogBytes)
			}
			return err
		})
		if err != nil {
			if IsCorruption(err) {
				s.suspect.Store(true)
			}
			return Batches{}, err
		}
	}
	return b, nil
}

func (l *Log) readSegment(f source, s *segment, p *published, x index, q Query) (Batches, error) {
	if remote, ok := f.(remoteFile); ok && q.InFile {
		if b, err := remote.borrow(s, p, x.entries, q); err != nil || b.Loan != nil {
			return b, err
		}
	} else if q.InFile {
		e, err := l.extent(f, s, p, x, q)
		if err != nil {
			return Batches{}, err
		}
		if e != nil {
			return Batches{Extent: e, Next: e.to.offset}, nil
		}
	}

	if q.CopyBytes == NoCopy {
		return Batches{Next: q.Limit}, nil // this ends the read
	}
	if q.CopyBytes > 0 {
		q.MaxBytes = min(q.MaxBytes, q.CopyBytes)
	}
	if !q.InFile || !isOpenFile(f) {
		return readBatches(f, s, p, x, q)
	}

	end := min(q.Limit, p.next)
	if b := s.shared.find(q.From, end, q.MaxBytes); b.Len() > 0 {
		return b, nil
	}
	b, err := readBatches(f, s, p, x, q)
	if err == nil {
		s.shared.offer(q.From, end, &b)
	}
	return b, err
}

// hasBytes reports whether the segments have at least n bytes.
func hasBytes(list []listed, n int64) bool {
	for _, s := range list {
		n -= s.pub.Load().size
		if n <= 0 {
			return true
		}
	}
	return false
}

// withIndex calls fn with a segment's open file, a view and its index. When fn
// finds that file and index contradict each other, the index is built again once.
// wait is that of Store.
func (l *Log) withIndex(s *segment, wait bool, fn func(source, *published, index) error) error {
	if s.isRemote() {
		return l.Tiers().withRemoteIndex(s, wait, fn)
	}
	h, err := l.open(s)
	if err != nil {
		return err
	}
	defer l.handles.release(h)
	p := s.pub.Load()
	if !p.indexOnDisk {
		return fn(h.file, p, p.index)
	}
	h.indexOnce.Do(func() { h.index, h.indexErr = l.sealedIndex(h, p, false) })
	err = h.indexErr
	if err == nil {
		err = fn(h.file, p, h.index)
	} else if !IsCorruption(err) {
		l.handles.forget(s, h) // the next reader tries again
	}
	// A new index would take foreign batches for the right ones.
	if !errors.Is(err, ErrCorrupt) || errors.Is(err, errForeign) || !s.rebuilt.CompareAndSwap(false, true) {
		return err
	}
	l.handles.forget(s, h)
	x, err := l.sealedIndex(h, p, true)
	if err != nil {
		return err
	}
	return fn(h.file, p, x)
}

// open returns the segment's file for reading.
func (l *Log) open(s *segment) (*handle, error) {
	if s.isMissing() && !s.dropped.Load() {
		return nil, s.missingError()
	}

	h, err := l.handles.acquire(l.fs, s)
	if l.closing.Load() {
		if err == nil {
			l.handles.forget(s, h)
			l.handles.release(h)
		}
		return nil, ErrClosed
	}
	if err != nil {
		return nil, l.openError(s, err)
	}
	return h, nil
}

// sealedIndex loads the index of a sealed segment, or builds it from the batches
// and writes it again. A rebuild checks all batches, so that a corrupt header does not spoil an intact index.
func (l *Log) sealedIndex(h *handle, p *published, rebuild bool) (index, error) {
	s := h.seg
	if !rebuild {
		saved, err := readIndexFile(l.fs, l.idxPath(s), s.base)
		if err == nil && saved.size == p.size && saved.next == p.next {
			return saved.index, nil
		}
	}
	x := newIndexer(s.base)
	if _, err := extendIndex(h.file, s, x, p, rebuild); err != nil {
		return index{}, err
	}
	l.saveIndex(s, &x.published)
	return x.index, nil
}

// saveIndex writes the index file. Failure is no harm: it is built again when needed.
func (l *Log) saveIndex(s *segment, p *published) {
	if s.dropped.Load() {
		return
	}
	if s.wrongSums.Load() {
		without := *p
		without.index.sums, p = sums{}, &without
	}
	if err := writeIndexFile(l.fs, l.idxPath(s), s.base, p); err == nil {
		s.indexed.Store(p.size)
	}
}

// readAhead is how far behind the end of a segment a reader must be before the kernel is
// asked to read ahead for it. A reader near the end finds the next bytes in the page cache.
const readAhead = 4 << 20

// readBatches returns a copy of batches of one segment. Without any, Next is the offset to go on from: the one after an
// empty batch, or the limit.
func readBatches(f source, s *segment, p *published, x index, q Query) (b Batches, err error) {
	e, n := rangeOf(p, x.entries, q)
	if q.ownBytes {
		// The read ends where a batch does, so that the next one reads no byte again.
		n = p.size - e.pos
		if k := x.firstAfter(e.pos + int64(q.MaxBytes)); k < len(x.entries) {
			n = min(n, x.entries[k].pos-e.pos)
		}
		q.MaxBytes = int(n)
	}
	// A lost sector, or the end of a cut file, may lie behind the first batch.
	buf, readErr := readAt(f, s, e.pos, n)
	if readErr != nil && !IsCorruption(readErr) {
		bytepool.Put(buf)
		return b, readErr
	}
	if p.size-e.pos-n >= readAhead {
		// While these bytes are on their way to a client the disk gets the next.
		_ = f.Prefetch(e.pos+n, n) // a hint
	}
	r, err := findSpan(s, p, e, buf, q.From, q.MaxBytes, q.Limit)
	if readErr != nil && (err != nil || r.end > len(buf)) {
		err = readErr
	}
	if err == nil && r.end > len(buf) { // one batch larger than maxBytes
		bytepool.Put(buf)
		e.pos += int64(r.start)
		r.start, r.end = 0, r.end-r.start
		buf, err = readAt(f, s, e.pos, int64(r.end))
	}
	if err == nil {
		sums := newSumCheck(f, s, p, x)
		err = r.endBeforeForeign(&sums, e, buf)
	}
	var batches []byte
	if err == nil && r.end > r.start {
		batches, err = checked(s, e.pos+int64(r.start), buf[r.start:r.end:r.end], q.Check)
	}
	if err != nil && len(batches) > 0 {
		r.next, err = offsetAfter(batches)
	}
	if err != nil || len(batches) == 0 || r.hidden {
		bytepool.Put(buf)
		return Batches{Next: r.next}, err
	}
	return Batches{Data: batches, Buffer: buf, Next: r.next}, nil
}

// rangeOf returns the entry of the index from which a query reads, and how many bytes it reads.
func rangeOf(p *published, index []entry, q Query) (e entry, n int64) {
	e, nextPos := findOffset(index, q.From, p.size)
	// The first batch starts before nextPos, so MaxBytes of batches fit behind it.
	return e, min(nextPos-e.pos+int64(max(q.MaxBytes, record.HeaderSize)), p.size-e.pos)
}

// span is a part of a buffer with whole batches. next is Next of readBatches.
type span struct {
	start, end int
	next       int64
	// sum is the running sum of the CRCs at end.
	sum uint32
	// hidden: the first batch is empty, or reaches beyond the limit of the read.
	hidden bool
}

// endBeforeForeign leaves the batches of another partition out. It fails if the first one is such a batch. buf is the
// span's buffer, and begins at e.
func (r *span) endBeforeForeign(sums *sumCheck, e entry, buf []byte) error {
	pos := e.pos
	if !r.hidden && sums.confirms(e, boundary{pos + int64(r.end), r.next}, r.sum, buf, pos) {
		return nil
	}

	v, found := sums.firstForeign(pos+int64(r.start), pos+int64(r.end), buf, pos)
	switch end := int(v.from.pos - pos); {
	case !found:
	case end > r.start:
		r.end, r.next = end, v.from.offset
	default:
		return corrupt(sums.where, v.from.pos, errForeign)
	}
	return nil
}

// findSpan finds the batches to return in buf, which holds those from e on: from the one of
// offset from, as many as fit. The end is beyond buf if the first does not lie in it. The CRC of a
// hidden one must be right nevertheless: corruption could hide records.
func findSpan(
	s *segment, p *published, e entry, buf []byte, from int64, maxBytes int, limit int64,
) (span, error) {
	where := s.where()
	header := func(at int, want int64) (record.Batch, error) {
		return checkHeader(where, e.pos+int64(at), buf[at:], p.size, want)
	}
	start, sum := 0, e.sumBefore
	b, err := header(0, e.offset)
	if err == nil {
		err = checkFirst(where, e.pos, b, p.firstTime)
	}
	for err == nil && b.NextOffset() <= from {
		start, sum = start+b.Size(), addCRC(sum, b.CRC())
		b, err = header(min(start, len(buf)), b.NextOffset())
	}
	if err != nil {
		return span{}, err
	}
	r := span{start: start, end: start + b.Size(), next: b.NextOffset(), sum: addCRC(sum, b.CRC())}
	if r.next > limit || b.NumRecords() == 0 {
		r.next, r.hidden = min(r.next, limit), true
		return r, nil
	}
	for r.end+record.HeaderSize <= len(buf) {
		b, err = header(r.end, r.next)
		if err != nil {
			break // the read that begins there reports it
		}
		end := r.end + b.Size()
		if b.NextOffset() > limit || end > len(buf) || end-start > maxBytes {
			break
		}
		r.end, r.next, r.sum = end, b.NextOffset(), addCRC(r.sum, b.CRC())
	}
	return r, nil
}

// checked verifies each batch in b, which lies at pos, by its CRC and by check. It returns the batches that have
// records, moved together in b. With an error, it returns those before the corrupt one.
func checked(s *segment, pos int64, b []byte, check func(record.Batch) error) ([]byte, error) {
	kept := 0
	for at := 0; at < len(b); {
		h, n, err := record.ParseBatch(b[at:])
		if err != nil {
			return b[:kept:kept], corrupt(s.where(), pos+int64(at), err)
		}
		if h.NumRecords() > 0 {
			if err := check(h); err != nil {
				return b[:kept:kept], err
			}
			if kept < at {
				copy(b[kept:], h.Bytes())
			}
			kept += n
		}
		at += n
	}
	return b[:kept:kept], nil
}

// offsetAfter returns the offset after the last of some checked batches.
func offsetAfter(batches []byte) (next int64, _ error) {
	for len(batches) > 0 {
		h, err := record.Header(batches)
		if err != nil {
			return 0, err
		}
		next = h.NextOffset()
		batches = batches[h.Size():]
	}
	return next, nil
}

// readAt returns n bytes of a segment in a buffer of their own. With an error, it returns those before it.
func readAt(f source, s *segment, pos, n int64) ([]byte, error) {
	b := bytepool.Get(int(n))
	if got, err := f.ReadAt(b, pos); got < len(b) {
		return b[:got], readError(s.where(), pos, len(b), got, err)
	}
	return b, nil
}

// EachBatch calls fn with each batch that holds an offset of [from, to), whole and in order. The batch is valid during
// the call. It waits for remote segments, and fails for missing ones.
func (l *Log) EachBatch(from, to int64, fn func(record.Batch) error) error {
	for from < to {
		var read Batches
		err := l.withList(func(list []listed) (err error) {
			read, err = l.read(list, Query{From: from, Limit: math.MaxInt64, MaxBytes: 1 << 20, ownBytes: true}, true)
			return err
		})
		if err != nil || len(read.Data) == 0 {
			return err
		}
		for b := read.Data; len(b) > 0 && from < to; {
			h, err := record.Header(b)
			if err != nil {
				return err
			}
			if err := fn(h); err != nil {
				return err
			}
			from, b = h.NextOffset(), b[h.Size():]
		}
		bytepool.Put(read.Buffer)
	}
	return nil
}
