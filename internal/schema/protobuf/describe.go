package protobuf

import (
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

func (s *parsedSchema) Example(message string) (_ []byte, err error) {
	defer recoverError(&err)
	desc, err := s.message(message, nil)
	if err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(desc)
	(&exampleWriter{open: map[protoreflect.FullName]bool{}}).fill(m)
	payload, err := marshal.MarshalAppend(indexesOf(desc), m)
	if err != nil {
		return nil, plainError(err)
	}
	text, err := s.Decode(payload)
	if err != nil {
		return nil, err
	}
	return walk.CheckedExample(s, message, text)
}

type exampleWriter struct {
	open   map[protoreflect.FullName]bool // the messages around the current one
	values int
}

func (x *exampleWriter) fill(m protoreflect.Message) {
	desc := m.Descriptor()
	switch desc.FullName() {
	case "google.protobuf.Any", "google.type.Color", "google.type.Decimal": // the usual values do not fit them
		return
	case "google.protobuf.Timestamp":
		m.Set(desc.Fields().ByName("seconds"), protoreflect.ValueOfInt64(walk.ExampleTime.Unix()))
		return
	case "google.protobuf.Duration":
		m.Set(desc.Fields().ByName("seconds"), protoreflect.ValueOfInt64(1))
		return
	case "google.protobuf.Value":
		m.Set(desc.Fields().ByName("string_value"), protoreflect.ValueOfString(walk.ExampleText))
		return
	}
	x.open[desc.FullName()] = true
	defer delete(x.open, desc.FullName())
	for _, f := range elementsOf(desc.Fields()) {
		x.values++
		inner := f.Message()
		if f.IsMap() {
			inner = f.MapValue().Message()
		}
		switch {
		case inner != nil && x.open[inner.FullName()], x.values > jsontree.MaxInputValues/10:
		case x.values > walk.FullExample && f.Cardinality() != protoreflect.Required:
		case f.ContainingOneof() != nil && m.WhichOneof(f.ContainingOneof()) != nil:
		case f.IsList():
			list := m.Mutable(f).List()
			list.Append(x.value(f, list.NewElement()))
		case f.IsMap():
			entries := m.Mutable(f).Map()
			entries.Set(x.value(f.MapKey(), f.MapKey().Default()).MapKey(), x.value(f.MapValue(), entries.NewValue()))
		default:
			m.Set(f, x.value(f, m.NewField(f)))
		}
	}
}

// value returns one value of a field. empty is a new message, or the default.
func (x *exampleWriter) value(f protoreflect.FieldDescriptor, empty protoreflect.Value) protoreflect.Value {
	switch {
	case f.Message() != nil:
		x.fill(empty.Message())
		return empty
	case f.HasDefault():
		return f.Default()
	case f.Enum() != nil: // The first value usually means that none is chosen.
		values := f.Enum().Values()
		return protoreflect.ValueOfEnum(values.Get(min(1, values.Len()-1)).Number())
	case f.Kind() == protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte(walk.ExampleText))
	}
	for _, v := range []*jsontree.Value{
		{Kind: jsontree.String, Text: walk.ExampleText},
		{Kind: jsontree.Bool, Text: "true"},
		{Kind: jsontree.Number, Text: "1.5"},
		{Kind: jsontree.Number, Text: "1"},
	} {
		if value, ok := scalarOf(f, v); ok {
			return value
		}
	}
	return empty
}

func (s *parsedSchema) Fields(message string) []schema.Field {
	root, err := s.message(message, nil)
	if err != nil {
		return nil
	}
	l := walk.NewFieldList[protoreflect.FullName]()
	var list func(m protoreflect.MessageDescriptor, path string)
	list = func(m protoreflect.MessageDescriptor, path string) {
		if m == nil || hasOwnJSON(m) {
			return
		}
		l.Within(m.FullName(), path, func() {
			for i := 0; i < m.Fields().Len() && !l.Full(); i++ {
				f := m.Fields().Get(i)
				field := describeField(f, walk.PathTo(path, f.JSONName()))
				l.Add(field)
				switch {
				case f.IsMap():
					list(f.MapValue().Message(), field.Path+".*")
				case f.IsList():
					list(f.Message(), field.Path+"[]")
				default:
					list(f.Message(), field.Path)
				}
			}
		})
	}
	list(root, "")
	return l.Fields
}

func describeField(f protoreflect.FieldDescriptor, path string) schema.Field {
	field := schema.Field{Path: path, Type: typeLabel(f), Required: f.Cardinality() == protoreflect.Required}
	field.Kinds = kindsOf(f)
	if oneof := f.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
		field.Type += fmt.Sprintf(" (oneof %s)", oneof.Name())
	}
	if f.HasDefault() {
		w := jsonWriter{room: walk.MaxExample}
		w.scalars = json.NewEncoder(&w.out)
		w.scalars.SetEscapeHTML(false)
		w.value(f, f.Default())
		field.Default = w.out.String()
	}
	for i := 0; f.Enum() != nil && i < min(f.Enum().Values().Len(), walk.MaxSymbols); i++ {
		field.Symbols = append(field.Symbols, string(f.Enum().Values().Get(i).Name()))
	}
	// The canonical text has no comments, so only Confluent's option can describe a field.
	for option, value := range f.Options().ProtoReflect().Range {
		if option.FullName() != "confluent.field_meta" || option.Message() == nil || option.IsList() {
			continue
		}
		if doc := option.Message().Fields().ByName("doc"); doc != nil {
			field.Doc = value.Message().Get(doc).String()
		}
	}
	return field
}

// typeLabel names the type of a field in a list of fields.
func typeLabel(f protoreflect.FieldDescriptor) string {
	name := f.Kind().String()
	switch {
	case f.IsMap():
		return fmt.Sprintf("map<%s, %s>", typeLabel(f.MapKey()), typeLabel(f.MapValue()))
	case f.Message() != nil:
		name = string(f.Message().Name())
	case f.Enum() != nil:
		name = "enum " + string(f.Enum().Name())
	}
	if f.IsList() {
		return "repeated " + name
	}
	return name
}

// kindsOf returns the kinds of JSON for a field. Null means that it is not set.
func kindsOf(f protoreflect.FieldDescriptor) schema.Kinds {
	if f.HasPresence() && f.Cardinality() != protoreflect.Required {
		return schema.KindNull | valueKinds(f)
	}
	return valueKinds(f)
}

func valueKinds(f protoreflect.FieldDescriptor) schema.Kinds {
	if f.IsList() || f.IsMap() {
		return schema.KindNested
	}
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return messageKinds(f.Message())
	case protoreflect.StringKind:
		return schema.KindText
	case protoreflect.BoolKind:
		return schema.KindBoolean
	case protoreflect.EnumKind, protoreflect.BytesKind:
		return schema.KindFormatted
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return schema.KindFloat
	default:
		return schema.KindInteger
	}
}

func messageKinds(m protoreflect.MessageDescriptor) schema.Kinds {
	switch m.ParentFile().Path() {
	case "google/protobuf/timestamp.proto":
		return schema.KindInstant
	case "google/protobuf/duration.proto", "google/protobuf/field_mask.proto":
		return schema.KindFormatted
	case "google/protobuf/wrappers.proto":
		if value := m.Fields().ByName("value"); value != nil && value.Message() == nil {
			return valueKinds(value)
		}
	}
	return schema.KindNested
}
