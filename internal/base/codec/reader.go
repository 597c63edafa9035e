package codec

import (
	"encoding/binary"
	"fmt"
)

// A Reader takes fields from the front of a byte slice. Each read has the name of its field, for the error.
// After the first failure every read returns zero.
type Reader struct {
	// buf[off:] is not read yet. A failure cuts buf at off, so that nothing is left.
	buf []byte
	off int
	// size is the length of the whole input.
	size int
	// failed is set by the first failure. field is then the name of the field that did not fit, and err the
	// error of Fail, or the one that Err made of field.
	failed bool
	field  string
	err    error
	// corrupt is wrapped by every error.
	corrupt error
}

// NewReader returns a reader of b. Its errors wrap corrupt.
func NewReader(b []byte, corrupt error) Reader {
	return Reader{buf: b, size: len(b), corrupt: corrupt}
}

// Offset returns the position of the next byte in the input.
func (r *Reader) Offset() int { return r.off }

// Len returns how many bytes are left, which is none after a failure.
func (r *Reader) Len() int { return len(r.buf) - r.off }

// Failed reports whether a field did not fit or Fail was called.
func (r *Reader) Failed() bool { return r.failed }

// stop ends the reader at a field that does not fit. It only keeps the name, because a call that makes the
// error here would keep the reads from being inlined.
func (r *Reader) stop(field string) {
	if !r.failed {
		r.failed, r.field, r.buf = true, field, r.buf[:r.off]
	}
}

// Fail records that the field at byte at, which was read already, has a wrong value. The message may wrap an
// error with %w. Only the first failure is kept.
func (r *Reader) Fail(at int, format string, args ...any) {
	if r.failed {
		return
	}
	r.stop("")
	r.err = fmt.Errorf("%w at byte %d of %d: %w", r.corrupt, at, r.size, fmt.Errorf(format, args...))
}

// Err returns the first failure, or nil.
func (r *Reader) Err() error {
	if r.failed && r.err == nil {
		r.err = fmt.Errorf("%w at byte %d of %d: %s does not fit", r.corrupt, r.off, r.size, r.field)
	}
	return r.err
}

// End returns the first failure. Bytes that are left are one.
func (r *Reader) End() error {
	if n := r.Len(); n > 0 {
		r.Fail(r.off, "%d bytes too many", n)
	}
	return r.Err()
}

// Version reads a byte, which must be the known version.
func (r *Reader) Version(known uint8) {
	at := r.off
	v := r.U8("version")
	if !r.Failed() {
		if err := CheckVersion(int(v), int(known)); err != nil {
			r.Fail(at, "%w", err)
		}
	}
}

// Magic reads the bytes that a format begins with, and compares them.
func (r *Reader) Magic(magic string) {
	at := r.off
	if got := r.Bytes(uint64(len(magic)), "magic"); !r.failed && string(got) != magic {
		r.Fail(at, "magic %q is not %q", got, magic)
	}
}

// Flag reads a byte that is 0 or 1.
func (r *Reader) Flag(field string) bool {
	at := r.off
	b := r.U8(field)
	if b > 1 {
		r.Fail(at, "%s is %d, not 0 or 1", field, b)
	}
	return b == 1
}

// U8 reads a byte.
func (r *Reader) U8(field string) uint8 {
	if r.off >= len(r.buf) {
		r.stop(field)
		return 0
	}
	r.off++
	return r.buf[r.off-1]
}

// U16 reads a big-endian number.
func (r *Reader) U16(field string) uint16 {
	if len(r.buf)-r.off < 2 {
		r.stop(field)
		return 0
	}
	r.off += 2
	return binary.BigEndian.Uint16(r.buf[r.off-2:])
}

// U32 reads a big-endian number.
func (r *Reader) U32(field string) uint32 {
	if len(r.buf)-r.off < 4 {
		r.stop(field)
		return 0
	}
	r.off += 4
	return binary.BigEndian.Uint32(r.buf[r.off-4:])
}

// U64 reads a big-endian number.
func (r *Reader) U64(field string) uint64 {
	if len(r.buf)-r.off < 8 {
		r.stop(field)
		return 0
	}
	r.off += 8
	return binary.BigEndian.Uint64(r.buf[r.off-8:])
}

// Uvarint reads a number of up to ten bytes.
func (r *Reader) Uvarint(field string) uint64 {
	var v uint64
	var shift uint
	for i := r.off; i < len(r.buf); i++ {
		b := r.buf[i]
		if b < 0x80 {
			if shift == 63 && b > 1 {
				break
			}
			r.off = i + 1
			return v | uint64(b)<<shift
		}
		if shift == 63 {
			break
		}
		v |= uint64(b&0x7f) << shift
		shift += 7
	}
	r.stop(field)
	return 0
}

// Varint reads a signed number of up to ten bytes.
func (r *Reader) Varint(field string) int64 {
	u := r.Uvarint(field)
	return int64(u>>1) ^ -int64(u&1)
}

// Bytes returns the next n bytes, which are part of the input.
func (r *Reader) Bytes(n uint64, field string) []byte {
	if n > uint64(len(r.buf)-r.off) {
		r.stop(field)
		return nil
	}
	at := r.off
	r.off += int(n)
	return r.buf[at:r.off:r.off]
}

// Bytes8 reads a length of one byte and that many bytes.
func (r *Reader) Bytes8(field string) []byte {
	return r.Bytes(uint64(r.U8(field)), field)
}

// Bytes32 reads a length of four bytes and that many bytes, at most limit.
func (r *Reader) Bytes32(limit int, field string) []byte {
	at := r.off
	return r.limited(at, uint64(r.U32(field)), limit, field)
}

// BytesUvarint reads a length, which is a varint, and that many bytes, at most limit.
func (r *Reader) BytesUvarint(limit int, field string) []byte {
	at := r.off
	return r.limited(at, r.Uvarint(field), limit, field)
}

func (r *Reader) limited(at int, n uint64, limit int, field string) []byte {
	if n > uint64(limit) {
		r.Fail(at, "%s of %d bytes, at most %d", field, n, limit)
	}
	return r.Bytes(n, field)
}

// Count32 reads from four bytes how many elements follow. Each takes at least size bytes.
func (r *Reader) Count32(size int, field string) int {
	at := r.off
	return r.count(at, uint64(r.U32(field)), size, field)
}

// CountUvarint reads from a varint how many elements follow. Each takes at least size bytes.
func (r *Reader) CountUvarint(size int, field string) int {
	at := r.off
	return r.count(at, r.Uvarint(field), size, field)
}

func (r *Reader) count(at int, n uint64, size int, field string) int {
	if n > uint64(r.Len()/size) {
		r.Fail(at, "%d %s in %d bytes", n, field, r.Len())
		return 0
	}
	return int(n)
}

// AppendBytes appends bytes as BytesUvarint reads them: with their length in front.
func AppendBytes[T string | []byte](b []byte, v T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

// AppendFlag appends the byte that Reader.Flag reads.
func AppendFlag(b []byte, on bool) []byte {
	if on {
		return append(b, 1)
	}
	return append(b, 0)
}
