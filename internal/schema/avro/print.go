package avro

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/schema/jsontree"
)

// printer writes a type in the layout of Java's Schema.toString.
type printer struct {
	out     []byte
	style   jsontree.Style
	names   map[fullName]*node
	written map[*node]bool
	expand  bool // write the definitions of imported types
	outline bool // write only the first definition, and leave out doc and aliases
}

func (s *parsedSchema) Text() string { return printer{names: s.names}.print(s.root) }
func (s *parsedSchema) Expanded() string {
	return printer{names: s.names, expand: true}.print(s.root)
}

func (s *parsedSchema) Normalized() string {
	return printer{names: s.names, style: jsontree.Style{Sorted: true}}.print(s.root)
}

// outline returns a text that is the same for two definitions that differ only in doc and aliases.
func (t *node) outline() string {
	return printer{style: jsontree.Style{Sorted: true}, outline: true}.print(t)
}

func (p printer) print(t *node) string {
	p.style.Number = javaNumber
	p.written = map[*node]bool{}
	p.typ(t, "")
	return string(p.out)
}

// known reports whether a named type needs no definition at this point of the text.
func (p *printer) known(t *node) bool {
	if p.outline {
		return len(p.out) > 0
	}
	return p.written[t] || (t.imported && !p.expand)
}

func (p *printer) typ(t *node, space string) {
	switch {
	case t.kind == kindUnion:
		p.out = append(p.out, '[')
		for _, branch := range t.branches {
			p.out = jsontree.AppendComma(p.out)
			p.typ(branch, space)
		}
		p.out = append(p.out, ']')
	case t.kind.named() && p.known(t):
		p.out = jsontree.AppendString(p.out, p.reference(t.name, space))
	case t.kind.named():
		p.definition(t, space)
	case t.element == nil && len(t.props) == 0:
		p.out = jsontree.AppendString(p.out, t.kind.String())
	default:
		p.begin("type", t.kind.String())
		if t.element != nil {
			key := "items"
			if t.kind == kindMap {
				key = "values"
			}
			p.out = jsontree.AppendKey(p.out, key)
			p.typ(t.element, space)
		}
		p.out = append(p.style.AppendMembers(p.out, t.props), '}')
	}
}

// reference returns the name with which a text in a namespace refers to a type.
func (p *printer) reference(name fullName, space string) string {
	if name.space == "" && space != "" {
		// Without the dot, the name would mean the type of this namespace.
		if other := p.names[fullName{space, name.short}]; p.outline || (other != nil && p.known(other)) {
			return "." + name.short
		}
	}
	return name.from(space)
}

// from returns the name without its namespace if that is the current one.
func (n fullName) from(space string) string {
	if n.space == space && !slices.Contains(kindNames, n.short) {
		return n.short
	}
	return n.String()
}

func (p *printer) definition(t *node, space string) {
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
	case kindRecord:
		p.out = append(p.out, `,"fields":[`...)
		for i := range t.fields {
			p.out = jsontree.AppendComma(p.out)
			p.field(&t.fields[i], t.name.space)
		}
		p.out = append(p.out, ']')
	case kindEnum:
		p.value("symbols", &jsontree.Value{Kind: jsontree.Array, Items: t.symbols})
		p.value("default", t.fallback)
	default:
		p.out = strconv.AppendInt(append(p.out, `,"size":`...), int64(t.size), 10)
	}
	p.out = p.style.AppendMembers(p.out, t.props)
	if !p.outline {
		p.aliases(t.aliasTexts())
	}
	p.out = append(p.out, '}')
}

func (t *node) aliasTexts() []string {
	texts := make([]string, len(t.aliases))
	for i, alias := range t.aliases {
		texts[i] = alias.from(t.name.space)
		if alias.space == "" && t.name.space != "" {
			texts[i] = "." + alias.short
		}
	}
	return texts
}

func (p *printer) field(f *recordField, space string) {
	p.begin("name", f.name)
	p.out = append(p.out, `,"type":`...)
	p.typ(f.typ, space)
	p.doc(f.doc)
	p.value("default", f.fallback)
	if f.order != "" {
		p.text("order", f.order)
	}
	p.aliases(f.aliases)
	p.out = append(p.style.AppendMembers(p.out, f.props), '}')
}

// begin begins an object with its first member.
func (p *printer) begin(key, text string) {
	p.out = append(p.out, '{')
	p.text(key, text)
}

func (p *printer) text(key, text string) {
	p.out = jsontree.AppendString(jsontree.AppendKey(p.out, key), text)
}

func (p *printer) value(key string, v *jsontree.Value) {
	if v != nil {
		p.out = p.style.Append(jsontree.AppendKey(p.out, key), v)
	}
}

func (p *printer) doc(v *jsontree.Value) {
	if !p.outline {
		p.value("doc", v)
	}
}

func (p *printer) aliases(names []string) {
	if len(names) == 0 || p.outline {
		return
	}
	if p.style.Sorted {
		names = slices.Sorted(slices.Values(names))
	}
	p.out = append(p.out, `,"aliases":[`...)
	for _, name := range names {
		p.out = jsontree.AppendString(jsontree.AppendComma(p.out), name)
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
