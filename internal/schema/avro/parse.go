package avro

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// maxName bounds the length of names and namespaces, because each use of a type repeats the work for its name.
const maxName = 1000

// The members that the specification reserves. Java drops those that a type does not use, and keeps all others.
var (
	typeMembers = []string{
		"type", "name", "namespace", "doc", "aliases", "fields", "items", "values", "symbols", "size",
	}
	enumMembers  = append([]string{"default"}, typeMembers...)
	fieldMembers = []string{"name", "type", "doc", "default", "order", "aliases"}
)

// primitives has the primitive types without properties, which all schemas share.
var primitives = func() map[string]*node {
	all := map[string]*node{}
	for kind := range kindString + 1 {
		all[kind.String()] = &node{kind: kind}
	}
	return all
}()

// parser parses a schema and its imports, which share one set of names.
type parser struct {
	names    map[fullName]*node
	imported bool // the current text is an import
	warnings []string
}

// Parse parses a schema with its imports.
func Parse(src *schema.Source) (schema.Schema, error) {
	s := &parsedSchema{names: map[fullName]*node{}}
	err := walk.EachSource(src, func(_ string, part *schema.Source) error {
		tree, err := jsontree.Parse(part.Text, true)
		if err != nil {
			return err
		}
		p := parser{names: s.names, imported: part != src}
		s.root, err = p.typeOf(tree, "", nil)
		s.warnings = p.warnings
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(src.Imports) > 0 && !s.root.fitsLevels(schema.MaxDepth, map[*node]bool{}) {
		return nil, fmt.Errorf("with its references, the schema has more than %d levels", schema.MaxDepth)
	}
	return s, nil
}

// fitsLevels reports whether the text of a type has at most this many levels if its imports are written out.
func (t *node) fitsLevels(levels int, seen map[*node]bool) bool {
	if t.kind <= kindString || seen[t] {
		return true
	}
	seen[t] = true
	switch {
	case levels <= 0:
		return false
	case t.element != nil:
		return t.element.fitsLevels(levels-1, seen)
	case t.kind == kindRecord: // A field is an object in an array in the record's object.
		return !slices.ContainsFunc(t.fields, func(f recordField) bool { return !f.typ.fitsLevels(levels-3, seen) })
	}
	return !slices.ContainsFunc(t.branches, func(b *node) bool { return !b.fitsLevels(levels-1, seen) })
}

func (p *parser) typeOf(v *jsontree.Value, space string, at *jsontree.Path) (*node, error) {
	switch v.Kind {
	case jsontree.String:
		return p.find(v.Text, space, at)
	case jsontree.Array:
		return p.union(v, space, at)
	case jsontree.Object:
		return p.object(v, space, at)
	default:
		return nil, at.Errorf("%.40s is not a type: want a name in quotes, an object or an array", v.Text)
	}
}

func (p *parser) find(name, space string, at *jsontree.Path) (*node, error) {
	if t := primitives[name]; t != nil {
		return t, nil
	}
	for _, in := range []string{space, ""} {
		if t := p.names[nameIn(in, name)]; t != nil {
			return t, nil
		}
	}
	if slices.Contains(kindNames, name) && name != "union" {
		return nil, at.Errorf(`the type %s needs an object of its own: {"type":%q,...}`, name, name)
	}
	return nil, at.Errorf("unknown type %.100q: it is not primitive, not defined before its use, and in no reference",
		name)
}

func (p *parser) union(v *jsontree.Value, space string, at *jsontree.Path) (*node, error) {
	t := &node{kind: kindUnion, branches: make([]*node, 0, len(v.Items))}
	seen := map[*node]bool{}
	var seenKinds [kindUnion]bool
	for _, item := range v.Items {
		branch, err := p.typeOf(item, space, at)
		switch {
		case err != nil:
			return nil, err
		case branch.kind == kindUnion:
			return nil, at.Errorf("a union cannot contain a union")
		case seen[branch] || (!branch.kind.named() && seenKinds[branch.kind]):
			return nil, at.Errorf("the union contains %s twice", branch)
		case branch.kind.named():
			seen[branch] = true
		default:
			seenKinds[branch.kind] = true
		}
		t.branches = append(t.branches, branch)
	}
	return t, nil
}

func (p *parser) object(v *jsontree.Value, space string, at *jsontree.Path) (t *node, err error) {
	name, ok := v.StringAt("type")
	if !ok {
		return nil, at.Errorf(`an object needs "type" with the name of a type`)
	}
	index := slices.Index(kindNames, name)
	if name == "error" {
		index = int(kindRecord)
	}
	if index < 0 || name == "union" {
		return p.find(name, space, at)
	}
	t = &node{kind: kind(index), props: propsOf(v, typeMembers)}
	t.setLogicalType(v)
	switch t.kind {
	case kindArray, kindMap:
		key, mark := "items", "[]"
		if t.kind == kindMap {
			key, mark = "values", "{}"
		}
		if v.Get(key) == nil {
			return nil, at.Errorf("the %s needs %q", t.kind, key)
		}
		t.element, err = p.typeOf(v.Get(key), space, at.To(mark, ""))
	case kindRecord, kindEnum, kindFixed:
		t.definition = &definition{doc: docOf(v), imported: p.imported, isError: name == "error"}
		t, err = p.define(t, v, space, at)
	default:
	}
	if err == nil {
		p.checkLogicalType(t, at)
	}
	return t, err
}

func (t *node) setLogicalType(v *jsontree.Value) {
	t.logical, _ = v.StringAt("logicalType")
	if t.logical != "decimal" {
		return
	}
	precision, ok := countOf(v.Get("precision"))
	if scale := v.Get("scale"); ok && scale != nil {
		t.scale, ok = countOf(scale)
	}
	binary := t.kind == kindBytes || t.kind == kindFixed
	if !ok || !binary || precision == 0 || t.scale > precision {
		t.logical = ""
		t.invalidDecimal = binary
	}
}

// define reads a named type. If an equal definition exists, it returns that one.
func (p *parser) define(t *node, v *jsontree.Value, space string, at *jsontree.Path) (*node, error) {
	if err := t.setNames(v, space); err != nil {
		return nil, at.Errorf("%w", err)
	}
	if at == nil {
		at = &jsontree.Path{Name: t.name.short}
	}
	first := p.names[t.name]
	if first == nil {
		p.names[t.name] = t
	}
	var err error
	switch t.kind {
	case kindRecord:
		err = p.setFields(t, v.Get("fields"), at)
	case kindEnum:
		err = t.setSymbols(v, at)
	default:
		size, ok := countOf(v.Get("size"))
		if !ok {
			err = at.Errorf(`%s needs "size" with a number of bytes`, t)
		}
		t.size = size
	}
	t.complete = true
	if err != nil || first == nil {
		return t, err
	}
	if !first.complete || first.outline() != t.outline() {
		return nil, at.Errorf("the type %s has two different definitions", t.name)
	}
	return first, nil
}

func (t *node) setNames(v *jsontree.Value, space string) error {
	name, ok := v.StringAt("name")
	if !ok {
		return fmt.Errorf(`the %s needs "name"`, t.kind)
	}
	if own, ok := v.StringAt("namespace"); ok {
		space = own
	}
	t.name = nameIn(space, name)
	if err := checkName(t.name.short); err != nil {
		return err
	}
	if len(t.name.space) > maxName {
		return fmt.Errorf("the namespace %.40q has more than %d bytes", t.name.space, maxName)
	}
	if t.name.space == "" && primitives[t.name.short] != nil {
		return fmt.Errorf("the name %s belongs to a primitive type", t.name)
	}
	aliases, err := parseAliases(v)
	seen := make(map[fullName]bool, len(aliases))
	t.aliases = make([]fullName, 0, len(aliases))
	for _, alias := range aliases {
		if full := nameIn(t.name.space, alias); !seen[full] {
			seen[full] = true
			t.aliases = append(t.aliases, full)
		}
	}
	return err
}

func (p *parser) setFields(t *node, list *jsontree.Value, at *jsontree.Path) error {
	if !list.Is(jsontree.Array) {
		return at.Errorf(`%s needs "fields" with an array`, t)
	}
	t.fields = make([]recordField, len(list.Items))
	seen := make(map[string]bool, len(list.Items))
	for i, v := range list.Items {
		name, ok := v.StringAt("name")
		if !ok {
			return at.Errorf(`field %d is not an object with "name"`, i+1)
		}
		if err := checkName(name); err != nil {
			return at.Errorf("%w", err)
		}
		if seen[name] {
			return at.Errorf("two fields have the name %s", name)
		}
		seen[name] = true
		t.fields[i].name = name
		if err := p.setField(&t.fields[i], v, t.name.space, at.To(".", name)); err != nil {
			return err
		}
	}
	return nil
}

func (p *parser) setField(f *recordField, v *jsontree.Value, space string, at *jsontree.Path) (err error) {
	if v.Get("type") == nil {
		return at.Errorf(`the field needs "type"`)
	}
	if f.typ, err = p.typeOf(v.Get("type"), space, at); err != nil {
		return err
	}
	if name, ok := v.StringAt("logicalType"); ok && name != f.typ.logical {
		p.warn(at, `readers ignore "logicalType" on a field: write "type":{"type":…,"logicalType":%.100q}`, name)
	}
	if f.aliases, err = parseAliases(v); err != nil {
		return at.Errorf("%w", err)
	}
	f.doc = docOf(v)
	f.fallback = v.Get("default")
	f.props = propsOf(v, fieldMembers)
	if f.fallback.Is(jsontree.String) && (f.typ.kind == kindFloat || f.typ.kind == kindDouble) {
		if number, err := jsontree.Parse(f.fallback.Text, false); err == nil && number.Is(jsontree.Number) {
			f.fallback = &jsontree.Value{Kind: jsontree.Number, Text: javaDouble(number.Text)}
		}
	}
	if order := v.Get("order"); order != nil {
		switch f.order = strings.ToLower(order.Text); f.order {
		case "ascending":
			f.order = ""
		case "descending", "ignore":
		default:
			return at.Errorf(`"order" must be ascending, descending or ignore`)
		}
	}
	return nil
}

func (t *node) setSymbols(v *jsontree.Value, at *jsontree.Path) error {
	list := v.Get("symbols")
	if !list.IsStrings() {
		return at.Errorf(`%s needs "symbols" with an array of strings`, t)
	}
	t.symbols, t.props = list.Items, propsOf(v, enumMembers)
	seen := make(map[string]bool, len(t.symbols))
	for _, symbol := range t.symbols {
		if err := checkName(symbol.Text); err != nil {
			return at.Errorf("%w", err)
		}
		if seen[symbol.Text] {
			return at.Errorf("%s has the symbol %s twice", t, symbol.Text)
		}
		seen[symbol.Text] = true
	}
	if fallback := v.Get("default"); fallback.Is(jsontree.String) {
		if !seen[fallback.Text] {
			return at.Errorf("the default %.100q is not a symbol of %s", fallback.Text, t)
		}
		t.fallback = fallback
	}
	return nil
}

// checkName allows the letters of all languages, as Java does.
func checkName(name string) error {
	if len(name) > maxName {
		return fmt.Errorf("the name %.40q has more than %d bytes", name, maxName)
	}
	valid := name != ""
	for i, c := range name {
		allowed := c == '_' || unicode.IsLetter(c) || (i > 0 && unicode.IsDigit(c))
		valid = valid && allowed
	}
	if !valid {
		return fmt.Errorf("invalid name %.100q: want letters, digits and _, and no digit at the beginning", name)
	}
	return nil
}

// parseAliases returns each alias once. An alias may be an invalid name, so that a schema can correct such a name.
func parseAliases(v *jsontree.Value) (aliases []string, err error) {
	list := v.Get("aliases")
	if list == nil {
		return nil, nil
	}
	if !list.IsStrings() {
		return nil, fmt.Errorf("%q must be an array of strings", list.Key)
	}
	seen := make(map[string]bool, len(list.Items))
	aliases = make([]string, 0, len(list.Items))
	for _, alias := range list.Items {
		if len(alias.Text) > 2*maxName {
			return nil, fmt.Errorf("the alias %.40q has more than %d bytes", alias.Text, 2*maxName)
		}
		if !seen[alias.Text] {
			seen[alias.Text] = true
			aliases = append(aliases, alias.Text)
		}
	}
	return aliases, nil
}

func docOf(v *jsontree.Value) *jsontree.Value {
	if doc := v.Get("doc"); doc.Is(jsontree.String) {
		return doc
	}
	return nil
}

func propsOf(v *jsontree.Value, reserved []string) (props []*jsontree.Value) {
	for _, member := range v.Items {
		if !slices.Contains(reserved, member.Key) {
			props = append(props, member)
		}
	}
	return props
}
