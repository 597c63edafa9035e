package schema

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// maxAvroName bounds the length of names and namespaces, because each use of a type repeats the work for its name.
const maxAvroName = 1000

// The members that the specification reserves. Java drops those that a type does not use, and keeps all others.
var (
	avroTypeMembers = []string{
		"type", "name", "namespace", "doc", "aliases", "fields", "items", "values", "symbols", "size",
	}
	avroEnumMembers  = append([]string{"default"}, avroTypeMembers...)
	avroFieldMembers = []string{"name", "type", "doc", "default", "order", "aliases"}
)

// avroPrimitives has the primitive types without properties, which all schemas share.
var avroPrimitives = func() map[string]*avroType {
	all := map[string]*avroType{}
	for kind := range avroString + 1 {
		all[kind.String()] = &avroType{kind: kind}
	}
	return all
}()

// avroParser parses a schema and its imports, which share one set of names.
type avroParser struct {
	names    map[avroName]*avroType
	imported bool // the current text is an import
	warnings []string
}

func parseAvro(src *Source) (Schema, error) {
	s := &avroSchema{names: map[avroName]*avroType{}}
	err := eachSource(src, func(_ string, part *Source) error {
		tree, err := parseJSONTree(part.Text, true)
		if err != nil {
			return err
		}
		p := avroParser{names: s.names, imported: part != src}
		s.root, err = p.typeOf(tree, "", nil)
		s.warnings = p.warnings
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(src.Imports) > 0 && !s.root.fitsLevels(MaxDepth, map[*avroType]bool{}) {
		return nil, fmt.Errorf("with its references, the schema has more than %d levels", MaxDepth)
	}
	return s, nil
}

// fitsLevels reports whether the text of a type has at most this many levels if its imports are written out.
func (t *avroType) fitsLevels(levels int, seen map[*avroType]bool) bool {
	if t.kind <= avroString || seen[t] {
		return true
	}
	seen[t] = true
	switch {
	case levels <= 0:
		return false
	case t.element != nil:
		return t.element.fitsLevels(levels-1, seen)
	case t.kind == avroRecord: // A field is an object in an array in the record's object.
		return !slices.ContainsFunc(t.fields, func(f avroField) bool { return !f.typ.fitsLevels(levels-3, seen) })
	}
	return !slices.ContainsFunc(t.branches, func(b *avroType) bool { return !b.fitsLevels(levels-1, seen) })
}

func (p *avroParser) typeOf(v *jsonValue, space string, at *trail) (*avroType, error) {
	switch v.kind {
	case jsonString:
		return p.find(v.text, space, at)
	case jsonArray:
		return p.union(v, space, at)
	case jsonObject:
		return p.object(v, space, at)
	default:
		return nil, at.errorf("%.40s is not a type: want a name in quotes, an object or an array", v.text)
	}
}

func (p *avroParser) find(name, space string, at *trail) (*avroType, error) {
	if t := avroPrimitives[name]; t != nil {
		return t, nil
	}
	for _, in := range []string{space, ""} {
		if t := p.names[avroNameIn(in, name)]; t != nil {
			return t, nil
		}
	}
	if slices.Contains(avroKinds, name) && name != "union" {
		return nil, at.errorf(`the type %s needs an object of its own: {"type":%q,...}`, name, name)
	}
	return nil, at.errorf("unknown type %.100q: it is not primitive, not defined before its use, and in no reference",
		name)
}

func (p *avroParser) union(v *jsonValue, space string, at *trail) (*avroType, error) {
	t := &avroType{kind: avroUnion, branches: make([]*avroType, 0, len(v.items))}
	seen := map[*avroType]bool{}
	var seenKinds [avroUnion]bool
	for _, item := range v.items {
		branch, err := p.typeOf(item, space, at)
		switch {
		case err != nil:
			return nil, err
		case branch.kind == avroUnion:
			return nil, at.errorf("a union cannot contain a union")
		case seen[branch] || !branch.kind.named() && seenKinds[branch.kind]:
			return nil, at.errorf("the union contains %s twice", branch)
		case branch.kind.named():
			seen[branch] = true
		default:
			seenKinds[branch.kind] = true
		}
		t.branches = append(t.branches, branch)
	}
	return t, nil
}

func (p *avroParser) object(v *jsonValue, space string, at *trail) (t *avroType, err error) {
	name, ok := v.stringAt("type")
	if !ok {
		return nil, at.errorf(`an object needs "type" with the name of a type`)
	}
	index := slices.Index(avroKinds, name)
	if name == "error" {
		index = int(avroRecord)
	}
	if index < 0 || name == "union" {
		return p.find(name, space, at)
	}
	t = &avroType{kind: avroKind(index), props: avroProps(v, avroTypeMembers)}
	t.setLogicalType(v)
	switch t.kind {
	case avroArray, avroMap:
		key, mark := "items", "[]"
		if t.kind == avroMap {
			key, mark = "values", "{}"
		}
		if v.get(key) == nil {
			return nil, at.errorf("the %s needs %q", t.kind, key)
		}
		t.element, err = p.typeOf(v.get(key), space, at.to(mark, ""))
	case avroRecord, avroEnum, avroFixed:
		t.avroDefinition = &avroDefinition{doc: avroDoc(v), imported: p.imported, isError: name == "error"}
		t, err = p.define(t, v, space, at)
	default:
	}
	if err == nil {
		p.checkLogicalType(t, at)
	}
	return t, err
}

func (t *avroType) setLogicalType(v *jsonValue) {
	t.logical, _ = v.stringAt("logicalType")
	if t.logical != "decimal" {
		return
	}
	precision, ok := avroCount(v.get("precision"))
	if scale := v.get("scale"); ok && scale != nil {
		t.scale, ok = avroCount(scale)
	}
	binary := t.kind == avroBytes || t.kind == avroFixed
	if !ok || !binary || precision == 0 || t.scale > precision {
		t.logical = ""
		t.invalidDecimal = binary
	}
}

// define reads a named type. If an equal definition exists, it returns that one.
func (p *avroParser) define(t *avroType, v *jsonValue, space string, at *trail) (*avroType, error) {
	if err := t.setNames(v, space); err != nil {
		return nil, at.errorf("%w", err)
	}
	if at == nil {
		at = &trail{name: t.name.short}
	}
	first := p.names[t.name]
	if first == nil {
		p.names[t.name] = t
	}
	var err error
	switch t.kind {
	case avroRecord:
		err = p.setFields(t, v.get("fields"), at)
	case avroEnum:
		err = t.setSymbols(v, at)
	default:
		size, ok := avroCount(v.get("size"))
		if !ok {
			err = at.errorf(`%s needs "size" with a number of bytes`, t)
		}
		t.size = size
	}
	t.complete = true
	if err != nil || first == nil {
		return t, err
	}
	if !first.complete || first.outline() != t.outline() {
		return nil, at.errorf("the type %s has two different definitions", t.name)
	}
	return first, nil
}

func (t *avroType) setNames(v *jsonValue, space string) error {
	name, ok := v.stringAt("name")
	if !ok {
		return fmt.Errorf(`the %s needs "name"`, t.kind)
	}
	if own, ok := v.stringAt("namespace"); ok {
		space = own
	}
	t.name = avroNameIn(space, name)
	if err := checkAvroName(t.name.short); err != nil {
		return err
	}
	if len(t.name.space) > maxAvroName {
		return fmt.Errorf("the namespace %.40q has more than %d bytes", t.name.space, maxAvroName)
	}
	if t.name.space == "" && avroPrimitives[t.name.short] != nil {
		return fmt.Errorf("the name %s belongs to a primitive type", t.name)
	}
	aliases, err := avroAliases(v)
	seen := make(map[avroName]bool, len(aliases))
	t.aliases = make([]avroName, 0, len(aliases))
	for _, alias := range aliases {
		if full := avroNameIn(t.name.space, alias); !seen[full] {
			seen[full] = true
			t.aliases = append(t.aliases, full)
		}
	}
	return err
}

func (p *avroParser) setFields(t *avroType, list *jsonValue, at *trail) error {
	if !list.is(jsonArray) {
		return at.errorf(`%s needs "fields" with an array`, t)
	}
	t.fields = make([]avroField, len(list.items))
	seen := make(map[string]bool, len(list.items))
	for i, v := range list.items {
		name, ok := v.stringAt("name")
		if !ok {
			return at.errorf(`field %d is not an object with "name"`, i+1)
		}
		if err := checkAvroName(name); err != nil {
			return at.errorf("%w", err)
		}
		if seen[name] {
			return at.errorf("two fields have the name %s", name)
		}
		seen[name] = true
		t.fields[i].name = name
		if err := p.setField(&t.fields[i], v, t.name.space, at.to(".", name)); err != nil {
			return err
		}
	}
	return nil
}

func (p *avroParser) setField(f *avroField, v *jsonValue, space string, at *trail) (err error) {
	if v.get("type") == nil {
		return at.errorf(`the field needs "type"`)
	}
	if f.typ, err = p.typeOf(v.get("type"), space, at); err != nil {
		return err
	}
	if name, ok := v.stringAt("logicalType"); ok && name != f.typ.logical {
		p.warn(at, `readers ignore "logicalType" on a field: write "type":{"type":…,"logicalType":%.100q}`, name)
	}
	if f.aliases, err = avroAliases(v); err != nil {
		return at.errorf("%w", err)
	}
	f.doc, f.fallback, f.props = avroDoc(v), v.get("default"), avroProps(v, avroFieldMembers)
	if f.fallback.is(jsonString) && (f.typ.kind == avroFloat || f.typ.kind == avroDouble) {
		if number, err := parseJSONTree(f.fallback.text, false); err == nil && number.is(jsonNumber) {
			f.fallback = &jsonValue{kind: jsonNumber, text: javaDouble(number.text)}
		}
	}
	if order := v.get("order"); order != nil {
		switch f.order = strings.ToLower(order.text); f.order {
		case "ascending":
			f.order = ""
		case "descending", "ignore":
		default:
			return at.errorf(`"order" must be ascending, descending or ignore`)
		}
	}
	return nil
}

func (t *avroType) setSymbols(v *jsonValue, at *trail) error {
	list := v.get("symbols")
	if !list.isStrings() {
		return at.errorf(`%s needs "symbols" with an array of strings`, t)
	}
	t.symbols, t.props = list.items, avroProps(v, avroEnumMembers)
	seen := make(map[string]bool, len(t.symbols))
	for _, symbol := range t.symbols {
		if err := checkAvroName(symbol.text); err != nil {
			return at.errorf("%w", err)
		}
		if seen[symbol.text] {
			return at.errorf("%s has the symbol %s twice", t, symbol.text)
		}
		seen[symbol.text] = true
	}
	if fallback := v.get("default"); fallback.is(jsonString) {
		if !seen[fallback.text] {
			return at.errorf("the default %.100q is not a symbol of %s", fallback.text, t)
		}
		t.fallback = fallback
	}
	return nil
}

// checkAvroName allows the letters of all languages, as Java does.
func checkAvroName(name string) error {
	if len(name) > maxAvroName {
		return fmt.Errorf("the name %.40q has more than %d bytes", name, maxAvroName)
	}
	valid := name != ""
	for i, c := range name {
		allowed := c == '_' || unicode.IsLetter(c) || i > 0 && unicode.IsDigit(c)
		valid = valid && allowed
	}
	if !valid {
		return fmt.Errorf("invalid name %.100q: want letters, digits and _, and no digit at the beginning", name)
	}
	return nil
}

// avroAliases returns each alias once. An alias may be an invalid name, so that a schema can correct such a name.
func avroAliases(v *jsonValue) (aliases []string, err error) {
	list := v.get("aliases")
	if list == nil {
		return nil, nil
	}
	if !list.isStrings() {
		return nil, fmt.Errorf("%q must be an array of strings", list.key)
	}
	seen := make(map[string]bool, len(list.items))
	aliases = make([]string, 0, len(list.items))
	for _, alias := range list.items {
		if len(alias.text) > 2*maxAvroName {
			return nil, fmt.Errorf("the alias %.40q has more than %d bytes", alias.text, 2*maxAvroName)
		}
		if !seen[alias.text] {
			seen[alias.text] = true
			aliases = append(aliases, alias.text)
		}
	}
	return aliases, nil
}

func avroDoc(v *jsonValue) *jsonValue {
	if doc := v.get("doc"); doc.is(jsonString) {
		return doc
	}
	return nil
}

func avroProps(v *jsonValue, reserved []string) (props []*jsonValue) {
	for _, member := range v.items {
		if !slices.Contains(reserved, member.key) {
			props = append(props, member)
		}
	}
	return props
}
