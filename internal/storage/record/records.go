package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
)

// Record is one record of a batch. Key, Value and Headers alias the batch or a scratch buffer. They are valid until the
// callback returns. A nil Key or Value is Kafka's null; an empty one is not nil.
type Record struct {
	Offset      int64 // absolute: base offset + OffsetDelta
	OffsetDelta int32
	Timestamp   int64 // ms since 1970, or NoTimestamp
	Key         []byte
	Value       []byte
	Headers     []HeaderField
}

// HeaderField is one header of a record. A nil Value is null.
type HeaderField struct {
	Key   string
	Value []byte
}

// ForEach calls fn for every record of the whole batches in b, in offset order, including control
// records. An error of fn ends the walk and is returned unchanged. Checksums are not verified:
// ParseBatch does that. The limit for the decompressed size of a batch is DefaultMaxDecompressed.
func ForEach(b []byte, fn func(Record) error) error {
	for at := 0; at < len(b); {
		h, err := Header(b[at:])
		if err == nil && h.Size() > len(b)-at {
			err = fmt.Errorf("%w: %d of %d bytes", ErrShort, len(b)-at, h.Size())
		}
		if err != nil {
			return fmt.Errorf("batch at byte %d: %w", at, err)
		}
		if err := h.ForEach(fn); err != nil {
			return err
		}
		at += h.Size()
	}
	return nil
}

// ForEach calls fn for every record of the batch. See the function ForEach.
func (b Batch) ForEach(fn func(Record) error) error { return b.each(true, fn) }

// ForEachPlain is ForEach for records without their headers.
func (b Batch) ForEachPlain(fn func(Record) error) error { return b.each(false, fn) }

// Backward is ForEach from the last record to the first one.
func (b Batch) Backward(fn func(Record) error) error {
	return b.withBody(func(body []byte) error {
		var starts []int
		d := decoder{b: body}
		var r Record
		for i := range b.NumRecords() {
			starts = append(starts, d.at)
			if _, ok := d.deltas(&r); !ok {
				return b.malformed(i, starts[i])
			}
		}
		if err := b.checkEnd(&d); err != nil {
			return err
		}
		for i, at := range slices.Backward(starts) {
			d.at = at
			rest, _ := d.deltas(&r)
			if in := (decoder{b: rest}); !in.plain(&r) || !in.headers(&r) {
				return b.malformed(int32(i), at)
			}
			b.locate(&r)
			if err := fn(r); err != nil {
				return err
			}
		}
		return nil
	})
}

// withBody calls fn with the bytes of the records, which are not compressed.
func (b Batch) withBody(fn func(body []byte) error) error {
	if len(b.b) < b.Size() {
		return fmt.Errorf("%w: %d of %d bytes", ErrShort, len(b.b), b.Size())
	}
	body := b.b[HeaderSize:]
	if c := b.Codec(); c != None {
		buf := getBuffer()
		defer putBuffer(buf)
		out, err := Decompress((*buf)[:0], body, c, DefaultMaxDecompressed)
		if err != nil {
			return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
		}
		*buf, body = out, out
	}
	return fn(body)
}

func (b Batch) each(headers bool, fn func(Record) error) error {
	return b.withBody(func(body []byte) error { return b.eachIn(body, headers, fn) })
}

func (b Batch) eachIn(body []byte, headers bool, fn func(Record) error) error {
	d := decoder{b: body}
	var r Record
	for i := range b.NumRecords() {
		at := d.at
		rest, ok := d.deltas(&r)
		if in := (decoder{b: rest}); !ok || !in.plain(&r) || (headers && !in.headers(&r)) {
			return b.malformed(i, at)
		}
		b.locate(&r)
		if err := fn(r); err != nil {
			return err
		}
	}
	return b.checkEnd(&d)
}

func (b Batch) malformed(i int32, at int) error {
	return fmt.Errorf("%w: batch at offset %d: record %d of %d, at byte %d of the records, is malformed",
		ErrInvalidRecord, b.BaseOffset(), i, b.NumRecords(), at)
}

func (b Batch) checkEnd(d *decoder) error {
	if d.at != len(d.b) {
		return fmt.Errorf("%w: batch at offset %d: %d bytes behind the last record", ErrInvalidRecord, b.BaseOffset(),
			len(d.b)-d.at)
	}
	return nil
}

var buffers = sync.Pool{New: func() any { b := make([]byte, 0, 64<<10); return &b }}

func getBuffer() *[]byte { return buffers.Get().(*[]byte) }

func putBuffer(b *[]byte) {
	if cap(*b) <= maxPooledBuffer {
		buffers.Put(b)
	}
}

// decoder reads records from bytes. at is the next byte. A read beyond the end fails and does not change at.
type decoder struct {
	b  []byte
	at int
}

// varint reads a zigzag varint that fits into 32 bits. Most have one or two bytes.
func (d *decoder) varint() (int, bool) {
	if rest := d.b[d.at:]; len(rest) > 1 {
		if u := uint(rest[0]); u < 0x80 {
			d.at++
			return int(u>>1) ^ -int(u&1), true
		}
		if rest[1] < 0x80 {
			u := uint(rest[0]&0x7f) | uint(rest[1])<<7
			d.at += 2
			return int(u>>1) ^ -int(u&1), true
		}
	}
	v, n := binary.Varint(d.b[d.at:])
	if n <= 0 || n > binary.MaxVarintLen32 || v < math.MinInt32 || v > math.MaxInt32 {
		return 0, false
	}
	d.at += n
	return int(v), true
}

func (d *decoder) varlong() (int64, bool) {
	v, n := binary.Varint(d.b[d.at:])
	if n <= 0 {
		return 0, false
	}
	d.at += n
	return v, true
}

// bytes reads a length and that many bytes; a negative length is null.
func (d *decoder) bytes() ([]byte, bool) {
	n, ok := d.varint()
	if !ok || n > len(d.b)-d.at {
		return nil, false
	}
	if n < 0 {
		return nil, true
	}
	v := d.b[d.at : d.at+n : d.at+n]
	d.at += n
	return v, true
}

// deltas reads the record at d.at up to its key: r gets the deltas. rest are its other bytes, which plain and headers
// read.
func (d *decoder) deltas(r *Record) (rest []byte, ok bool) {
	size, ok := d.varint()
	if !ok || size < 1 || size > len(d.b)-d.at {
		return nil, false
	}
	in := decoder{b: d.b[:d.at+size], at: d.at + 1} // after the attributes, of which no bit is in use
	if r.Timestamp, ok = in.varlong(); !ok {
		return nil, false
	}
	delta, ok := in.varint()
	r.OffsetDelta = int32(delta)
	d.at += size
	return in.b[in.at:], ok
}

// plain reads the key and the value.
func (d *decoder) plain(r *Record) (ok bool) {
	if r.Key, ok = d.bytes(); !ok {
		return false
	}
	r.Value, ok = d.bytes()
	return ok
}

// headers reads the headers, which must end the record. Headers of r are used again.
func (d *decoder) headers(r *Record) bool {
	n, ok := d.varint()
	if !ok || n < 0 || n > len(d.b)-d.at {
		return false
	}
	r.Headers = r.Headers[:0]
	for range n {
		key, ok := d.bytes()
		if !ok || key == nil {
			return false
		}
		value, ok := d.bytes()
		if !ok {
			return false
		}
		r.Headers = append(r.Headers, HeaderField{Key: string(key), Value: value})
	}
	return d.at == len(d.b)
}

// scanner walks the framing of records in bytes, or in the output of a decompressor with
// a small window. It does not keep the records.
type scanner struct {
	window   []byte
	pos, end int       // window[pos:end] is unread
	r        io.Reader // nil if the window has all bytes
	read     int64     // bytes read so far
	limit    int64     // no record of r may end after it, so a refused record is not read
	err      error     // the error that ended the walk; io.EOF at the end of r
}

// fill makes at least one byte available, or sets err.
func (s *scanner) fill() bool {
	for s.pos == s.end && s.err == nil {
		if s.r == nil {
			s.err = io.EOF
			break
		}
		var n int
		n, s.err = s.r.Read(s.window)
		s.pos, s.end = 0, n
		if n > 0 && errors.Is(s.err, io.EOF) {
			s.err = nil // the next read returns it again
		}
	}
	return s.pos < s.end
}

func (s *scanner) byte() (byte, bool) {
	if s.pos == s.end && !s.fill() {
		return 0, false
	}
	c := s.window[s.pos]
	s.pos++
	s.read++
	return c, true
}

func (s *scanner) varlong() (int64, bool) {
	var u uint64
	for shift := 0; shift < 64; shift += 7 {
		c, ok := s.byte()
		if !ok || (shift == 63 && c > 1) {
			return 0, false
		}
		u |= uint64(c&0x7f) << shift
		if c < 0x80 {
			return int64(u>>1) ^ -int64(u&1), true
		}
	}
	return 0, false
}

func (s *scanner) varint() (int64, bool) {
	start := s.read
	v, ok := s.varlong()
	return v, ok && s.read-start <= binary.MaxVarintLen32 && v >= math.MinInt32 && v <= math.MaxInt32
}

func (s *scanner) skip(n int64) bool {
	for n > 0 {
		if s.pos == s.end && !s.fill() {
			return false
		}
		k := min(n, int64(s.end-s.pos))
		s.pos += int(k)
		s.read += k
		n -= k
	}
	return true
}

// field skips a length and its bytes, which must end at or before stop.
func (s *scanner) field(stop int64, nullable bool) (null, ok bool) {
	n, ok := s.varint()
	if !ok || n > stop-s.read || (n < 0 && !nullable) {
		return false, false
	}
	return n < 0, s.skip(n)
}

// scanned has the fields of one record that Validate needs.
type scanned struct {
	timestampDelta int64
	offsetDelta    int64
	nullKey        bool
}

// record walks one record. It returns false if its framing is wrong, or if err is set.
func (s *scanner) record() (r scanned, ok bool) {
	d := decoder{b: s.window[s.pos:s.end]}
	whole, _ := d.bytes()
	if len(whole) == 0 || (s.r != nil && s.read+int64(d.at) > s.limit) {
		return s.recordInPieces()
	}
	s.next(d.at)
	var v View
	ok = v.read(whole)
	return v.scanned(), ok
}

// recordInPieces is record for one that may reach beyond the window or the limit.
func (s *scanner) recordInPieces() (r scanned, ok bool) {
	size, ok := s.varint()
	if !ok || size < 0 {
		return r, false
	}
	stop := s.read + size
	if s.r != nil && stop > s.limit {
		s.err = errLimit(int(s.limit))
		return r, false
	}
	if _, ok = s.byte(); !ok {
		return r, false
	}
	if r.timestampDelta, ok = s.varlong(); !ok {
		return r, false
	}
	if r.offsetDelta, ok = s.varint(); !ok {
		return r, false
	}
	if r.nullKey, ok = s.field(stop, true); !ok {
		return r, false
	}
	if _, ok = s.field(stop, true); !ok {
		return r, false
	}
	headers, ok := s.varint()
	if !ok || headers < 0 || headers > stop-s.read {
		return r, false
	}
	for range headers {
		if _, ok = s.field(stop, false); !ok {
			return r, false
		}
		if _, ok = s.field(stop, true); !ok {
			return r, false
		}
	}
	return r, s.read == stop
}
