package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"chronik/internal/schema"
	"chronik/internal/schema/walk"
)

// AppendName implements walk.Checker. A value of a union has the name of its branch. A primitive, an
// array and a map are named after their kind, such as "string".
func (s *parsedSchema) AppendName(to, payload []byte) []byte {
	t := s.root
	if n, size := binary.Varint(payload); size > 0 && uint64(n) < uint64(len(t.branches)) {
		t = t.branches[n]
	}
	if t.kind == kindUnion { // the payload names no branch
		return to
	}
	if !t.kind.named() {
		return append(to, t.kind.String()...)
	}
	if t.name.space != "" {
		to = append(append(to, t.name.space...), '.')
	}
	return append(to, t.name.short...)
}

// Check implements walk.Checker. It accepts what Decode accepts, except strings that are not UTF-8. A valid payload
// needs no allocation.
func (s *parsedSchema) Check(payload []byte, work *walk.Budget) error {
	if s.root.kind == kindBytes { // Confluent's serializers write such a value without its length.
		return nil
	}
	c := checker{decoder: decoder{in: payload}, work: *work}
	err := c.check(s.root, 0)
	*work = c.work
	if err != nil {
		at := s.place()
		for _, name := range slices.Backward(c.way) {
			at = at.To(".", name)
		}
		return &walk.Violation{Field: at.String(), Err: at.Errorf("%w", err)}
	}
	if len(c.in) > 0 {
		return fmt.Errorf("the value ends after %d of %d bytes", len(payload)-len(c.in), len(payload))
	}
	return nil
}

// checker reads a value without printing it.
type checker struct {
	decoder
	work walk.Budget
}

var errNotUTF8 = errors.New("the string is not valid UTF-8")

func (c *checker) check(t *node, depth int) (err error) {
	c.work-- // a value that takes no bytes must not repeat without end
	if c.work < 0 {
		return walk.ErrTooMuchWork
	}
	if depth > schema.MaxDepth {
		return fmt.Errorf("the value has more than %d levels", schema.MaxDepth)
	}
	switch t.kind {
	case kindNull:
	case kindString:
		err = c.checkString()
	case kindBoolean:
		if len(c.in) > 0 && c.in[0] > 1 {
			return fmt.Errorf("the byte %d is not a boolean", c.in[0])
		}
		_, err = c.take(1)
	case kindFloat:
		_, err = c.take(4)
	case kindDouble:
		_, err = c.take(8)
	case kindFixed:
		_, err = c.take(int64(t.size))
	case kindRecord:
		for i := range t.fields {
			if err := c.check(t.fields[i].typ, depth+1); err != nil {
				c.way = append(c.way, t.fields[i].name)
				return err
			}
		}
	case kindArray, kindMap:
		err = c.checkBlocks(t, depth)
	default:
		err = c.checkNumbered(t, depth)
	}
	return err
}

func (c *checker) checkString() error {
	n, err := c.long()
	if err != nil {
		return err
	}
	text, err := c.take(n)
	if !utf8.Valid(text) {
		return errNotUTF8
	}
	return err
}

// checkNumbered checks the types that begin with a number.
func (c *checker) checkNumbered(t *node, depth int) error {
	n, err := c.long()
	switch {
	case err != nil || t.kind == kindLong:
	case t.kind == kindBytes:
		_, err = c.take(n)
	case t.kind == kindUnion && uint64(n) < uint64(len(t.branches)):
		err = c.check(t.branches[n], depth)
	case t.kind == kindUnion:
		err = fmt.Errorf("the union has no type with the index %d", n)
	case t.kind == kindEnum && uint64(n) >= uint64(len(t.symbols)):
		err = fmt.Errorf("%s has no symbol with the index %d", t, n)
	case t.kind == kindInt && n != int64(int32(n)):
		err = fmt.Errorf("%d does not fit into an int", n)
	}
	return err
}

// checkBlocks checks an array or a map.
func (c *checker) checkBlocks(t *node, depth int) error {
	for {
		count, err := c.blockCount()
		if err != nil || count == 0 {
			return err
		}
		for range count {
			if t.kind == kindMap {
				err = c.checkString()
			}
			if err == nil {
				err = c.check(t.element, depth+1)
			}
			if err != nil {
				return err
			}
		}
	}
}
