package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// option is an option, or a field in the value of one.
type option struct {
	name  string
	field protoreflect.FieldDescriptor // has the type of the value; nil for a string
	value protoreflect.Value
}

// options returns the options of the element with this name. A repeated option appears once for each value.
func (p *printer) options(raw proto.Message, element protoreflect.FullName) []option {
	if raw == nil || !raw.ProtoReflect().IsValid() {
		return nil
	}
	// In a descriptor, custom options are only bytes. Their types are in the schema and its imports.
	// The library reads 10,000 levels of them. The check of the canonical text refuses more than maxNesting.
	known := raw.ProtoReflect().New()
	binary, err := proto.MarshalOptions{AllowPartial: true}.Marshal(raw)
	if err == nil {
		err = proto.UnmarshalOptions{AllowPartial: true, Resolver: p.types}.Unmarshal(binary, known.Interface())
	}
	if err != nil {
		p.err = fmt.Errorf("the options of %s are invalid: %w", cmp.Or(element, "the file"), plainError(err))
		return nil
	}
	var options []option
	for _, o := range p.setFields(known) {
		if o.field.IsExtension() && p.noExtensions && !strings.HasPrefix(o.name, "confluent.") {
			continue
		}
		if o.field.IsExtension() {
			// Clients find their options by the full name.
			o.name = "(" + p.nameFrom("", o.field, element) + ")"
		}
		if !o.field.IsList() {
			options = append(options, o)
			continue
		}
		for _, value := range elementsOf(o.value.List()) {
			options = append(options, option{o.name, o.field, value})
		}
	}
	return options
}

// setFields returns the fields that a message has, by their numbers. In the normalized text their names decide.
func (p *printer) setFields(m protoreflect.Message) []option {
	if unknown := m.GetUnknown(); len(unknown) > 0 { // rule G15
		number, _, _ := protowire.ConsumeTag(unknown)
		p.err = fmt.Errorf("an option sets field %d of %s, which neither the schema nor its imports declare", number,
			m.Descriptor().FullName())
	}
	var fields []option
	for f, value := range m.Range {
		name := f.TextName()
		if f.IsExtension() {
			name = string(f.FullName())
		}
		fields = append(fields, option{name, f, value})
	}
	slices.SortFunc(fields, func(a, b option) int {
		if p.normalize {
			return cmp.Or(cmp.Compare(a.name, b.name), byNumber(a.field, b.field))
		}
		return byNumber(a.field, b.field)
	})
	return fields
}

// fieldOptions adds the two parts of a field that only look like options.
func (p *printer) fieldOptions(f protoreflect.FieldDescriptor) []option {
	options := p.options(f.Options(), f.FullName())
	if alias := f.DefaultEnumValue(); f.HasDefault() && alias != nil {
		options = append(options, option{"default", f, protoreflect.ValueOfString(string(alias.Name()))})
	} else if f.HasDefault() {
		options = append(options, option{"default", f, f.Default()})
	}
	// The compiler writes the usual name into descriptors, too.
	if !f.IsExtension() && f.HasJSONName() && f.JSONName() != camelCase(string(f.Name())) {
		options = append(options, option{"json_name", nil, protoreflect.ValueOfString(f.JSONName())})
	}
	if p.normalize {
		slices.SortStableFunc(options, func(a, b option) int {
			return cmp.Compare(strings.TrimPrefix(a.name, "("), strings.TrimPrefix(b.name, "("))
		})
	}
	return options
}

func (p *printer) optionSection(d protoreflect.Descriptor) {
	options := p.options(d.Options(), d.FullName())
	p.section(len(options))
	p.optionLines(options)
}

func (p *printer) optionLines(options []option) {
	for _, o := range options {
		p.write("option ", o.name, " = ")
		p.value(o.field, o.value)
		p.line(";")
	}
}

// compactOptions prints options in brackets.
func (p *printer) compactOptions(options []option) {
	if len(options) == 0 {
		return
	}
	p.write(" ")
	p.list(len(options), true, func(i int) {
		p.write(options[i].name, " = ")
		p.value(options[i].field, options[i].value)
	})
}

// list prints n elements in brackets. A single one stays on the line.
func (p *printer) list(n int, brackets bool, element func(i int)) {
	switch {
	case n > 1:
		p.lines("[", "]", n, element)
	case brackets:
		p.write("[")
		element(0)
		p.write("]")
	default:
		element(0)
	}
}

// lines prints n elements with commas, each on its own line.
func (p *printer) lines(open, end string, n int, element func(i int)) {
	p.line(open)
	p.indent++
	for i := range n {
		element(i)
		if i < n-1 {
			p.write(",")
		}
		p.newline()
	}
	p.indent--
	p.write(end)
}

// value prints a single value of a field.
func (p *printer) value(f protoreflect.FieldDescriptor, value protoreflect.Value) {
	switch v := value.Interface().(type) {
	case protoreflect.Message:
		p.literal(p.setFields(v))
	case protoreflect.EnumNumber:
		if named := f.Enum().Values().ByNumber(v); named != nil {
			p.write(string(named.Name()))
		} else {
			p.write(strconv.Itoa(int(v)))
		}
	case string:
		if f == nil || f.Enum() == nil {
			v = quote(v)
		}
		p.write(v)
	case []byte:
		p.write(quote(string(v)))
	case float32:
		p.write(formatFloat(float64(v), 32))
	case float64:
		p.write(formatFloat(v, 64))
	default:
		p.write(value.String())
	}
}

// literal prints the fields of a message in an option.
func (p *printer) literal(fields []option) {
	p.lines("{", "}", len(fields), func(i int) {
		name, f, value := fields[i].name, fields[i].field, fields[i].value
		if f.IsExtension() {
			// No leading dot is allowed here.
			name = "[" + strings.TrimPrefix(p.shortName(f, p.desc.Package()), ".") + "]"
		}
		p.write(name, ": ")
		var n int
		var element func(i int)
		switch v := value.Interface().(type) {
		case protoreflect.List:
			n, element = v.Len(), func(i int) { p.value(f, v.Get(i)) }
		case protoreflect.Map:
			keys := sortedKeys(v)
			n, element = len(keys), func(i int) {
				p.literal([]option{{"key", f.MapKey(), keys[i].Value()}, {"value", f.MapValue(), v.Get(keys[i])}})
			}
		default:
			p.value(f, value)
			return
		}
		if p.normalize {
			p.list(n, false, element)
		} else {
			p.lines("[", "]", n, element)
		}
	})
}

// sortedKeys returns the keys of a map in their order.
func sortedKeys(m protoreflect.Map) []protoreflect.MapKey {
	keys := make([]protoreflect.MapKey, 0, m.Len())
	for key := range m.Range {
		keys = append(keys, key)
	}
	slices.SortFunc(keys, func(a, b protoreflect.MapKey) int {
		switch a.Interface().(type) {
		case int32, int64:
			return cmp.Compare(a.Int(), b.Int())
		case uint32, uint64:
			return cmp.Compare(a.Uint(), b.Uint())
		}
		return cmp.Compare(a.String(), b.String())
	})
	return keys
}

func formatFloat(v float64, bits int) string {
	switch {
	case math.IsNaN(v):
		return "nan"
	case math.IsInf(v, 1):
		return "inf"
	case math.IsInf(v, -1):
		return "-inf"
	case v == 0 && math.Signbit(v):
		return "-0.0" // -0 would be an integer, which has no sign
	}
	// Parsers for Java take a plus for the end of the number.
	return strings.Replace(strconv.FormatFloat(v, 'g', -1, bits), "+", "", 1)
}

// quote returns a string literal. Bytes that are not printable UTF-8 become octal escapes.
func quote(s string) string {
	const special, escapes = "\a\b\f\n\r\t\v\\'\"", `abfnrtv\'"`
	out := []byte{'"'}
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if i := strings.IndexByte(special, s[0]); i >= 0 {
			out = append(out, '\\', escapes[i])
		} else if r != utf8.RuneError && unicode.IsGraphic(r) {
			out = append(out, s[:size]...)
		} else {
			for _, b := range []byte(s[:size]) {
				out = append(out, '\\', '0'+b>>6, '0'+b>>3&7, '0'+b&7)
			}
		}
		s = s[size:]
	}
	return string(append(out, '"'))
}
