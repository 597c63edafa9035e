package schema

// Encode reads the JSON that the specification of Protobuf defines. Package protojson reads only the well-known types
// here: its errors do not name the path of a field, and it refuses what Decode prints for an Any of an unknown type.

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// messages returns the messages of the file, each one before those within it.
func (s *protoSchema) messages() (all []protoreflect.MessageDescriptor) {
	var add func(protoreflect.MessageDescriptors)
	add = func(list protoreflect.MessageDescriptors) {
		for _, m := range protoAll(list) {
			if !m.IsMapEntry() {
				all = append(all, m)
				add(m.Messages())
			}
		}
	}
	add(s.recordFile().Messages())
	return all
}

func (s *protoSchema) Messages() (names []string) {
	for _, m := range s.messages() {
		names = append(names, string(m.FullName()))
	}
	return names
}

func (s *protoSchema) Message(name string, payload []byte) (string, error) {
	m, err := s.message(name, payload)
	if err != nil {
		return "", err
	}
	return string(m.FullName()), nil
}

// message finds a message by its full name, or by the end of it.
func (s *protoSchema) message(name string, payload []byte) (protoreflect.MessageDescriptor, error) {
	if m, _, err := protoMessageOf(s.recordFile(), payload); err == nil && name == "" {
		return m, nil
	}
	var found []protoreflect.MessageDescriptor
	for _, m := range s.messages() {
		full := "." + string(m.FullName())
		if name == "" || full == name || full == "."+name {
			return m, nil
		}
		if strings.HasSuffix(full, "."+name) {
			found = append(found, m)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case name == "":
		return nil, errors.New("the schema has no message")
	case len(found) > 1:
		return nil, fmt.Errorf("several messages have the name %.100q: want %s", name, orList(s.Messages()))
	}
	return nil, fmt.Errorf("the schema has no message %.100q: want %s", name, orList(s.Messages()))
}

// protoIndexes returns what protoMessageOf reads.
func protoIndexes(m protoreflect.Descriptor) []byte {
	var indexes []int
	for ; m.Parent() != nil; m = m.Parent() {
		indexes = append(indexes, m.Index())
	}
	if slices.Equal(indexes, []int{0}) {
		return []byte{0}
	}
	out := binary.AppendVarint(nil, int64(len(indexes)))
	for _, index := range slices.Backward(indexes) {
		out = binary.AppendVarint(out, int64(index))
	}
	return out
}

var protoMarshal = proto.MarshalOptions{Deterministic: true, AllowPartial: true}

func (s *protoSchema) Encode(text []byte, opt EncodeOptions) (_ []byte, warnings []string, err error) {
	defer protoRecover(&err)
	v, err := parseInput(text)
	if err != nil {
		return nil, nil, err
	}
	desc, err := s.message(opt.Message, opt.Original)
	if err != nil {
		return nil, nil, err
	}
	m, r := dynamicpb.NewMessage(desc), protoReader{types: s.types, work: workFor(text)}
	inOriginal := sync.OnceValue(func() map[string]bool { return s.outOfRange(desc, opt.Original) })
	r.tolerates = func(value string) bool { return inOriginal()[value] }
	if err := r.message(m, v, nil); err != nil {
		return nil, nil, err
	}
	if s.hasUnknownFields(opt.Original) {
		warnings = append(warnings, "the original has fields that its schema lacks, and they are not sent")
	}
	payload, err := protoMarshal.MarshalAppend(protoIndexes(desc), m)
	if err != nil {
		return nil, nil, protoError(err)
	}
	return payload, append(warnings, r.warnings...), nil
}

// hasUnknownFields reports whether a payload has fields that Decode does not print.
func (s *protoSchema) hasUnknownFields(payload []byte) bool {
	desc, payload, err := protoMessageOf(s.recordFile(), payload)
	if err != nil {
		return false
	}
	size := func(discard bool) int {
		m := dynamicpb.NewMessage(desc)
		options := proto.UnmarshalOptions{
			AllowPartial: true, Resolver: s.types, RecursionLimit: MaxDepth, DiscardUnknown: discard,
		}
		if options.Unmarshal(payload, m) != nil {
			return 0
		}
		return protoMarshal.Size(m)
	}
	return size(true) != size(false)
}

// protoReader fills messages from JSON.
type protoReader struct {
	types *dynamicpb.Types
	work  work
	// tolerates reports whether a well-known message may be outside its range. It gets its name and its bytes.
	tolerates func(value string) bool
	warnings  []string
}

// protoForms describes the JSON of the well-known messages, except that of the wrappers.
var protoForms = map[protoreflect.Name]string{
	"Timestamp": `a time such as "2026-01-15T12:00:00Z"`, "Duration": `a duration such as "1.5s"`,
	"FieldMask": `paths such as "name,address.city"`, "Struct": "an object", "ListValue": "an array",
	"Value": "a value with numbers of 64 bits", "Any": `an object with "@type"`,
}

func (r *protoReader) message(m protoreflect.Message, v *jsonValue, at *trail) error {
	desc := m.Descriptor()
	if err := r.work.spend(v, desc.RequiredNumbers().Len()); err != nil {
		return err
	}
	if desc.FullName() == "google.protobuf.Timestamp" && v.is(jsonString) {
		v = &jsonValue{kind: jsonString, text: standardTime(v.text)}
	}
	switch own := protoHasOwnJSON(desc); {
	case own && desc.Name() == "Any" && v.get("@type").is(jsonString):
		return r.any(m, v, at)
	case own && protojson.Unmarshal(jsonStyle{}.append(nil, v), m.Interface()) == nil:
		return nil
	case !v.is(jsonObject):
		return unwanted(at, protoWantedMessage(desc), v)
	case own: // Decode prints the fields of a value that has no special form.
		proto.Reset(m.Interface())
		if err := r.fields(m, v.items, at); err != nil {
			return err
		}
		return r.checkRange(m, at)
	}
	return r.fields(m, v.items, at)
}

func (r *protoReader) any(m protoreflect.Message, v *jsonValue, at *trail) (err error) {
	url, value := v.get("@type").text, v.get("value")
	rest := slices.DeleteFunc(slices.Clone(v.items), func(member *jsonValue) bool { return member.key == "@type" })
	onlyValue := value != nil && len(rest) == 1
	var content []byte
	known, unknown := r.types.FindMessageByURL(url)
	if unknown == nil {
		inner := known.New()
		switch {
		case !protoHasOwnJSON(inner.Descriptor()):
			err = r.fields(inner, rest, at)
		case onlyValue:
			err = r.message(inner, value, at.field("value"))
		default:
			err = misfitf(at, `want only "@type" and "value" for a %s`, inner.Descriptor().FullName())
		}
		if err == nil {
			content, err = protoMarshal.Marshal(inner.Interface())
		}
	} else if b, ok := bytesOf(cmp.Or(value, v)); ok && onlyValue {
		content = b
	} else {
		err = misfitf(at, `the schema has no type %.200q: want only "@type", and "value" with bytes in base64`, url)
	}
	r.work -= work(len(content) / bytesPerStep)
	fields := m.Descriptor().Fields()
	m.Set(fields.ByName("type_url"), protoreflect.ValueOfString(url))
	m.Set(fields.ByName("value"), protoreflect.ValueOfBytes(content))
	return err
}

// find returns the field with a name of JSON or of the schema, or an extension such as [shop.note].
func (r *protoReader) find(desc protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if full, ok := strings.CutPrefix(name, "["); ok && strings.HasSuffix(full, "]") {
		x, err := r.types.FindExtensionByName(protoreflect.FullName(strings.TrimSuffix(full, "]")))
		if err == nil && x.TypeDescriptor().ContainingMessage().FullName() == desc.FullName() {
			return x.TypeDescriptor()
		}
	}
	return cmp.Or(desc.Fields().ByJSONName(name), desc.Fields().ByName(protoreflect.Name(name)))
}

func (r *protoReader) fields(m protoreflect.Message, members []*jsonValue, at *trail) error {
	desc := m.Descriptor()
	given := map[protoreflect.FullName]string{} // the member for each field and oneof
	for _, v := range members {
		f, place := r.find(desc, v.key), at.field(v.key)
		if f == nil {
			return unknownField(at, v.key, func() (names []string) {
				for _, f := range protoAll(desc.Fields()) {
					names = append(names, f.JSONName())
				}
				return names
			})
		}
		if other, twice := given[f.FullName()]; twice {
			return misfitf(place, "the field is there twice, also as %s", other)
		}
		given[f.FullName()] = v.key
		if v.is(jsonNull) && !protoHoldsNull(f) {
			continue
		}
		if oneof := f.ContainingOneof(); oneof != nil {
			if other, twice := given[oneof.FullName()]; twice {
				return misfitf(place, "%s is set too: want only one field of the oneof %s", other, oneof.Name())
			}
			given[oneof.FullName()] = v.key
		}
		if err := r.field(m, f, v, place); err != nil {
			return err
		}
	}
	for i := range desc.RequiredNumbers().Len() {
		if f := desc.Fields().ByNumber(desc.RequiredNumbers().Get(i)); !m.Has(f) {
			return misfitf(at.field(f.JSONName()), "the field is missing: want %s", protoWanted(f))
		}
	}
	r.checkCommon(desc.FullName(), members, at)
	return nil
}

// protoHoldsNull reports whether null is a value of a field. For other fields it means that they are not set.
func protoHoldsNull(f protoreflect.FieldDescriptor) bool {
	return !f.IsList() && (protoIsNull(f) || f.Message() != nil && f.Message().FullName() == "google.protobuf.Value")
}

func protoIsNull(f protoreflect.FieldDescriptor) bool {
	return f.Enum() != nil && f.Enum().FullName() == "google.protobuf.NullValue"
}

func (r *protoReader) field(m protoreflect.Message, f protoreflect.FieldDescriptor, v *jsonValue, at *trail) error {
	switch {
	case f.IsList() && !v.is(jsonArray):
		return unwanted(at, "an array", v)
	case f.IsMap() && !v.is(jsonObject):
		return unwanted(at, "an object", v)
	case f.IsList():
		list := m.Mutable(f).List()
		for i, item := range v.items {
			value, err := r.value(f, list.NewElement(), item, at.index(i))
			if err != nil {
				return err
			}
			list.Append(value)
		}
	case f.IsMap():
		return r.entries(m.Mutable(f).Map(), f, v, at)
	default:
		value, err := r.value(f, m.NewField(f), v, at)
		if err != nil {
			return err
		}
		m.Set(f, value)
	}
	return nil
}

func (r *protoReader) entries(to protoreflect.Map, f protoreflect.FieldDescriptor, v *jsonValue, at *trail) error {
	for _, member := range v.items {
		name, place := &jsonValue{kind: jsonString, text: member.key}, at.field(member.key)
		if f.MapKey().Kind() == protoreflect.BoolKind && (name.text == "true" || name.text == "false") {
			name.kind = jsonBool
		}
		key, ok := protoScalar(f.MapKey(), name)
		if !ok {
			return unwanted(place, "a key that is "+protoWanted(f.MapKey()), name)
		}
		if to.Has(key.MapKey()) {
			return misfitf(place, "the key is there twice")
		}
		value, err := r.value(f.MapValue(), to.NewValue(), member, place)
		if err != nil {
			return err
		}
		to.Set(key.MapKey(), value)
	}
	return nil
}

// value returns one value of a field. If that is a message, it fills empty.
func (r *protoReader) value(f protoreflect.FieldDescriptor, empty protoreflect.Value, v *jsonValue, at *trail,
) (protoreflect.Value, error) {
	if f.Message() != nil {
		return empty, r.message(empty.Message(), v, at)
	}
	value, ok := protoScalar(f, v)
	if !ok {
		return value, unwanted(at, protoWanted(f), v)
	}
	return value, nil
}

func protoScalar(f protoreflect.FieldDescriptor, v *jsonValue) (_ protoreflect.Value, ok bool) {
	number := v // A number may be in quotes.
	if v.is(jsonString) && f.Kind() != protoreflect.StringKind && jsonNumberForm.MatchString(v.text) {
		number = &jsonValue{kind: jsonNumber, text: v.text}
	}
	whole := ""
	if number.is(jsonNumber) {
		whole = jsonOneSpelling(number.text)
	}
	switch kind := f.Kind().String(); {
	case kind == "string":
		return protoreflect.ValueOfString(v.text), v.is(jsonString)
	case kind == "bool":
		return protoreflect.ValueOfBool(v.text == "true"), v.is(jsonBool)
	case kind == "bytes":
		b, ok := bytesOf(v)
		return protoreflect.ValueOfBytes(b), ok
	case kind == "float":
		x, ok := floatOf(number, 32)
		return protoreflect.ValueOfFloat32(float32(x)), ok
	case kind == "double":
		x, ok := floatOf(number, 64)
		return protoreflect.ValueOfFloat64(x), ok
	case kind == "enum":
		if named := f.Enum().Values().ByName(protoreflect.Name(v.text)); named != nil && v.is(jsonString) {
			return protoreflect.ValueOfEnum(named.Number()), true
		}
		n, err := strconv.ParseInt(whole, 10, 32)
		known := !f.Enum().IsClosed() || f.Enum().Values().ByNumber(protoreflect.EnumNumber(n)) != nil
		ok = err == nil && known || v.is(jsonNull) && protoIsNull(f)
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(n)), ok
	case kind == "uint32", kind == "fixed32":
		n, err := strconv.ParseUint(whole, 10, 32)
		return protoreflect.ValueOfUint32(uint32(n)), err == nil
	case kind == "uint64", kind == "fixed64":
		n, err := strconv.ParseUint(whole, 10, 64)
		return protoreflect.ValueOfUint64(n), err == nil
	case strings.HasSuffix(kind, "32"):
		n, err := strconv.ParseInt(whole, 10, 32)
		return protoreflect.ValueOfInt32(int32(n)), err == nil
	}
	n, err := strconv.ParseInt(whole, 10, 64)
	return protoreflect.ValueOfInt64(n), err == nil
}

var jsonNumberForm = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)

// protoWanted describes the JSON of one value of a field for an error.
func protoWanted(f protoreflect.FieldDescriptor) string {
	switch kind := f.Kind().String(); {
	case f.Message() != nil:
		return protoWantedMessage(f.Message())
	case kind == "enum":
		var names []string
		for _, value := range protoAll(f.Enum().Values()) {
			names = append(names, strconv.Quote(string(value.Name())))
		}
		return orList(names)
	case kind == "string":
		return "a string"
	case kind == "bool":
		return "true or false"
	case kind == "bytes":
		return "bytes in base64"
	case kind == "float", kind == "double":
		return fmt.Sprintf("a number (%s)", kind)
	default:
		return fmt.Sprintf("a whole number (%s)", kind)
	}
}

func protoWantedMessage(m protoreflect.MessageDescriptor) string {
	switch {
	case !protoHasOwnJSON(m):
		return fmt.Sprintf("an object (%s)", m.Name())
	case protoForms[m.Name()] != "":
		return protoForms[m.Name()]
	}
	return protoWanted(m.Fields().Get(0)) // a wrapper
}
