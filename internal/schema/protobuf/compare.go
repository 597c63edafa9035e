package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"chronik/internal/schema"
	"chronik/internal/schema/walk"
)

// maxReasons limits the reasons of one comparison, because they all go into one error message.
const maxReasons = 100

// comparison compares the messages of a reader with those of a writer. Fields are matched by their numbers.
type comparison struct {
	seen    map[messagePair]bool
	queue   []messagePair // instead of recursion: a chain of messages can be as long as the schema
	pairs   int           // of messages and of fields
	reasons []string
}

type messagePair struct {
	reader, writer protoreflect.MessageDescriptor
}

func (s *parsedSchema) Reads(writer schema.Schema, _ bool) []string {
	other, ok := writer.(*parsedSchema)
	if !ok {
		return []string{"the writer's schema is not of the type " + string(schema.Protobuf)}
	}
	c := comparison{seen: map[messagePair]bool{}}
	r, w := s.recordFile(), other.recordFile()
	if r.Package() != w.Package() {
		c.refuse("package", "the reader has %q, and the writer has %q", r.Package(), w.Package())
	}
	c.declared(r.Messages(), w.Messages())
	for ; len(c.queue) > 0; c.queue = c.queue[1:] {
		pair := c.queue[0]
		c.pairs += 1 + max(pair.reader.Fields().Len(), pair.writer.Fields().Len())
		if c.pairs > walk.MaxPairs { // rule G14
			return append(c.reasons, fmt.Sprintf("%s: the comparison has ended after %d pairs of messages and fields",
				pair.reader.FullName(), walk.MaxPairs))
		}
		c.fields(pair.reader, pair.writer)
		c.oneofs(pair.reader, pair.writer)
	}
	return c.reasons
}

func (c *comparison) refuse(place protoreflect.FullName, format string, args ...any) {
	if len(c.reasons) < maxReasons {
		c.reasons = append(c.reasons, string(place)+": "+fmt.Sprintf(format, args...))
	}
}

// declared matches the messages of a scope by their names. A record can contain any of them.
func (c *comparison) declared(reader, writer protoreflect.MessageDescriptors) {
	for _, w := range elementsOf(writer) {
		switch r := reader.ByName(w.Name()); {
		case w.IsMapEntry():
		case r == nil || r.IsMapEntry():
			c.refuse(w.FullName(), "the reader does not have this message")
		default:
			c.visit(r, w)
			c.declared(r.Messages(), w.Messages())
		}
	}
}

func (c *comparison) visit(reader, writer protoreflect.MessageDescriptor) {
	if pair := (messagePair{reader, writer}); !c.seen[pair] {
		c.seen[pair] = true
		c.queue = append(c.queue, pair)
	}
}

func (c *comparison) fields(reader, writer protoreflect.MessageDescriptor) {
	for _, r := range elementsOf(reader.Fields()) {
		w := writer.Fields().ByNumber(r.Number())
		if r.Cardinality() == protoreflect.Required && (w == nil || w.Cardinality() != protoreflect.Required) {
			c.refuse(r.FullName(), "the reader requires field %d, and the writer does not", r.Number())
		}
		if w == nil {
			continue
		}
		// Repeated numbers can be packed into one string of bytes, which a single number cannot read.
		if !c.sameEncoding(r, w) || (r.IsList() != w.IsList() && isNumber(r)) {
			c.refuse(r.FullName(), "field %d is %s for the reader, and %s for the writer", r.Number(),
				typeOf(r), typeOf(w))
		}
	}
	for _, w := range elementsOf(writer.Fields()) {
		if w.Cardinality() == protoreflect.Required && reader.Fields().ByNumber(w.Number()) == nil {
			c.refuse(w.FullName(), "the reader does not have the required field %d", w.Number())
		}
	}
}

// sameEncoding reports whether the types of two fields are in one group. Their messages are compared later.
func (c *comparison) sameEncoding(r, w protoreflect.FieldDescriptor) bool {
	switch {
	case r.IsMap() != w.IsMap() || kindGroup(r.Kind()) != kindGroup(w.Kind()):
		return false
	case r.IsMap():
		return c.sameEncoding(r.MapKey(), w.MapKey()) && c.sameEncoding(r.MapValue(), w.MapValue())
	case r.Message() == nil:
		return true
	case localName(r.Message()) != localName(w.Message()):
		return false
	}
	c.visit(r.Message(), w.Message())
	return true
}

// localName returns the name of a message without its package. An import may move to another package.
func localName(m protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
}

// kindGroup returns one kind for all kinds that can read each other.
func kindGroup(kind protoreflect.Kind) protoreflect.Kind {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind,
		protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	default:
		return kind
	}
}

func isNumber(f protoreflect.FieldDescriptor) bool {
	return f.Message() == nil && kindGroup(f.Kind()) != protoreflect.BytesKind
}

// typeOf returns the type of a field for a reason.
func typeOf(f protoreflect.FieldDescriptor) string {
	name := f.Kind().String()
	switch {
	case f.IsMap():
		return "map<" + typeOf(f.MapKey()) + ", " + typeOf(f.MapValue()) + ">"
	case f.Message() != nil:
		name += " " + string(f.Message().FullName())
	case f.Enum() != nil:
		name += " " + string(f.Enum().FullName())
	}
	if f.IsList() {
		return "repeated " + name
	}
	return name
}

// oneofs finds the changes by which a reader loses a value, or takes a oneof with a value for an empty one.
func (c *comparison) oneofs(reader, writer protoreflect.MessageDescriptor) {
	for _, oneof := range elementsOf(reader.Oneofs()) {
		var first protoreflect.FieldDescriptor
		for _, r := range elementsOf(oneof.Fields()) {
			switch w := writer.Fields().ByNumber(r.Number()); {
			case w == nil:
			case first == nil:
				first = w
			case w.ContainingOneof() == nil || w.ContainingOneof() != first.ContainingOneof():
				c.refuse(oneof.FullName(), "the writer can set both fields %d and %d, and the reader's oneof keeps "+
					"only one", first.Number(), w.Number())
			}
		}
	}
	for _, oneof := range elementsOf(writer.Oneofs()) {
		var removed []protoreflect.FieldDescriptor
		for _, w := range elementsOf(oneof.Fields()) {
			if reader.Fields().ByNumber(w.Number()) == nil {
				removed = append(removed, w)
			}
		}
		stays := len(removed) < oneof.Fields().Len() || reader.Oneofs().ByName(oneof.Name()) != nil
		if oneof.IsSynthetic() || !stays {
			continue
		}
		for _, w := range removed {
			c.refuse(w.FullName(), "the reader does not have field %d of the oneof %s", w.Number(), oneof.Name())
		}
	}
}
