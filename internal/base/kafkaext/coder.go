package kafkaext

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kbin"
)

// structure is a message or a part of one. It lists its fields once, for both directions.
type structure interface{ fields(c *coder) }

// coder reads each field that it is given from src. Without src, it appends the field to dst.
type coder struct {
	src *kbin.Reader
	dst []byte
}

func appendMessage(dst []byte, m structure) []byte {
	c := &coder{dst: dst}
	c.structure(m)
	return c.dst
}

func readMessage(src []byte, m structure) error {
	c := &coder{src: &kbin.Reader{Src: src}}
	c.structure(m)
	return c.src.Complete()
}

func field[T any](c *coder, v *T, read func(*kbin.Reader) T, write func([]byte, T) []byte) {
	if c.src != nil {
		*v = read(c.src)
	} else {
		c.dst = write(c.dst, *v)
	}
}

func (c *coder) flag(v *bool)   { field(c, v, (*kbin.Reader).Bool, kbin.AppendBool) }
func (c *coder) i8(v *int8)     { field(c, v, (*kbin.Reader).Int8, kbin.AppendInt8) }
func (c *coder) i16(v *int16)   { field(c, v, (*kbin.Reader).Int16, kbin.AppendInt16) }
func (c *coder) i32(v *int32)   { field(c, v, (*kbin.Reader).Int32, kbin.AppendInt32) }
func (c *coder) i64(v *int64)   { field(c, v, (*kbin.Reader).Int64, kbin.AppendInt64) }
func (c *coder) text(v *string) { field(c, v, (*kbin.Reader).CompactString, kbin.AppendCompactString) }

// nullableBytes copies what it reads, because a client may reuse the buffer of a response.
func (c *coder) nullableBytes(v *[]byte) {
	read := func(r *kbin.Reader) []byte { return bytes.Clone(r.CompactNullableBytes()) }
	field(c, v, read, kbin.AppendCompactNullableBytes)
}

// structure codes the fields of s, and then its tagged fields. No version has any, so unknown ones are skipped.
func (c *coder) structure(s structure) {
	s.fields(c)

	if c.src == nil {
		c.dst = kbin.AppendUvarint(c.dst, 0)
		return
	}
	for n := c.src.Uvarint(); n > 0 && c.src.Ok(); n-- {
		c.src.Uvarint()
		c.src.Span(int(c.src.Uvarint()))
	}
}

// array codes a list. It grows the list element by element, so that a false count allocates nothing.
func array[S ~[]E, E any](c *coder, list *S, element func(*E)) {
	if c.src == nil {
		c.dst = kbin.AppendCompactArrayLen(c.dst, len(*list))
		for i := range *list {
			element(&(*list)[i])
		}
		return
	}

	*list = nil
	for n := c.src.CompactArrayLen(); n > 0 && c.src.Ok(); n-- {
		*list = append(*list, *new(E))
		element(&(*list)[len(*list)-1])
	}
}

// structures codes a list of structures.
func structures[S ~[]E, E any, P interface {
	*E
	structure
}](c *coder, list *S) {
	array(c, list, func(e *E) { c.structure(P(e)) })
}
