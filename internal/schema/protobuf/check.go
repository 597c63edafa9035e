package protobuf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// AppendName implements walk.Checker.
func (s *parsedSchema) AppendName(to, payload []byte) []byte {
	m, _, err := messageOf(s.recordFile(), payload)
	if err != nil {
		return to
	}
	return append(to, m.FullName()...)
}

// OtherReading implements walk.Ambiguous. The index of a nested message depends on whether the maps before it count.
func (s *parsedSchema) OtherReading(payload []byte) []byte {
	if levels, _ := binary.Varint(payload); levels < 2 { // a file has no maps of its own
		return nil
	}
	other, fields, err := followIndexes(s.recordFile(), payload, declaredMessageAt)
	if err != nil {
		return nil
	}
	if usual, _, _ := messageOf(s.recordFile(), payload); usual == other {
		return nil
	}
	return append(indexesOf(other), fields...)
}

// Check implements walk.Checker. Unknown fields pass, because programs hand them on. A known field with another wire
// type does not: readers would drop it in silence.
func (s *parsedSchema) Check(payload []byte, work *walk.Budget) error {
	m, payload, err := messageOf(s.recordFile(), payload)
	if err != nil {
		return err
	}
	c := checker{work: work}
	if err := c.message(m, payload, 0); err != nil {
		at := &jsontree.Path{Name: string(m.Name())}
		for _, name := range slices.Backward(c.way) {
			at = at.To(".", string(name))
		}
		return &walk.Violation{Field: at.String(), Err: at.Errorf("%w", err)}
	}
	return nil
}

// checker walks the bytes of a message without building it.
type checker struct {
	work *walk.Budget
	way  []protoreflect.Name // the fields around an error, the innermost first
}

var errMalformed = errors.New("a field is malformed, or ends too early")

func (c *checker) message(m protoreflect.MessageDescriptor, b []byte, depth int) error {
	if depth > schema.MaxDepth {
		return fmt.Errorf("the value has more than %d levels", schema.MaxDepth)
	}
	fields := m.Fields()
	seen := map[protowire.Number]bool{} // the required fields
	for len(b) > 0 {
		*c.work -= walk.StepsPerValue
		if *c.work < 0 {
			return walk.ErrTooMuchWork
		}
		number, typ, tagSize := protowire.ConsumeTag(b)
		if tagSize < 0 || number > protowire.MaxValidNumber {
			return errMalformed
		}
		size := protowire.ConsumeFieldValue(number, typ, b[tagSize:])
		if size < 0 {
			return errMalformed
		}
		if f := fields.ByNumber(number); f != nil {
			if err := c.field(f, typ, b[tagSize:tagSize+size], depth); err != nil {
				c.way = append(c.way, f.Name())
				return err
			}
			if f.Cardinality() == protoreflect.Required {
				seen[number] = true
			}
		}
		b = b[tagSize+size:]
	}
	required := m.RequiredNumbers()
	for i := range required.Len() {
		if !seen[required.Get(i)] {
			return fmt.Errorf("the required field %s is missing", fields.ByNumber(required.Get(i)).Name())
		}
	}
	return nil
}

// field checks a value that is well-formed for its wire type.
func (c *checker) field(f protoreflect.FieldDescriptor, typ protowire.Type, value []byte, depth int) error {
	if typ == protowire.BytesType {
		value, _ = protowire.ConsumeBytes(value)
	}
	kind := f.Kind()
	switch want := wireType(kind); {
	case typ != want && typ == protowire.BytesType && f.IsList() && kind != protoreflect.GroupKind:
		return checkNumbers(want, value)
	case typ != want:
		return fmt.Errorf("want the wire type %d for %s, found %d", want, kind, typ)
	case kind == protoreflect.GroupKind:
		*c.work -= walk.Budget(len(value)) // a group has no length, so each level reads it again
		value, _ = protowire.ConsumeGroup(f.Number(), value)
		return c.message(f.Message(), value, depth+1)
	case kind == protoreflect.MessageKind:
		return c.message(f.Message(), value, depth+1)
	case kind == protoreflect.StringKind && f.Syntax() == protoreflect.Proto3 && !utf8.Valid(value):
		return errors.New("the string is not valid UTF-8")
	}
	return nil
}

// checkNumbers checks a list of numbers.
func checkNumbers(typ protowire.Type, b []byte) error {
	for len(b) > 0 {
		size := protowire.ConsumeFieldValue(0, typ, b)
		if size < 0 {
			return errMalformed
		}
		b = b[size:]
	}
	return nil
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	default:
		return protowire.VarintType
	}
}
