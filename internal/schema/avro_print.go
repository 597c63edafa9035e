package schema

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// avroPrinter writes a type in the layout of Java's Schema.toString.
type avroPrinter struct {
	out     []byte
	style   jsonStyle
	names   map[avroName]*avroType
	written map[*avroType]bool
	expand  bool // write the definitions of imported types
	outline bool // write only the first definition, and leave out doc and aliases
}

func (s *avroSchema) Text() string { return avroPrinter{names: s.names}.print(s.root) }
func (s *avroSchema) Expanded() string {
	return avroPrinter{names: s.names, expand: true}.print(s.root)
}

func (s *avroSchema) Normalized() string {
	return avroPrinter{names: s.names, style: jsonStyle{sorted: true}}.print(s.root)
}

// outline returns a text that is the same for two definitions that differ only in doc and aliases.
func (t *avroType) outline() string {
	return avroPrinter{style: jsonStyle{sorted: true}, outline: true}.print(t)
}

func (p avroPrinter) print(t *avroType) string {
	p.style.number = javaNumber
	p.written = map[*avroType]bool{}
	p.typ(t, "")
	return string(p.out)
}

// known reports whether a named type needs no definition at this point of the text.
func (p *avroPrinter) known(t *avroType) bool {
	if p.outline {
		return len(p.out) > 0
	}
	return p.written[t] || t.imported && !p.expand
}

func (p *avroPrinter) typ(t *avroType, space string) {
	switch {
	case t.kind == avroUnion:
		p.out = append(p.out, '[')
		for _, branch := range t.branches {
			p.out = appendComma(p.out)
			p.typ(branch, space)
		}
		p.out = append(p.out, ']')
	case t.kind.named() && p.known(t):
		p.out = appendJSONString(p.out, p.reference(t.name, space))
	case t.kind.named():
		p.definition(t, space)
	case t.element == nil && len(t.props) == 0:
		p.out = appendJSONString(p.out, t.kind.String())
	default:
		p.begin("type", t.kind.String())
		if t.element != nil {
			key := "items"
			if t.kind == avroMap {
				key = "values"
			}
			p.out = appendJSONKey(p.out, key)
			p.typ(t.element, space)
		}
		p.out = append(p.style.appendMembers(p.out, t.props), '}')
	}
}

// reference returns the name with which a text in a namespace refers to a type.
func (p *avroPrinter) reference(name avroName, space string) string {
	if name.space == "" && space != "" {
		// Without the dot, the name would mean the type of this namespace.
		if other := p.names[avroName{space, name.short}]; p.outline || other != nil && p.known(other) {
			return "." + name.short
		}
	}
	return name.from(space)
}

// from returns the name without its namespace if that is the current one.
func (n avroName) from(space string) string {
	if n.space == space && !slices.Contains(avroKinds, n.short) {
		return n.short
	}
	return n.String()
}

func (p *avroPrinter) definition(t *avroType, space string) {
	p.written[t] = true
	if t.isError {
		p.begin("type", "error")
	} else {
		p.begin("type", t.kind.String())
	}
	p.text("name", t.name.short)
	if t.name.space != space {
		p.text("namespace", t.name.space)
	}
	p.doc(t.doc)
	switch t.kind {
	case avroRecord:
		p.out = append(p.out, `,"fields":[`...)
		for i := range t.fields {
			p.out = appendComma(p.out)
			p.field(&t.fields[i], t.name.space)
		}
		p.out = append(p.out, ']')
	case avroEnum:
		p.value("symbols", &jsonValue{kind: jsonArray, items: t.symbols})
		p.value("default", t.fallback)
	default:
		p.out = strconv.AppendInt(append(p.out, `,"size":`...), int64(t.size), 10)
	}
	p.out = p.style.appendMembers(p.out, t.props)
	if !p.outline {
		p.aliases(t.aliasTexts())
	}
	p.out = append(p.out, '}')
}

func (t *avroType) aliasTexts() []string {
	texts := make([]string, len(t.aliases))
	for i, alias := range t.aliases {
		texts[i] = alias.from(t.name.space)
		if alias.space == "" && t.name.space != "" {
			texts[i] = "." + alias.short
		}
	}
	return texts
}

func (p *avroPrinter) field(f *avroField, space string) {
	p.begin("name", f.name)
	p.out = append(p.out, `,"type":`...)
	p.typ(f.typ, space)
	p.doc(f.doc)
	p.value("default", f.fallback)
	if f.order != "" {
		p.text("order", f.order)
	}
	p.aliases(f.aliases)
	p.out = append(p.style.appendMembers(p.out, f.props), '}')
}

// begin begins an object with its first member.
func (p *avroPrinter) begin(key, text string) {
	p.out = append(p.out, '{')
	p.text(key, text)
}

func (p *avroPrinter) text(key, text string) {
	p.out = appendJSONString(appendJSONKey(p.out, key), text)
}

func (p *avroPrinter) value(key string, v *jsonValue) {
	if v != nil {
		p.out = p.style.append(appendJSONKey(p.out, key), v)
	}
}

func (p *avroPrinter) doc(v *jsonValue) {
	if !p.outline {
		p.value("doc", v)
	}
}

func (p *avroPrinter) aliases(names []string) {
	if len(names) == 0 || p.outline {
		return
	}
	if p.style.sorted {
		names = slices.Sorted(slices.Values(names))
	}
	p.out = append(p.out, `,"aliases":[`...)
	for _, name := range names {
		p.out = appendJSONString(appendComma(p.out), name)
	}
	p.out = append(p.out, ']')
}

// javaNumber spells a number as Java does after it has parsed it. Java's serializer sends this spelling, and has to
// find a schema that was registered from a file.
func javaNumber(text string) string {
	switch {
	case text == "-0":
		return "0"
	case strings.ContainsAny(text, ".eE"):
		return javaDouble(text)
	}
	return text
}

// javaDouble spells a number like Java's Double.toString: 1000.0, 0.001, 1.0E7, 1.5E-4. A number that is too large
// stays as it is.
func javaDouble(text string) string {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return text
	}
	digits, exponent := strconv.FormatFloat(f, 'f', -1, 64), ""
	if size := math.Abs(f); size != 0 && (size < 1e-3 || size >= 1e7) {
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
		power, _ := strconv.Atoi(exponent)
		exponent = "E" + strconv.Itoa(power)
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + exponent
}
