package group

import (
	"errors"
	"math"

	"chronik/internal/base/codec"
)

// ErrCorrupt is wrapped by the errors of every decoder here.
var ErrCorrupt = errors.New("group: corrupt encoding")

// Limits of an entry and of a checkpoint. They bound the memory that a decoder
// allocates; requests are checked against them before they are proposed.
const (
	maxString = math.MaxInt16 // Kafka's own limit for a string
	maxBytes  = 64 << 20
)

// reader is a codec.Reader with the types of this package's encodings.
type reader struct{ codec.Reader }

func newReader(b []byte) reader { return reader{codec.NewReader(b, ErrCorrupt)} }

func (r *reader) int32(field string) int32 {
	at := r.Offset()
	v := r.Varint(field)
	if v < math.MinInt32 || v > math.MaxInt32 {
		r.Fail(at, "%s %d has more than 32 bits", field, v)
		return 0
	}
	return int32(v)
}

func (r *reader) str(field string) string { return string(r.BytesUvarint(maxString, field)) }

// bytes returns a copy, nil if it is empty.
func (r *reader) bytes(field string) []byte {
	return append([]byte(nil), r.BytesUvarint(maxBytes, field)...)
}

// optional reads a string that may be absent.
func (r *reader) optional(field string) *string {
	if !r.Flag(field) {
		return nil
	}
	return new(r.str(field))
}

func appendOptional(b []byte, s *string) []byte {
	if s == nil {
		return append(b, 0)
	}
	return codec.AppendBytes(append(b, 1), *s)
}
