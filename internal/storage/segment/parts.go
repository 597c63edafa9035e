package segment

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"unsafe"

	"chronik/internal/storage/record"
)

const (
	// PartBytes is the size of each object of a remote segment but the last. Part of the format.
	PartBytes = 16 << 20
	// remoteIndexInterval is the indexInterval of a remote segment. Its index comes over the network, so it is coarser.
	remoteIndexInterval = 64 << 10
)

// Parts is the number of objects with the bytes of the segment when it is remote.
func (i Info) Parts() int { return int((i.Size + PartBytes - 1) / PartBytes) }

// Index is the index of a remote segment. It is immutable.
type Index struct{ index index }

// Bytes is the memory that the index needs.
func (x *Index) Bytes() int64 {
	return int64(len(x.index.entries)*int(unsafe.Sizeof(entry{})) + len(x.index.aborted)*idxAbortedSize)
}

// DecodeIndex decodes the index that Split has made for the segment i. Its errors wrap ErrCorrupt.
func DecodeIndex(b []byte, i Info) (*Index, error) {
	x, err := decodeIndex(b, i.BaseOffset)
	if err == nil && (x.size != i.Size || x.next != i.NextOffset) {
		err = fmt.Errorf("the index has %d bytes up to offset %d, the segment %d up to %d", x.size, x.next, i.Size,
			i.NextOffset)
	}
	// A copy of the cluster under release 0.9 may have stored its own segment under this name, with other times.
	if n := len(x.entries); err == nil && n > 1 {
		first := x.entries[1].maxBefore // batches without records have no time
		if (first < i.FirstTimestamp && first != math.MinInt64) || x.entries[n-1].maxBefore > i.MaxTimestamp {
			err = errors.New("the index has other timestamps than the segment")
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return &Index{x.index}, nil
}

// Split reads the segment i from r, calls put with each of its parts in order, and returns its index. It checks the CRC
// and the order of each batch before put gets it. b is valid during the call; after an error of put, it never changes.
func Split(r io.Reader, i Info, put func(part int, b []byte) error) ([]byte, error) {
	x := newIndexer(i.BaseOffset)
	x.interval = remoteIndexInterval
	buf := make([]byte, 0, min(i.Size, PartBytes+PartBytes/8))
	for part := 0; x.size < i.Size; {
		var err error
		if buf, err = appendBatch(buf, r, i, x); err != nil {
			return nil, err
		}
		for len(buf) >= PartBytes || (len(buf) > 0 && x.size == i.Size) {
			n := min(len(buf), PartBytes)
			if err := put(part, buf[:n]); err != nil {
				return nil, err
			}
			buf, part = buf[:copy(buf, buf[n:])], part+1
		}
	}
	if err := checkEnd(x, i); err != nil {
		return nil, err
	}
	return encodeIndex(i.BaseOffset, &x.published), nil
}

// BuildIndex reads the segment i from r, checks it like Split, and returns its index.
func BuildIndex(r io.Reader, i Info) (_ *Index, err error) {
	x := newIndexer(i.BaseOffset)
	x.interval = remoteIndexInterval
	for buf := []byte(nil); x.size < i.Size; {
		if buf, err = appendBatch(buf[:0], r, i, x); err != nil {
			return nil, err
		}
	}
	return &Index{x.index}, checkEnd(x, i)
}

// checkEnd returns an error unless the batches in x end where the segment i does.
func checkEnd(x *indexer, i Info) error {
	if x.next != i.NextOffset {
		return corrupt(i.Name(), x.size, fmt.Errorf("ends at offset %d, want %d", x.next, i.NextOffset))
	}
	return nil
}

// appendBatch reads the next batch of the segment i, checks it, and adds it to buf and to x.
func appendBatch(buf []byte, r io.Reader, i Info, x *indexer) ([]byte, error) {
	buf, b, err := readBatch(buf, r, i.Name(), i, x)
	if err == nil {
		x.add(b, b.BaseOffset())
	}
	return buf, err
}

// readBatch reads the batch that follows those in x, checks it, and adds it to buf. It is one of the segment i.
func readBatch(buf []byte, r io.Reader, name string, i Info, x *indexer) (_ []byte, b record.Batch, err error) {
	at := len(buf)
	readUpTo := func(size int) error {
		from := len(buf)
		buf = slices.Grow(buf, at+size-from)[:at+size]
		n, err := io.ReadFull(r, buf[from:])
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return corrupt(name, x.size, errShort(size, int64(from-at+n)))
		}
		return err
	}
	if err := readUpTo(record.HeaderSize); err != nil {
		return nil, b, err
	}
	if b, err = checkHeader(name, x.size, buf[at:], i.Size, x.next); err != nil {
		return nil, b, err
	}
	if err := checkFirst(name, x.size, b, i.FirstTimestamp); err != nil {
		return nil, b, err
	}
	if err := readUpTo(b.Size()); err != nil {
		return nil, b, err
	}
	if b, _, err = record.ParseBatch(buf[at:]); err != nil {
		return nil, b, corrupt(name, x.size, err)
	}
	return buf, b, nil
}

// Reader reads a sealed segment from its file, and checks each batch. It keeps no file from being deleted.
type Reader struct {
	sc        *scanner
	firstTime int64
	check     func(record.Batch) error
	rest      []byte // of the current batch
	err       error
}

// NewReader returns a Reader of the sealed segment with the name of i. It calls check with each batch. ok is false if
// the log has no file of such a segment.
func (t Tiers) NewReader(i Info, check func(record.Batch) error) (r *Reader, ok bool) {
	list := *t.l.list.Load()
	k, ok := neighbours(list, []Info{i})
	if !ok {
		return nil, false
	}
	s := list[k].segment
	p := s.pub.Load()
	sc := newScanner(reopened{t.l, s}, s.path, 0, p.size, s.base, 1<<20)
	sc.sums = t.l.savedSumCheck(sc.r, s, p)
	return &Reader{sc: sc, firstTime: p.firstTime, check: check}, true
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 && r.err == nil {
		r.err = r.next()
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

func (r *Reader) next() error {
	if err := r.sc.next(); err != nil {
		return err
	}
	if err := r.sc.whole(); err != nil {
		return err
	}
	if err := checkFirst(r.sc.path, r.sc.start, r.sc.h, r.firstTime); err != nil {
		return err
	}
	r.rest = r.sc.h.Bytes()
	return r.check(r.sc.h)
}

// Err returns the error that has stopped the Reader before the end of the segment.
func (r *Reader) Err() error {
	if errors.Is(r.err, io.EOF) {
		return nil
	}
	return r.err
}

// reopened has a segment's file open only during a read.
type reopened struct {
	l *Log
	s *segment
}

// ReadAt implements io.ReaderAt.
func (f reopened) ReadAt(p []byte, off int64) (int, error) {
	h, err := f.l.open(f.s)
	if err != nil {
		return 0, err
	}
	defer f.l.handles.release(h)
	return h.file.ReadAt(p, off)
}
