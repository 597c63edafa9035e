package avro

import (
	"slices"
	"strings"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// typePair is a type of the reader and a type of the writer.
type typePair struct{ reader, writer *node }

// comparison applies the specification's rules. It is stricter than Java's SchemaCompatibility in three cases, in
// which Java's reader fails or reads other numbers: a decimal with another scale, a time with another unit, and a
// needed default that does not fit its type.
type comparison struct {
	walk.PairQueue[typePair]
	unions map[*node]map[branchKey]*node
}

// branchKey finds the branch of a reader's union for a named type of the writer.
type branchKey struct {
	kind  kind
	name  fullName
	loose bool // the name counts without its namespace
}

// promotions has the other types that can read a type, in the order in which a union tries them.
var promotions = map[kind][]kind{
	kindInt:    {kindLong, kindFloat, kindDouble},
	kindLong:   {kindFloat, kindDouble},
	kindFloat:  {kindDouble},
	kindString: {kindBytes},
	kindBytes:  {kindString},
}

func (s *parsedSchema) Reads(writer schema.Schema, _ bool) []string {
	w, ok := writer.(*parsedSchema)
	if !ok {
		return []string{"the schemas have different types"}
	}
	c := comparison{unions: map[*node]map[branchKey]*node{}}
	c.match(s.root, w.root, s.place())
	return c.Run(c.definitions)
}

// match compares two types. Their definitions wait in the queue, so the recursion stays within one definition.
func (c *comparison) match(r, w *node, at *jsontree.Path) {
	steps := walk.StepsPerPair
	if max(r.kind, w.kind) >= kindUnion { // The branches of a union count, and the queue counts named types.
		steps = 1
	}
	if !c.Spend(steps) {
		return
	}
	switch {
	case w.kind == kindUnion:
		for _, branch := range w.branches {
			if c.Spend(0) {
				c.match(r, branch, at)
			}
		}
	case r.kind == kindUnion:
		if branch := c.branchFor(r, w); branch != nil {
			c.match(branch, w, at)
		} else {
			c.Refuse(at, "the reader's union has no type that can read the writer's %s", w)
		}
	case r.otherUnit(w):
		c.Refuse(at, "the reader's %s has another unit than the writer's %s", r.logical, w.logical)
	case r.kind != w.kind:
		if !slices.Contains(promotions[w.kind], r.kind) {
			c.Refuse(at, "the reader's %s cannot read the writer's %s", r, w)
		}
	case r.logical == "decimal" && w.logical == "decimal" && r.scale != w.scale:
		c.Refuse(at, "the reader's decimal has the scale %d, and the writer's has %d", r.scale, w.scale)
	case r.kind == kindArray:
		c.match(r.element, w.element, at.To("[]", ""))
	case r.kind == kindMap:
		c.match(r.element, w.element, at.To("{}", ""))
	case r.kind.named():
		c.Add(typePair{r, w}, at)
	}
}

// branchFor returns the branch of a union with which a reader reads a type, or nil. A full name counts before an alias,
// and an alias before a name without its namespace.
func (c *comparison) branchFor(union, w *node) *node {
	if !w.kind.named() {
		c.Spend(len(union.branches))
		for _, kind := range append([]kind{w.kind}, promotions[w.kind]...) {
			if i := slices.IndexFunc(union.branches, func(b *node) bool { return b.kind == kind }); i >= 0 {
				return union.branches[i]
			}
		}
		return nil
	}
	index := c.unions[union]
	if index == nil {
		index = branchIndex(union)
		c.unions[union] = index
		c.Spend(len(index))
	}
	if branch := index[branchKey{kind: w.kind, name: w.name}]; branch != nil {
		return branch
	}
	return index[branchKey{kind: w.kind, name: fullName{short: w.name.short}, loose: true}]
}

func branchIndex(union *node) map[branchKey]*node {
	index := map[branchKey]*node{}
	for _, b := range slices.Backward(union.branches) { // The first of several branches with one key wins.
		if !b.kind.named() {
			continue
		}
		index[branchKey{kind: b.kind, name: fullName{short: b.name.short}, loose: true}] = b
		for _, alias := range b.aliases {
			index[branchKey{kind: b.kind, name: alias}] = b
		}
	}
	for _, b := range union.branches {
		if b.kind.named() {
			index[branchKey{kind: b.kind, name: b.name}] = b
		}
	}
	return index
}

// definitions compares two records, enums or fixed types.
func (c *comparison) definitions(pair typePair, at *jsontree.Path) {
	r, w := pair.reader, pair.writer
	c.Spend(len(r.aliases) + len(r.fields) + len(w.fields) + len(r.symbols) + len(w.symbols))
	if r.name.short != w.name.short && !slices.Contains(r.aliases, w.name) {
		c.Refuse(at, "the reader's %s has another name than the writer's %s, and no alias for it", r, w)
	}
	switch {
	case r.kind == kindRecord:
		c.fields(r, w, at)
	case r.kind == kindEnum && r.fallback == nil:
		c.symbols(r, w, at)
	case r.size != w.size:
		c.Refuse(at, "the reader's %s has %d bytes, and the writer's has %d", r, r.size, w.size)
	}
}

func (c *comparison) fields(r, w *node, at *jsontree.Path) {
	written := make(map[string]*recordField, len(w.fields))
	for i := range w.fields {
		written[w.fields[i].name] = &w.fields[i]
	}
	for _, f := range r.fields {
		if !c.Spend(len(f.aliases)) {
			return
		}
		here, source := at.To(".", f.name), written[f.name]
		for _, alias := range f.aliases {
			other := written[alias]
			if source == nil {
				source = other
			} else if other != nil && other != source {
				c.Refuse(here, "the writer's fields %s and %s both belong to this field", source.name, other.name)
			}
		}
		switch {
		case source != nil:
			c.match(f.typ, source.typ, here)
		case f.fallback == nil:
			c.Refuse(here, "the writer lacks this field, and the reader has no default for it")
		case !c.fits(f.fallback, f.typ):
			c.Refuse(here, "the writer lacks this field, and the reader's default does not fit its type %s", f.typ)
		}
	}
}

// fits reports whether a default is the right kind of JSON value for a type. It does not look into arrays and objects.
func (c *comparison) fits(v *jsontree.Value, t *node) bool {
	c.Spend(1)
	switch t.kind {
	case kindUnion:
		return slices.ContainsFunc(t.branches, func(branch *node) bool { return c.fits(v, branch) })
	case kindNull:
		return v.Is(jsontree.Null)
	case kindBoolean:
		return v.Is(jsontree.Bool)
	case kindInt, kindLong:
		return v.Is(jsontree.Number)
	case kindFloat, kindDouble:
		return v.Is(jsontree.Number) || slices.Contains([]string{"NaN", "Infinity", "-Infinity"}, v.Text)
	case kindArray:
		return v.Is(jsontree.Array)
	case kindMap, kindRecord:
		return v.Is(jsontree.Object)
	default:
		return v.Is(jsontree.String)
	}
}

func (c *comparison) symbols(r, w *node, at *jsontree.Path) {
	const shown = 10
	known := make(map[string]bool, len(r.symbols))
	for _, symbol := range r.symbols {
		known[symbol.Text] = true
	}
	var missing []string
	for _, symbol := range w.symbols {
		if !known[symbol.Text] {
			missing = append(missing, symbol.Text)
		}
	}
	if len(missing) > shown {
		missing = append(missing[:shown], "...")
	}
	if len(missing) > 0 {
		c.Refuse(at, "the reader's %s has no default, and lacks the writer's %s", r, strings.Join(missing, ", "))
	}
}
