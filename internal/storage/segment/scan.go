package segment

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// scanner walks the batches of a file from pos to end through one buffer. A
// batch whose bytes are not asked for is stepped over without being read.
type scanner struct {
	r    io.ReaderAt
	path string
	pos  int64 // of the batch to come
	end  int64 // no batch goes beyond
	want int64 // the base offset it must have

	buf []byte // buf[:n] are the file's bytes from at
	at  int64
	n   int

	h     record.Batch // the current batch's header
	start int64        // its position

	// sums makes next fail at the batches of another partition.
	sums sumCheck
}

// newScanner reads in steps of chunk bytes. want is the base offset at pos.
func newScanner(r io.ReaderAt, path string, pos, end, want int64, chunk int) *scanner {
	return &scanner{
		r:    r,
		path: path,
		pos:  pos,
		end:  end,
		want: want,
		buf:  bytepool.Get(int(min(int64(chunk), max(end-pos, record.HeaderSize)))),
	}
}

// close gives the buffer back for reuse. Without it, the garbage collector gets the buffer.
func (s *scanner) close() { bytepool.Put(s.buf) }

// next steps to the next batch. It returns io.EOF at the end, or an ErrCorrupt with file and byte.
func (s *scanner) next() error {
	if s.pos >= s.end {
		return io.EOF
	}
	b, err := s.bytes(s.pos, record.HeaderSize)
	if err != nil {
		return err
	}
	h, err := checkHeader(s.path, s.pos, b, s.end, s.want)
	if err != nil {
		return err
	}
	if s.pos >= s.sums.passed {
		if err := s.sums.check(s.pos, s.pos+1, s.buf[:s.n], s.at); err != nil {
			return err
		}
	}
	s.h, s.start = h, s.pos
	s.pos += int64(h.Size())
	s.want = h.NextOffset()
	return nil
}

// batch returns the current batch's bytes, valid until the next call.
func (s *scanner) batch() ([]byte, error) { return s.bytes(s.start, s.h.Size()) }

// checked is batch with the CRC verified.
func (s *scanner) checked() ([]byte, error) {
	b, err := s.batch()
	if err != nil {
		return nil, err
	}
	return b, checkCRC(s.path, s.start, b)
}

// whole makes h the whole current batch, with the CRC verified, instead of its header.
func (s *scanner) whole() error {
	b, err := s.checked()
	if err != nil {
		return err
	}
	s.h, err = record.Header(b)
	return err
}

// bytes returns n bytes at pos. pos+n <= end holds for every caller, so the
// buffer never outgrows the file.
func (s *scanner) bytes(pos int64, n int) ([]byte, error) {
	if pos+int64(n) > s.end {
		return nil, corrupt(s.path, pos, errShort(n, s.end-pos))
	}
	var have []byte
	if off := pos - s.at; off >= 0 && off < int64(s.n) {
		have = s.buf[off:s.n]
	}
	if n <= len(have) {
		return have[:n], nil
	}
	if n > len(s.buf) {
		defer bytepool.Put(s.buf) // after have is copied
		s.buf = bytepool.Get(n)
	}
	s.at, s.n = pos, copy(s.buf, have)
	got, err := s.r.ReadAt(s.buf[s.n:min(int64(len(s.buf)), s.end-pos)], pos+int64(s.n))
	s.n += got
	if s.n < n {
		return nil, readError(s.path, pos, n, s.n, err)
	}
	return s.buf[:n], nil
}

// checkHeader reads a batch header at pos of a file whose batches end at end.
// want is the base offset it must carry.
func checkHeader(path string, pos int64, b []byte, end, want int64) (record.Batch, error) {
	h, err := record.Header(b)
	if err != nil {
		return h, corrupt(path, pos, err)
	}
	if size := int64(h.Size()); size > end-pos {
		return h, corrupt(path, pos, errShort(int(size), end-pos))
	}
	if h.BaseOffset() != want {
		return h, corrupt(path, pos, fmt.Errorf("base offset %d, want %d", h.BaseOffset(), want))
	}
	if h.NextOffset() <= want {
		return h, corrupt(path, pos, fmt.Errorf("offset overflow at %d", want))
	}
	return h, nil
}

// checkFirst verifies that a batch at the beginning of a file has the timestamp that the log has noted for it. All
// partitions begin with the offset 0, so a misdirected write fits there best. Unlike the sums, this check needs no index.
// An empty batch has no timestamp.
func checkFirst(path string, pos int64, h record.Batch, firstTime int64) error {
	if got := h.MaxTimestamp(); pos == 0 && got != firstTime && got != math.MinInt64 {
		return corrupt(path, pos, fmt.Errorf("timestamp %d, the first batch of this segment has %d", got, firstTime))
	}
	return nil
}

// checkCRC verifies the one batch in b, which lies at pos.
func checkCRC(path string, pos int64, b []byte) error {
	_, n, err := record.ParseBatch(b)
	if err == nil && n != len(b) {
		err = errShort(n, int64(len(b)))
	}
	if err != nil {
		return corrupt(path, pos, err)
	}
	return nil
}

func isNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }

func errShort(want int, have int64) error {
	return fmt.Errorf("batch of %d bytes, %d are there", want, have)
}

func corrupt(path string, pos int64, err error) error {
	if errors.Is(err, record.ErrUnsupportedMagic) { // segments have no old formats, but a zeroed header looks like one
		err = fmt.Errorf("%w: %w", record.ErrCorrupt, err)
	}
	return fmt.Errorf("%w: %s: byte %d: %w", ErrCorrupt, path, pos, err)
}

// readError separates a file that is too short (corrupt), a lost sector, and other errors.
func readError(path string, pos int64, want, got int, err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return corrupt(path, pos+int64(got), fmt.Errorf("file ends: %d of %d bytes", got, want))
	}
	err = fmt.Errorf("read %s: byte %d: %w", path, pos, err)
	if vfs.IsUnreadable(err) {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return err
}
