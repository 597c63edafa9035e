package avro

import (
	"errors"
	"math"
	"strings"

	"chronik/internal/schema"
)

// Fields has the names in the paths of a search. Its zero value stands for all fields.
type Fields struct {
	// inner are the names that paths lead through, and last are those at which they end.
	inner, last []string
	// all: a path has no name, so it means the value itself or one of its elements.
	all bool
}

// Add adds a path, which has names and positions with dots between them.
func (f *Fields) Add(path string) {
	names := strings.Split(path, ".")
	for n := len(names) - 1; n >= 0; n-- {
		if checkName(names[n]) == nil {
			f.inner = append(f.inner, names[:n]...)
			f.last = append(f.last, names[n])
			return
		}
	}
	f.all = true
}

// DecodeFields is DecodeInto, but it may leave out the fields of records that no path leads to. It checks these like
// the others, except that they count less towards the limit for the size of the JSON.
func (s *parsedSchema) DecodeFields(buffer, payload []byte, fields *Fields) ([]byte, error) {
	if fields == nil || fields.all || len(fields.last) == 0 || s.root.kind == kindBytes {
		return s.DecodeInto(buffer, payload)
	}
	d := newDecoder(buffer, payload)
	d.only = fields
	if d.value(s.root, 0) != nil || len(d.in) > 0 {
		return s.DecodeInto(buffer, payload) // which names the fault and its place
	}
	return d.out, nil
}

// errSkipped stands for each fault in a value that is skipped.
var errSkipped = errors.New("a value is not valid")

// skip reads a value without printing it. It is many times faster than value.
func (d *decoder) skip(t *node, depth int) error {
	d.limit-- // a value that takes no bytes must not repeat without end
	if depth > schema.MaxDepth || d.limit < 0 {
		return errSkipped
	}
	var size int64
	switch t.kind {
	case kindNull:
	case kindString:
		// Most strings have a length of one byte, whose lowest bit is the sign.
		if in := d.in; len(in) > 0 && in[0]&0x81 == 0 && int(in[0]>>1) < len(in) {
			d.in = in[1+in[0]>>1:]
			return nil
		}
		return d.skipNumbered(t, depth)
	case kindBoolean:
		size = 1
		if len(d.in) > 0 && d.in[0] > 1 {
			return errSkipped
		}
	case kindFloat:
		size = 4
	case kindDouble:
		size = 8
	case kindFixed:
		size = int64(t.size)
	case kindRecord:
		for i := range t.fields {
			if err := d.skip(t.fields[i].typ, depth+1); err != nil {
				return err
			}
		}
	case kindArray, kindMap:
		return d.skipBlocks(t, depth)
	default:
		return d.skipNumbered(t, depth)
	}
	_, err := d.take(size)
	return err
}

func (d *decoder) skipNumbered(t *node, depth int) error {
	n, err := d.long()
	switch {
	case err != nil:
	case t.kind == kindString || t.kind == kindBytes:
		_, err = d.take(n)
	case t.kind == kindUnion && uint64(n) < uint64(len(t.branches)):
		return d.skip(t.branches[n], depth)
	case t.kind == kindEnum && uint64(n) < uint64(len(t.symbols)):
	case t.kind == kindInt && n >= math.MinInt32 && n <= math.MaxInt32:
	case t.kind != kindLong:
		return errSkipped
	}
	return err
}

// skipBlocks skips an array or a map. It does not use the size of a block, because Decode does not trust that either.
func (d *decoder) skipBlocks(t *node, depth int) error {
	for {
		count, err := d.blockCount()
		if err != nil || count == 0 {
			return err
		}
		for range count {
			if t.kind == kindMap {
				err = d.skipNumbered(primitives["string"], depth)
			}
			if err == nil {
				err = d.skip(t.element, depth+1)
			}
			if err != nil {
				return err
			}
		}
	}
}
