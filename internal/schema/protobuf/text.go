package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// printer prints a file in the layout of Confluent's registry. It leaves this layout only where a message would
// change its position.
type printer struct {
	*parsedSchema
	normalize bool
	// noExtensions and noEntries give the forms WithoutExtensions and WithMaps.
	noExtensions, noEntries bool

	out    strings.Builder
	indent int
	inLine bool
	saved  int // bytes by which the type names are shorter than in the normalized text
	err    error
}

// write appends to the current line.
func (p *printer) write(parts ...string) {
	if !p.normalize && p.out.Len()+p.saved > maxText {
		p.err = fmt.Errorf("the canonical text of the schema has more than %d MiB", maxText>>20)
		return
	}
	if !p.inLine {
		for range p.indent {
			p.out.WriteString("  ")
		}
	}
	p.inLine = true
	for _, part := range parts {
		p.out.WriteString(part)
	}
}

// line appends to the current line and ends it.
func (p *printer) line(parts ...string) {
	p.write(parts...)
	p.newline()
}

func (p *printer) newline() {
	p.out.WriteByte('\n')
	p.inLine = false
}

// section begins a part with n elements. It ends the line of an opening brace, and otherwise makes an empty line.
func (p *printer) section(n int) {
	if n > 0 {
		p.newline()
	}
}

// block prints braces around body. An empty block stays on its line.
func (p *printer) block(body func()) {
	p.write(" {")
	p.indent++
	body()
	p.indent--
	p.write("}")
}

func (p *printer) file() {
	if p.desc.Syntax() == protoreflect.Editions {
		p.line(`edition = "2023";`)
	} else {
		p.line(`syntax = "`, p.desc.Syntax().String(), `";`)
	}
	if pkg := p.desc.Package(); pkg != "" {
		p.line("package ", string(pkg), ";")
	}
	p.section(len(p.proto.Dependency))
	imports := map[string][]string{}
	for i, name := range p.proto.Dependency {
		kind := importKind(p.proto, i)
		imports[kind] = append(imports[kind], name)
	}
	for _, kind := range []string{"", "public ", "weak "} {
		if p.normalize {
			slices.Sort(imports[kind])
		}
		for _, name := range imports[kind] {
			p.line("import ", kind, quote(name), ";")
		}
	}
	p.optionSection(p.desc)
	nested := p.nested(p.desc.Messages(), nil, p.desc.Extensions())
	p.lastTypes(nested, p.desc.Enums())
	p.extends(p.desc.Extensions())
	p.section(p.desc.Services().Len())
	for _, service := range elementsOf(p.desc.Services()) {
		p.service(service)
	}
}

// nestedMessages prints the messages of a scope so that each keeps its position. A map and a group declare a message at
// the place of their field, so the messages before that one have to be printed before the field.
type nestedMessages struct {
	messages []protoreflect.MessageDescriptor
	owners   map[int]protoreflect.FieldDescriptor // the field that declares the message with this index
	next     int                                  // the position that the next declared message gets
	groups   bool                                 // a field is a group
	entries  bool                                 // maps are printed as repeated fields with a message
}

func (p *printer) nested(messages protoreflect.MessageDescriptors, fields []protoreflect.FieldDescriptor,
	extensions protoreflect.ExtensionDescriptors,
) *nestedMessages {
	n := &nestedMessages{messages: elementsOf(messages), owners: map[int]protoreflect.FieldDescriptor{}}
	// The deserializer for Java counts only the messages that it sees in the text. If the producer has counted an entry
	// before another message, the entry has to stay visible. With normalization, Java's producers do not count entries.
	if p.entries && !p.normalize && !p.noEntries {
		first := slices.IndexFunc(n.messages, protoreflect.MessageDescriptor.IsMapEntry)
		n.entries = first >= 0 && slices.ContainsFunc(n.messages[first:], func(m protoreflect.MessageDescriptor) bool {
			return !m.IsMapEntry()
		})
	}
	for _, f := range slices.Concat(fields, elementsOf(extensions)) {
		if n.declares(f) {
			n.owners[f.Message().Index()] = f
			n.groups = n.groups || isGroup(f)
		}
	}
	return n
}

// isGroup reports whether a field is declared with "group". Editions have only an option for the same encoding.
func isGroup(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2
}

// due reports whether the next position belongs to a message that no field of the scope declares.
func (n *nestedMessages) due() bool {
	owner := n.owners[n.next]
	return n.next < len(n.messages) && (owner == nil || owner.IsExtension())
}

// dueMessages prints the messages up to the next one that a field declares.
func (p *printer) dueMessages(n *nestedMessages) {
	for ; n.due(); n.next++ {
		if owner := n.owners[n.next]; owner != nil && !p.noExtensions {
			p.extend([]protoreflect.FieldDescriptor{owner})
			continue
		}
		p.write("message ", string(n.messages[n.next].Name()))
		p.message(n.messages[n.next])
	}
}

// lastTypes prints the messages that are left, and the enums.
func (p *printer) lastTypes(n *nestedMessages, enums protoreflect.EnumDescriptors) {
	p.section(len(n.messages) - n.next + enums.Len())
	p.dueMessages(n)
	for _, enum := range elementsOf(enums) {
		p.enum(enum)
	}
}

// message prints the body of a message or group.
func (p *printer) message(m protoreflect.MessageDescriptor) {
	p.block(func() {
		var reserved [][2]int32
		for _, r := range elementsOf(m.ReservedRanges()) {
			reserved = append(reserved, [2]int32{int32(r[0]), int32(r[1]) - 1})
		}
		p.reserved(reserved, int32(protowire.MaxValidNumber), m.ReservedNames())
		p.optionSection(m)
		fields := elementsOf(m.Fields())
		n := p.nested(m.Messages(), fields, m.Extensions())
		if n.due() && slices.ContainsFunc(fields, n.declares) {
			p.newline()
			p.dueMessages(n)
		}
		p.fields(n, fields)
		p.extensionRanges(m)
		p.extends(m.Extensions())
		p.lastTypes(n, m.Enums())
	})
	p.newline()
}

// declares reports whether a field declares its own message.
func (n *nestedMessages) declares(f protoreflect.FieldDescriptor) bool {
	return isGroup(f) || (f.IsMap() && !n.entries)
}

// fields prints the plain fields and then the oneofs. With groups, the order stays, because it is that of messages.
func (p *printer) fields(n *nestedMessages, fields []protoreflect.FieldDescriptor) {
	if p.normalize && !n.groups {
		slices.SortFunc(fields, byNumber)
	}
	var plain, oneofs [][]protoreflect.FieldDescriptor
	last := &oneofs
	if n.groups {
		last = &plain
	}
	index := map[protoreflect.OneofDescriptor]int{}
	for i, f := range fields {
		oneof := oneofOf(f)
		if at, known := index[oneof]; known {
			(*last)[at] = append((*last)[at], f)
		} else if oneof != nil {
			index[oneof] = len(*last)
			*last = append(*last, []protoreflect.FieldDescriptor{f})
		} else {
			plain = append(plain, fields[i:i+1])
		}
	}
	for _, part := range [][][]protoreflect.FieldDescriptor{plain, oneofs} {
		p.section(len(part))
		for _, members := range part {
			p.members(n, members)
		}
	}
}

// members prints a plain field, or the fields of a oneof.
func (p *printer) members(n *nestedMessages, members []protoreflect.FieldDescriptor) {
	if slices.ContainsFunc(members, n.declares) {
		p.dueMessages(n)
	}
	body := func() {
		for _, f := range members {
			if (n.declares(f) && n.due()) || (isGroup(f) && f.Message().Index() != n.next) {
				p.err = fmt.Errorf("no .proto file has the group %s at its position", f.FullName())
			}
			if n.declares(f) {
				n.next++
			}
			p.field(f, n.entries)
		}
	}
	oneof := oneofOf(members[0])
	if oneof == nil {
		body()
		return
	}
	p.write("oneof ", string(oneof.Name()))
	p.block(func() {
		p.optionSection(oneof)
		p.newline()
		body()
	})
	p.newline()
}

// oneofOf returns the oneof of a field, but not the hidden one of an optional field.
func oneofOf(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if oneof := f.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
		return oneof
	}
	return nil
}

func byNumber(a, b protoreflect.FieldDescriptor) int {
	return cmp.Compare(a.Number(), b.Number())
}

func (p *printer) field(f protoreflect.FieldDescriptor, entries bool) {
	scope, name := f.FullName().Parent(), f.Name()
	switch {
	case f.IsMap() && !entries:
		p.write("map<", f.MapKey().Kind().String(), ", ", p.fieldType(f.MapValue(), scope), ">")
	case isGroup(f):
		p.write(labelOf(f), "group")
		name = f.Message().Name()
	default:
		p.write(labelOf(f), p.fieldType(f, scope))
	}
	p.write(" ", string(name), " = ", strconv.Itoa(int(f.Number())))
	p.compactOptions(p.fieldOptions(f))
	if isGroup(f) {
		p.message(f.Message())
	} else {
		p.line(";")
	}
}

func labelOf(f protoreflect.FieldDescriptor) string {
	switch {
	case f.Cardinality() == protoreflect.Repeated:
		return "repeated "
	case f.Syntax() == protoreflect.Editions || oneofOf(f) != nil:
		return ""
	case f.Syntax() == protoreflect.Proto2 || f.HasOptionalKeyword():
		return f.Cardinality().String() + " "
	}
	return ""
}

func (p *printer) fieldType(f protoreflect.FieldDescriptor, scope protoreflect.FullName) string {
	switch {
	case f.Message() != nil:
		return p.typeName(f.Message(), scope)
	case f.Enum() != nil:
		return p.typeName(f.Enum(), scope)
	}
	return f.Kind().String()
}

// reserved prints ranges that include their ends, and names.
func (p *printer) reserved(ranges [][2]int32, highest int32, names protoreflect.Names) {
	p.section(len(ranges) + names.Len())
	words := elementsOf(names)
	if p.normalize {
		slices.SortFunc(ranges, func(a, b [2]int32) int { return cmp.Compare(a[0], b[0]) })
		slices.Sort(words)
	}
	for _, r := range ranges {
		p.line("reserved ", rangeText(r[0], r[1], highest), ";")
	}
	for _, word := range words {
		if p.desc.Syntax() == protoreflect.Editions && word.IsValid() {
			p.line("reserved ", string(word), ";")
		} else {
			p.line("reserved ", quote(string(word)), ";")
		}
	}
}

func rangeText(first, last, highest int32) string {
	switch last {
	case first:
		return fmt.Sprint(first)
	case highest:
		return fmt.Sprint(first, " to max")
	}
	return fmt.Sprint(first, " to ", last)
}

func (p *printer) extensionRanges(m protoreflect.MessageDescriptor) {
	if p.noExtensions {
		return
	}
	ranges := m.ExtensionRanges()
	order := make([]int, ranges.Len())
	for i := range order {
		order[i] = i
	}
	if p.normalize {
		slices.SortFunc(order, func(a, b int) int { return cmp.Compare(ranges.Get(a)[0], ranges.Get(b)[0]) })
	}
	p.section(len(order))
	for _, i := range order {
		r := ranges.Get(i)
		p.write("extensions ", rangeText(int32(r[0]), int32(r[1])-1, int32(protowire.MaxValidNumber)))
		p.compactOptions(p.options(m.ExtensionRangeOptions(i), m.FullName()))
		p.line(";")
	}
}

// extends prints a block for each run of extensions of one message. Groups are printed with the messages.
func (p *printer) extends(extensions protoreflect.ExtensionDescriptors) {
	if p.noExtensions {
		return
	}
	fields := slices.DeleteFunc(elementsOf(extensions), isGroup)
	if p.normalize {
		slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int {
			byMessage := cmp.Compare(a.ContainingMessage().FullName(), b.ContainingMessage().FullName())
			return cmp.Or(byMessage, byNumber(a, b))
		})
	}
	p.section(len(fields))
	for len(fields) > 0 {
		n := 1
		for n < len(fields) && fields[n].ContainingMessage() == fields[0].ContainingMessage() {
			n++
		}
		p.extend(fields[:n])
		fields = fields[n:]
	}
}

func (p *printer) extend(fields []protoreflect.FieldDescriptor) {
	p.write("extend ", p.typeName(fields[0].ContainingMessage(), fields[0].FullName().Parent()))
	p.block(func() {
		p.newline()
		for _, f := range fields {
			p.field(f, false)
		}
	})
	p.newline()
}

func (p *printer) enum(e protoreflect.EnumDescriptor) {
	p.write("enum ", string(e.Name()))
	p.block(func() {
		var reserved [][2]int32
		for _, r := range elementsOf(e.ReservedRanges()) {
			reserved = append(reserved, [2]int32{int32(r[0]), int32(r[1])})
		}
		p.reserved(reserved, math.MaxInt32, e.ReservedNames())
		if p.inLine {
			p.newline()
		}
		p.optionLines(p.options(e.Options(), e.FullName()))
		values := elementsOf(e.Values())
		if p.normalize {
			// The first value is the default, and the first of several names for a number is its name in JSON.
			slices.SortStableFunc(values[1:], func(a, b protoreflect.EnumValueDescriptor) int {
				return cmp.Compare(a.Number(), b.Number())
			})
		}
		for _, v := range values {
			p.write(string(v.Name()), " = ", strconv.Itoa(int(v.Number())))
			p.compactOptions(p.options(v.Options(), v.FullName()))
			p.line(";")
		}
	})
	p.newline()
}

func (p *printer) service(s protoreflect.ServiceDescriptor) {
	stream := map[bool]string{true: "stream "}
	p.write("service ", string(s.Name()))
	p.block(func() {
		p.optionSection(s)
		p.section(s.Methods().Len())
		for _, m := range elementsOf(s.Methods()) {
			p.write("rpc ", string(m.Name()), " (", stream[m.IsStreamingClient()], p.typeName(m.Input(), s.FullName()),
				") returns (", stream[m.IsStreamingServer()], p.typeName(m.Output(), s.FullName()), ")")
			if options := p.options(m.Options(), m.FullName()); len(options) > 0 {
				p.block(func() {
					p.newline()
					p.optionLines(options)
				})
			}
			p.line(";")
		}
	})
	p.newline()
}
