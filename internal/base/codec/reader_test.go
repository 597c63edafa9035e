package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"testing"

	"chronik/internal/base/testkit"
)

var errCorrupt = errors.New("test: corrupt")

func TestReaderReadsEveryKindOfField(t *testing.T) {
	be := binary.BigEndian
	b := []byte{'m', 'a', 7, 3}
	b = be.AppendUint64(be.AppendUint32(be.AppendUint16(b, 500), 70_000), 1<<40)
	b = binary.AppendUvarint(binary.AppendUvarint(b, 5), math.MaxUint64)
	b = binary.AppendVarint(binary.AppendVarint(b, -3), math.MinInt64)
	b = append(b, "raw"+"\x02u8"+"\x00\x00\x00\x03u32"+"\x06varint"...)
	b = append(be.AppendUint32(b, 2), 2, 'a', 'b')

	r := NewReader(b, errCorrupt)
	r.Magic("ma")
	r.Version(7)
	same := func(got, want any) {
		t.Helper()
		if got != want {
			t.Errorf("got %v, want %v, before byte %d", got, want, r.Offset())
		}
	}
	same(r.U8(""), uint8(3))
	same(r.U16(""), uint16(500))
	same(r.U32(""), uint32(70_000))
	same(r.U64(""), uint64(1<<40))
	same(r.Uvarint(""), uint64(5))
	same(r.Uvarint(""), uint64(math.MaxUint64))
	same(r.Varint(""), int64(-3))
	same(r.Varint(""), int64(math.MinInt64))
	same(string(r.Bytes(3, "")), "raw")
	same(string(r.Bytes8("")), "u8")
	same(string(r.Bytes32(3, "")), "u32")
	same(string(r.BytesUvarint(6, "")), "varint")
	same(r.Len(), 7)
	same(r.Count32(1, ""), 2)
	same(r.CountUvarint(1, ""), 2)
	last := r.Bytes(2, "")
	same(string(last), "ab")
	same(cap(last), 2)
	if err := r.End(); err != nil {
		t.Error(err)
	}
}

func TestReaderNamesTheFirstFailure(t *testing.T) {
	for name, c := range map[string]struct {
		in   string
		read func(*Reader)
	}{
		"byte":    {"a", func(r *Reader) { r.U8("x"); r.U8("size") }},
		"16 bits": {"a", func(r *Reader) { r.U16("size") }},
		"32 bits": {"abc", func(r *Reader) { r.U32("size") }},
		"64 bits": {"abcdefg", func(r *Reader) { r.U64("size") }},
		"shorter later": {
			"abc", func(r *Reader) { r.U32("first"); r.U8("second"); r.Fail(0, "third") },
		},
		"no name":     {"", func(r *Reader) { r.U8("") }},
		"varint ends": {"\x80", func(r *Reader) { r.Uvarint("n") }},
		"varint overflows": {
			"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02", func(r *Reader) { r.Varint("n") },
		},
		"varint too long": {
			"\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x00", func(r *Reader) { r.Uvarint("n") },
		},
		"huge length": {
			"abc", func(r *Reader) { r.Bytes(math.MaxUint64, "key") },
		},
		"length of 8 bits": {"\x02a", func(r *Reader) { r.Bytes8("key") }},
		"over the limit": {
			"\x00\x00\x00\x02ab", func(r *Reader) { r.Bytes32(1, "key") },
		},
		"varint limit": {
			"\x02ab", func(r *Reader) { r.BytesUvarint(1, "key") },
		},
		"count": {
			"\x00\x00\x00\x02abc", func(r *Reader) { r.Count32(2, "members") },
		},
		"varint count": {
			"a\x02abc", func(r *Reader) { r.U8("x"); r.CountUvarint(2, "members") },
		},
		"wrong value":   {"ab", func(r *Reader) { r.U8("x"); r.Fail(0, "color %d", 9) }},
		"left over":     {"abc", func(r *Reader) { r.U8("x") }},
		"magic":         {"abd", func(r *Reader) { r.Magic("abc") }},
		"magic ends":    {"ab", func(r *Reader) { r.Magic("abc") }},
		"older version": {"\x01", func(r *Reader) { r.Version(2) }},
	} {
		r := NewReader([]byte(c.in), errCorrupt)
		c.read(&r)
		err := r.End()
		if !errors.Is(err, errCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
		testkit.GoldenErr(t, name, err)
		reads := r.Len() != 0 || r.U8("x") != 0 || r.Bytes(1, "x") != nil
		if reads || !r.Failed() || !errors.Is(r.Err(), err) {
			t.Errorf("%s: the reader goes on after its failure", name)
		}
	}
}

func TestNewerVersionIsNotOnlyCorruption(t *testing.T) {
	r := NewReader([]byte{3, 1}, errCorrupt)
	r.Version(2)
	if err := r.Err(); !errors.Is(err, ErrNewer) || !errors.Is(err, errCorrupt) {
		t.Error(err)
	}
	if err := CheckVersion(1, 2); err == nil || errors.Is(err, ErrNewer) {
		t.Errorf("an older version: %v", err)
	}
}

// FuzzReader runs a list of reads, the first input, on the second, and compares each result with
// encoding/binary.
func FuzzReader(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10},
		[]byte("\x01\x02\x03 some input that is long enough for a few of the reads"))
	f.Add([]byte{4, 4, 4, 0}, []byte("\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x80\x00\x80"))
	f.Fuzz(func(t *testing.T, reads, b []byte) {
		defer testkit.Bound(t, len(reads)+len(b))()
		r := NewReader(b, errCorrupt)
		for _, kind := range reads {
			at := r.Offset()
			got, want, n := readBoth(&r, kind, b[at:])
			if r.Failed() {
				if n > 0 || r.Len() != 0 || r.Offset() > len(b) || !errors.Is(r.End(), errCorrupt) {
					t.Fatalf("read %d at byte %d failed: %v, %d bytes fit", kind, at, r.Err(), n)
				}
				return
			}
			if n <= 0 || r.Offset() != at+n || !bytes.Equal(got, want) {
				t.Fatalf("read %d at byte %d: %x up to byte %d, want %x of %d bytes", kind, at, got, r.Offset(), want,
					n)
			}
		}
		if err := r.End(); (err == nil) != (r.Offset() == len(b)) {
			t.Fatalf("%v at byte %d of %d", err, r.Offset(), len(b))
		}
	})
}

// readBoth reads a field with r, and from b without it. It returns both values, as bytes, and the length of
// the field, which is not positive if b has no such field.
func readBoth(r *Reader, kind byte, b []byte) (got, want []byte, n int) {
	be := binary.BigEndian
	fixed := func(size int) ([]byte, int) {
		if len(b) < size {
			return nil, 0
		}
		return b[:size], size
	}
	prefixed := func(length uint64, head int) ([]byte, int) {
		if head <= 0 || length > uint64(len(b)-head) || length > 100 {
			return nil, 0
		}
		return b[head : head+int(length)], head + int(length)
	}
	switch kind % 9 {
	case 0:
		got = []byte{r.U8("")}
		want, n = fixed(1)
	case 1:
		got = be.AppendUint16(nil, r.U16(""))
		want, n = fixed(2)
	case 2:
		got = be.AppendUint32(nil, r.U32(""))
		want, n = fixed(4)
	case 3:
		got = be.AppendUint64(nil, r.U64(""))
		want, n = fixed(8)
	case 4:
		var v uint64
		v, n = binary.Uvarint(b)
		got, want = be.AppendUint64(nil, r.Uvarint("")), be.AppendUint64(nil, v)
	case 5:
		var v int64
		v, n = binary.Varint(b)
		got, want = be.AppendUint64(nil, uint64(r.Varint(""))), be.AppendUint64(nil, uint64(v))
	case 6:
		got = r.BytesUvarint(100, "")
		want, n = prefixed(binary.Uvarint(b))
	case 7:
		got = r.Bytes32(100, "")
		if len(b) >= 4 {
			want, n = prefixed(uint64(be.Uint32(b)), 4)
		}
	case 8:
		count := r.CountUvarint(3, "")
		got = be.AppendUint64(nil, uint64(count))
		var v uint64
		if v, n = binary.Uvarint(b); n > 0 && v > uint64(len(b)-n)/3 {
			n = 0
		}
		want = be.AppendUint64(nil, v)
	}
	return got, want, n
}

var sink uint64

// BenchmarkReader reads the kinds of fields that entries of the log and Raft messages have.
func BenchmarkReader(b *testing.B) {
	in := bytes.Repeat([]byte{5}, 4096)
	b.Run("fixed", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			r := NewReader(in, errCorrupt)
			for r.Len() >= 18 {
				sink += uint64(r.U32("size")) + uint64(r.U8("type")) + r.U64("term") + uint64(len(r.Bytes(5, "data")))
			}
		}
	})
	b.Run("varint", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			r := NewReader(in, errCorrupt)
			for r.Len() >= 10 {
				sink += uint64(r.U8("type")) + r.Uvarint("term") + r.Uvarint("index")
				sink += uint64(len(r.Bytes(r.Uvarint("size"), "data")))
			}
		}
	})
}
