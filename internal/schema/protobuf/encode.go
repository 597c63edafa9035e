package protobuf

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

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// messages returns the messages of the file, each one before those within it.
func (s *parsedSchema) messages() (all []protoreflect.MessageDescriptor) {
	var add func(protoreflect.MessageDescriptors)
	add = func(list protoreflect.MessageDescriptors) {
		for _, m := range elementsOf(list) {
			if !m.IsMapEntry() {
				all = append(all, m)
				add(m.Messages())
			}
		}
	}
	add(s.recordFile().Messages())
	return all
}

func (s *parsedSchema) Messages() (names []string) {
	for _, m := range s.messages() {
		names = append(names, string(m.FullName()))
	}
	return names
}

func (s *parsedSchema) Message(name string, payload []byte) (string, error) {
	m, err := s.message(name, payload)
	if err != nil {
		return "", err
	}
	return string(m.FullName()), nil
}

// message finds a message by its full name, or by the end of it.
func (s *parsedSchema) message(name string, payload []byte) (protoreflect.MessageDescriptor, error) {
	if m, _, err := messageOf(s.recordFile(), payload); err == nil && name == "" {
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
		return nil, fmt.Errorf("several messages have the name %.100q: want %s", name, walk.OrList(s.Messages()))
	}
	return nil, fmt.Errorf("the schema has no message %.100q: want %s", name, walk.OrList(s.Messages()))
}

// indexesOf returns what messageOf reads.
func indexesOf(m protoreflect.Descriptor) []byte {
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

var marshal = proto.MarshalOptions{Deterministic: true, AllowPartial: true}

func (s *parsedSchema) Encode(text []byte, opt schema.EncodeOptions) (_ []byte, warnings []string, err error) {
	defer recoverError(&err)
	v, err := jsontree.ParseInput(text)
	if err != nil {
		return nil, nil, err
	}
	desc, err := s.message(opt.Message, opt.Original)
	if err != nil {
		return nil, nil, err
	}
	m, r := dynamicpb.NewMessage(desc), jsonReader{types: s.types, work: walk.BudgetFor(text)}
	inOriginal := sync.OnceValue(func() map[string]bool { return s.outOfRange(desc, opt.Original) })
	r.tolerates = func(value string) bool { return inOriginal()[value] }
	if err := r.message(m, v, nil); err != nil {
		return nil, nil, err
	}
	if s.hasUnknownFields(opt.Original) {
		warnings = append(warnings, "the original has fields that its schema lacks, and they are not sent")
	}
	payload, err := marshal.MarshalAppend(indexesOf(desc), m)
	if err != nil {
		return nil, nil, plainError(err)
	}
	return payload, append(warnings, r.warnings...), nil
}

// hasUnknownFields reports whether a payload has fields that Decode does not print.
func (s *parsedSchema) hasUnknownFields(payload []byte) bool {
	desc, payload, err := messageOf(s.recordFile(), payload)
	if err != nil {
		return false
	}
	size := func(discard bool) int {
		m := dynamicpb.NewMessage(desc)
		opt := proto.UnmarshalOptions{
			AllowPartial: true, Resolver: s.types, RecursionLimit: schema.MaxDepth, DiscardUnknown: discard,
		}
		if opt.Unmarshal(payload, m) != nil {
			return 0
		}
		return marshal.Size(m)
	}
	return size(true) != size(false)
}

// jsonReader fills messages from JSON.
type jsonReader struct {
	types *dynamicpb.Types
	work  walk.Budget
	// tolerates reports whether a well-known message may be outside its range. It gets its name and its bytes.
	tolerates func(value string) bool
	warnings  []string
}

// forms describes the JSON of the well-known messages, except that of the wrappers.
var forms = map[protoreflect.Name]string{
	"Timestamp": `a time such as "2026-01-15T12:00:00Z"`, "Duration": `a duration such as "1.5s"`,
	"FieldMask": `paths such as "name,address.city"`, "Struct": "an object", "ListValue": "an array",
	"Value": "a value with numbers of 64 bits", "Any": `an object with "@type"`,
}

func (r *jsonReader) message(m protoreflect.Message, v *jsontree.Value, at *jsontree.Path) error {
	desc := m.Descriptor()
	if err := r.work.Spend(v, desc.RequiredNumbers().Len()); err != nil {
		return err
	}
	if desc.FullName() == "google.protobuf.Timestamp" && v.Is(jsontree.String) {
		v = &jsontree.Value{Kind: jsontree.String, Text: walk.StandardTime(v.Text)}
	}
	switch own := hasOwnJSON(desc); {
	case own && desc.Name() == "Any" && v.Get("@type").Is(jsontree.String):
		return r.any(m, v, at)
	case own && protojson.Unmarshal(jsontree.Style{}.Append(nil, v), m.Interface()) == nil:
		return nil
	case !v.Is(jsontree.Object):
		return walk.Unexpected(at, wantedMessage(desc), v)
	case own: // Decode prints the fields of a value that has no special form.
		proto.Reset(m.Interface())
		if err := r.fields(m, v.Items, at); err != nil {
			return err
		}
		return r.checkRange(m, at)
	}
	return r.fields(m, v.Items, at)
}

func (r *jsonReader) any(m protoreflect.Message, v *jsontree.Value, at *jsontree.Path) (err error) {
	url, value := v.Get("@type").Text, v.Get("value")
	rest := slices.DeleteFunc(slices.Clone(v.Items), func(member *jsontree.Value) bool { return member.Key == "@type" })
	onlyValue := value != nil && len(rest) == 1
	var content []byte
	known, unknown := r.types.FindMessageByURL(url)
	if unknown == nil {
		inner := known.New()
		switch {
		case !hasOwnJSON(inner.Descriptor()):
			err = r.fields(inner, rest, at)
		case onlyValue:
			err = r.message(inner, value, at.Field("value"))
		default:
			err = walk.Mismatchf(at, `want only "@type" and "value" for a %s`, inner.Descriptor().FullName())
		}
		if err == nil {
			content, err = marshal.Marshal(inner.Interface())
		}
	} else if b, ok := walk.BytesOf(cmp.Or(value, v)); ok && onlyValue {
		content = b
	} else {
		err = walk.Mismatchf(at, `the schema has no type %.200q: want only "@type", and "value" with bytes in base64`,
			url)
	}
	r.work -= walk.Budget(len(content) / walk.BytesPerStep)
	fields := m.Descriptor().Fields()
	m.Set(fields.ByName("type_url"), protoreflect.ValueOfString(url))
	m.Set(fields.ByName("value"), protoreflect.ValueOfBytes(content))
	return err
}

// find returns the field with a name of JSON or of the schema, or an extension such as [shop.note].
func (r *jsonReader) find(desc protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if full, ok := strings.CutPrefix(name, "["); ok && strings.HasSuffix(full, "]") {
		x, err := r.types.FindExtensionByName(protoreflect.FullName(strings.TrimSuffix(full, "]")))
		if err == nil && x.TypeDescriptor().ContainingMessage().FullName() == desc.FullName() {
			return x.TypeDescriptor()
		}
	}
	return cmp.Or(desc.Fields().ByJSONName(name), desc.Fields().ByName(protoreflect.Name(name)))
}

func (r *jsonReader) fields(m protoreflect.Message, members []*jsontree.Value, at *jsontree.Path) error {
	desc := m.Descriptor()
	given := map[protoreflect.FullName]string{} // the member for each field and oneof
	for _, v := range members {
		f, place := r.find(desc, v.Key), at.Field(v.Key)
		if f == nil {
			return walk.UnknownField(at, v.Key, func() (names []string) {
				for _, f := range elementsOf(desc.Fields()) {
					names = append(names, f.JSONName())
				}
				return names
			})
		}
		if other, twice := given[f.FullName()]; twice {
			return walk.Mismatchf(place, "the field is there twice, also as %s", other)
		}
		given[f.FullName()] = v.Key
		if v.Is(jsontree.Null) && !holdsNull(f) {
			continue
		}
		if oneof := f.ContainingOneof(); oneof != nil {
			if other, twice := given[oneof.FullName()]; twice {
				return walk.Mismatchf(place, "%s is set too: want only one field of the oneof %s", other, oneof.Name())
			}
			given[oneof.FullName()] = v.Key
		}
		if err := r.field(m, f, v, place); err != nil {
			return err
		}
	}
	for i := range desc.RequiredNumbers().Len() {
		if f := desc.Fields().ByNumber(desc.RequiredNumbers().Get(i)); !m.Has(f) {
			return walk.Mismatchf(at.Field(f.JSONName()), "the field is missing: want %s", wanted(f))
		}
	}
	r.checkCommon(desc.FullName(), members, at)
	return nil
}

// holdsNull reports whether null is a value of a field. For other fields it means that they are not set.
func holdsNull(f protoreflect.FieldDescriptor) bool {
	return !f.IsList() && (isNull(f) || (f.Message() != nil && f.Message().FullName() == "google.protobuf.Value"))
}

func isNull(f protoreflect.FieldDescriptor) bool {
	return f.Enum() != nil && f.Enum().FullName() == "google.protobuf.NullValue"
}

func (r *jsonReader) field(m protoreflect.Message, f protoreflect.FieldDescriptor, v *jsontree.Value,
	at *jsontree.Path,
) error {
	switch {
	case f.IsList() && !v.Is(jsontree.Array):
		return walk.Unexpected(at, "an array", v)
	case f.IsMap() && !v.Is(jsontree.Object):
		return walk.Unexpected(at, "an object", v)
	case f.IsList():
		list := m.Mutable(f).List()
		for i, item := range v.Items {
			value, err := r.value(f, list.NewElement(), item, at.Index(i))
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

func (r *jsonReader) entries(to protoreflect.Map, f protoreflect.FieldDescriptor, v *jsontree.Value,
	at *jsontree.Path,
) error {
	for _, member := range v.Items {
		name, place := &jsontree.Value{Kind: jsontree.String, Text: member.Key}, at.Field(member.Key)
		if f.MapKey().Kind() == protoreflect.BoolKind && (name.Text == "true" || name.Text == "false") {
			name.Kind = jsontree.Bool
		}
		key, ok := scalarOf(f.MapKey(), name)
		if !ok {
			return walk.Unexpected(place, "a key that is "+wanted(f.MapKey()), name)
		}
		if to.Has(key.MapKey()) {
			return walk.Mismatchf(place, "the key is there twice")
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
func (r *jsonReader) value(f protoreflect.FieldDescriptor, empty protoreflect.Value, v *jsontree.Value,
	at *jsontree.Path,
) (protoreflect.Value, error) {
	if f.Message() != nil {
		return empty, r.message(empty.Message(), v, at)
	}
	value, ok := scalarOf(f, v)
	if !ok {
		return value, walk.Unexpected(at, wanted(f), v)
	}
	return value, nil
}

func scalarOf(f protoreflect.FieldDescriptor, v *jsontree.Value) (_ protoreflect.Value, ok bool) {
	number := v // A number may be in quotes.
	if v.Is(jsontree.String) && f.Kind() != protoreflect.StringKind && numberForm.MatchString(v.Text) {
		number = &jsontree.Value{Kind: jsontree.Number, Text: v.Text}
	}
	whole := ""
	if number.Is(jsontree.Number) {
		whole = jsontree.CanonicalNumber(number.Text)
	}
	switch kind := f.Kind().String(); {
	case kind == "string":
		return protoreflect.ValueOfString(v.Text), v.Is(jsontree.String)
	case kind == "bool":
		return protoreflect.ValueOfBool(v.Text == "true"), v.Is(jsontree.Bool)
	case kind == "bytes":
		b, ok := walk.BytesOf(v)
		return protoreflect.ValueOfBytes(b), ok
	case kind == "float":
		x, ok := walk.FloatOf(number, 32)
		return protoreflect.ValueOfFloat32(float32(x)), ok
	case kind == "double":
		x, ok := walk.FloatOf(number, 64)
		return protoreflect.ValueOfFloat64(x), ok
	case kind == "enum":
		if named := f.Enum().Values().ByName(protoreflect.Name(v.Text)); named != nil && v.Is(jsontree.String) {
			return protoreflect.ValueOfEnum(named.Number()), true
		}
		n, err := strconv.ParseInt(whole, 10, 32)
		known := !f.Enum().IsClosed() || f.Enum().Values().ByNumber(protoreflect.EnumNumber(n)) != nil
		ok = (err == nil && known) || (v.Is(jsontree.Null) && isNull(f))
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

var numberForm = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)

// wanted describes the JSON of one value of a field for an error.
func wanted(f protoreflect.FieldDescriptor) string {
	switch kind := f.Kind().String(); {
	case f.Message() != nil:
		return wantedMessage(f.Message())
	case kind == "enum":
		var names []string
		for _, value := range elementsOf(f.Enum().Values()) {
			names = append(names, strconv.Quote(string(value.Name())))
		}
		return walk.OrList(names)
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

func wantedMessage(m protoreflect.MessageDescriptor) string {
	switch {
	case !hasOwnJSON(m):
		return fmt.Sprintf("an object (%s)", m.Name())
	case forms[m.Name()] != "":
		return forms[m.Name()]
	}
	return wanted(m.Fields().Get(0)) // a wrapper
}
