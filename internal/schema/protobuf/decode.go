package protobuf

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"chronik/internal/schema"
)

// maxJSON limits the JSON of one value. Two bytes of a value can stand for a message with thousands of defaults.
const maxJSON = 64 << 20

// Decode returns the JSON that the specification of Protobuf defines, with the defaults of fields that have no
// presence. Package protojson is not enough: it has no limits, and it fails on an Any of an unknown type.
func (s *parsedSchema) Decode(payload []byte) (_ []byte, err error) {
	defer recoverError(&err)
	desc, payload, err := messageOf(s.recordFile(), payload)
	if err != nil {
		return nil, err
	}
	w := jsonWriter{types: s.types, room: maxJSON}
	w.scalars = json.NewEncoder(&w.out)
	w.scalars.SetEscapeHTML(false)
	m, err := w.read(desc, payload)
	if err != nil {
		return nil, fmt.Errorf("the value is no %s with at most %d levels: %w", desc.FullName(), schema.MaxDepth, err)
	}
	w.message(m)
	if w.err != nil {
		return nil, w.err
	}
	return w.out.Bytes(), nil
}

// Aliases implements Aliased. It includes the fields of all imported files.
func (s *parsedSchema) Aliases() map[string][]string {
	aliases := map[string][]string{}
	var messages []protoreflect.MessageDescriptor
	files, seen := []protoreflect.FileDescriptor{s.desc}, map[string]bool{}
	for i := 0; i < len(files); i++ {
		messages = append(messages, elementsOf(files[i].Messages())...)
		for n := range files[i].Imports().Len() {
			if file := files[i].Imports().Get(n).FileDescriptor; !seen[file.Path()] {
				seen[file.Path()] = true
				files = append(files, file)
			}
		}
	}
	known := map[[2]string]bool{}
	for i := 0; i < len(messages); i++ {
		messages = append(messages, elementsOf(messages[i].Messages())...)
		for _, f := range elementsOf(messages[i].Fields()) {
			if names := [2]string{f.JSONName(), string(f.Name())}; names[0] != names[1] && !known[names] {
				known[names] = true
				aliases[names[0]] = append(aliases[names[0]], names[1])
			}
		}
	}
	return aliases
}

// messageOf reads the positions at the beginning of a payload: their number, and an index for each level.
func messageOf(file protoreflect.FileDescriptor, payload []byte) (protoreflect.MessageDescriptor, []byte, error) {
	return followIndexes(file, payload, messageAt)
}

// followIndexes is messageOf with one way to count the messages of a level.
func followIndexes(file protoreflect.FileDescriptor, payload []byte,
	at func(protoreflect.MessageDescriptors, int64) protoreflect.MessageDescriptor,
) (protoreflect.MessageDescriptor, []byte, error) {
	count, n := binary.Varint(payload)
	if n <= 0 || count < 0 || count > int64(len(payload)-n) {
		return nil, nil, errors.New("the value does not begin with the indexes of its message")
	}
	payload = payload[n:]
	var m protoreflect.MessageDescriptor
	scope, messages := "the schema", file.Messages()
	for range max(count, 1) {
		var index int64
		if count > 0 { // no indexes stand for the first message
			if index, n = binary.Varint(payload); n <= 0 {
				return nil, nil, errors.New("the value ends within the indexes of its message")
			}
			payload = payload[n:]
		}
		if m = at(messages, index); m == nil {
			return nil, nil, fmt.Errorf("%s has no message with the index %d", scope, index)
		}
		scope, messages = string(m.FullName()), m.Messages()
	}
	return m, payload, nil
}

// messageAt returns the message at a position, or nil. Most serializers count the entries of maps. An index that
// leads to an entry comes from one that does not.
func messageAt(messages protoreflect.MessageDescriptors, index int64) protoreflect.MessageDescriptor {
	if index < 0 || index >= int64(messages.Len()) {
		return nil
	}
	if m := messages.Get(int(index)); !m.IsMapEntry() {
		return m
	}
	return declaredMessageAt(messages, index)
}

// declaredMessageAt is messageAt for a serializer that does not count the entries of maps, such as Java's.
func declaredMessageAt(messages protoreflect.MessageDescriptors, index int64) protoreflect.MessageDescriptor {
	for i := range messages.Len() {
		m := messages.Get(i)
		if m.IsMapEntry() {
			continue
		}
		if index == 0 {
			return m
		}
		index--
	}
	return nil
}

// jsonWriter writes a value as JSON.
type jsonWriter struct {
	types   *dynamicpb.Types
	out     bytes.Buffer
	scalars *json.Encoder // writes to out
	room    int           // for out; each copy of an Any and each field that is looked at takes from it
	depth   int
	plain   bool // within a well-known message that has no JSON form of its own
	err     error
}

func (w *jsonWriter) read(desc protoreflect.MessageDescriptor, binary []byte) (protoreflect.Message, error) {
	m := dynamicpb.NewMessage(desc)
	opt := proto.UnmarshalOptions{
		AllowPartial: true, Resolver: w.types, RecursionLimit: max(schema.MaxDepth-w.depth, 1),
	}
	if err := opt.Unmarshal(binary, m); err != nil {
		return nil, plainError(err)
	}
	return m, nil
}

// fits reports whether the writer is within its limits.
func (w *jsonWriter) fits() bool {
	switch {
	case w.err != nil:
	case w.depth > schema.MaxDepth:
		w.err = fmt.Errorf("the value has more than %d levels", schema.MaxDepth)
	case w.out.Len() > w.room:
		w.err = fmt.Errorf("the value needs more than %d MiB as JSON", maxJSON>>20)
	}
	return w.err == nil
}

func (w *jsonWriter) message(m protoreflect.Message) {
	w.depth++
	defer func(plain bool) { w.depth, w.plain = w.depth-1, plain }(w.plain)
	if !w.fits() {
		return
	}
	if hasOwnJSON(m.Descriptor()) && !w.plain {
		if w.wellKnown(m) {
			return
		}
		// For example, a Timestamp after the year 9999. Its fields still show the value.
		w.plain = true
	}
	w.out.WriteByte('{')
	w.fields(m)
	w.out.WriteByte('}')
}

// hasOwnJSON reports whether the specification has a special form for a message.
func hasOwnJSON(m protoreflect.MessageDescriptor) bool {
	switch strings.TrimPrefix(m.ParentFile().Path(), "google/protobuf/") {
	case "any.proto", "duration.proto", "field_mask.proto", "struct.proto", "timestamp.proto", "wrappers.proto":
		return strings.HasPrefix(m.ParentFile().Path(), "google/protobuf/")
	}
	return false
}

// wellKnown writes the special form of a message. It writes nothing and returns false if the value has none.
func (w *jsonWriter) wellKnown(m protoreflect.Message) bool {
	if m.Descriptor().Name() != "Any" {
		text, err := protojson.Marshal(m.Interface())
		return err == nil && json.Compact(&w.out, text) == nil // protojson adds spaces that differ between builds
	}
	fields := m.Descriptor().Fields()
	url, binary := m.Get(fields.ByName("type_url")).String(), m.Get(fields.ByName("value")).Bytes()
	if url == "" && len(binary) == 0 {
		w.out.WriteString("{}")
		return true
	}
	w.room -= len(binary)
	var content protoreflect.Message
	if known, err := w.types.FindMessageByURL(url); err == nil {
		content, _ = w.read(known.Descriptor(), binary) // without a content, the bytes are shown
	}
	w.out.WriteByte('{')
	w.key("@type")
	w.scalar(url)
	switch {
	case content == nil:
		w.key("value")
		w.scalar(append([]byte{}, binary...))
	case hasOwnJSON(content.Descriptor()):
		w.key("value")
		w.message(content)
	default:
		w.fields(content)
	}
	w.out.WriteByte('}')
	return true
}

// fields writes the fields in the order of the schema, and then the extensions.
func (w *jsonWriter) fields(m protoreflect.Message) {
	fields := elementsOf(m.Descriptor().Fields())
	declared := len(fields)
	w.room -= declared
	for f := range m.Range {
		if f.IsExtension() {
			fields = append(fields, f)
		}
	}
	slices.SortFunc(fields[declared:], byNumber)
	for _, f := range fields {
		if f.HasPresence() && !m.Has(f) {
			continue
		}
		w.key(f.JSONName())
		switch v := m.Get(f); {
		case f.IsList():
			w.out.WriteByte('[')
			for i := range v.List().Len() {
				w.comma()
				w.value(f, v.List().Get(i))
			}
			w.out.WriteByte(']')
		case f.IsMap():
			w.out.WriteByte('{')
			for _, key := range sortedKeys(v.Map()) {
				w.key(key.String())
				w.value(f.MapValue(), v.Map().Get(key))
			}
			w.out.WriteByte('}')
		default:
			w.value(f, v)
		}
	}
}

// comma separates an element from the one before it, if there is one.
func (w *jsonWriter) comma() {
	if last := w.out.Bytes()[w.out.Len()-1]; last != '{' && last != '[' {
		w.out.WriteByte(',')
	}
}

func (w *jsonWriter) key(name string) {
	w.comma()
	w.scalar(name)
	w.out.WriteByte(':')
}

func (w *jsonWriter) value(f protoreflect.FieldDescriptor, value protoreflect.Value) {
	switch v := value.Interface().(type) {
	case protoreflect.Message:
		w.message(v)
	case protoreflect.EnumNumber:
		switch named := f.Enum().Values().ByNumber(v); {
		case f.Enum().FullName() == "google.protobuf.NullValue":
			w.scalar(nil)
		case named != nil:
			w.scalar(named.Name())
		default:
			w.scalar(v)
		}
	case int64:
		w.scalar(strconv.FormatInt(v, 10))
	case uint64:
		w.scalar(strconv.FormatUint(v, 10))
	case []byte:
		w.scalar(append([]byte{}, v...)) // nil would become null
	case float32, float64:
		switch number := value.Float(); {
		case math.IsNaN(number):
			w.scalar("NaN")
		case math.IsInf(number, 1):
			w.scalar("Infinity")
		case math.IsInf(number, -1):
			w.scalar("-Infinity")
		default:
			w.scalar(v)
		}
	default:
		w.scalar(v)
	}
}

func (w *jsonWriter) scalar(v any) {
	if !w.fits() {
		return
	}
	if w.err = w.scalars.Encode(v); w.err == nil {
		w.out.Truncate(w.out.Len() - 1) // the encoder ends the line
	}
}
