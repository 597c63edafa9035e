package schema

import (
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

func (s *protoSchema) Example(message string) (_ []byte, err error) {
	defer protoRecover(&err)
	desc, err := s.message(message, nil)
	if err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(desc)
	(&protoExample{open: map[protoreflect.FullName]bool{}}).fill(m)
	payload, err := protoMarshal.MarshalAppend(protoIndexes(desc), m)
	if err != nil {
		return nil, protoError(err)
	}
	text, err := s.Decode(payload)
	if err != nil {
		return nil, err
	}
	return checkedExample(s, message, text)
}

type protoExample struct {
	open   map[protoreflect.FullName]bool // the messages around the current one
	values int
}

func (x *protoExample) fill(m protoreflect.Message) {
	desc := m.Descriptor()
	switch desc.FullName() {
	case "google.protobuf.Any", "google.type.Color", "google.type.Decimal": // the usual values do not fit them
		return
	case "google.protobuf.Timestamp":
		m.Set(desc.Fields().ByName("seconds"), protoreflect.ValueOfInt64(exampleTime.Unix()))
		return
	case "google.protobuf.Duration":
		m.Set(desc.Fields().ByName("seconds"), protoreflect.ValueOfInt64(1))
		return
	case "google.protobuf.Value":
		m.Set(desc.Fields().ByName("string_value"), protoreflect.ValueOfString(exampleText))
		return
	}
	x.open[desc.FullName()] = true
	defer delete(x.open, desc.FullName())
	for _, f := range protoAll(desc.Fields()) {
		x.values++
		inner := f.Message()
		if f.IsMap() {
			inner = f.MapValue().Message()
		}
		switch {
		case inner != nil && x.open[inner.FullName()], x.values > maxInputValues/10:
		case x.values > fullExample && f.Cardinality() != protoreflect.Required:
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
func (x *protoExample) value(f protoreflect.FieldDescriptor, empty protoreflect.Value) protoreflect.Value {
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
		return protoreflect.ValueOfBytes([]byte(exampleText))
	}
	for _, v := range []*jsonValue{
		{kind: jsonString, text: exampleText},
		{kind: jsonBool, text: "true"},
		{kind: jsonNumber, text: "1.5"},
		{kind: jsonNumber, text: "1"},
	} {
		if value, ok := protoScalar(f, v); ok {
			return value
		}
	}
	return empty
}

func (s *protoSchema) Fields(message string) []Field {
	root, err := s.message(message, nil)
	if err != nil {
		return nil
	}
	l := newFieldList[protoreflect.FullName]()
	var list func(m protoreflect.MessageDescriptor, path string)
	list = func(m protoreflect.MessageDescriptor, path string) {
		if m == nil || protoHasOwnJSON(m) {
			return
		}
		l.within(m.FullName(), path, func() {
			for i := 0; i < m.Fields().Len() && !l.full(); i++ {
				f := m.Fields().Get(i)
				field := protoField(f, pathTo(path, f.JSONName()))
				l.add(field)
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
	return l.fields
}

func protoField(f protoreflect.FieldDescriptor, path string) Field {
	field := Field{Path: path, Type: protoTypeLabel(f), Required: f.Cardinality() == protoreflect.Required}
	if oneof := f.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
		field.Type += fmt.Sprintf(" (oneof %s)", oneof.Name())
	}
	if f.HasDefault() {
		w := protoWriter{room: maxExample}
		w.scalars = json.NewEncoder(&w.out)
		w.scalars.SetEscapeHTML(false)
		w.value(f, f.Default())
		field.Default = w.out.String()
	}
	for i := 0; f.Enum() != nil && i < min(f.Enum().Values().Len(), maxSymbols); i++ {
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

// protoTypeLabel names the type of a field in a list of fields.
func protoTypeLabel(f protoreflect.FieldDescriptor) string {
	name := f.Kind().String()
	switch {
	case f.IsMap():
		return fmt.Sprintf("map<%s, %s>", protoTypeLabel(f.MapKey()), protoTypeLabel(f.MapValue()))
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
