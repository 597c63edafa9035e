package schema

import (
	"slices"
	"strings"
)

// avroPair is a type of the reader and a type of the writer.
type avroPair struct{ reader, writer *avroType }

// avroComparison applies the specification's rules. It is stricter than Java's SchemaCompatibility in three cases, in
// which Java's reader fails or reads other numbers: a decimal with another scale, a time with another unit, and a
// needed default that does not fit its type.
type avroComparison struct {
	pairQueue[avroPair]
	unions map[*avroType]map[avroBranchKey]*avroType
}

// avroBranchKey finds the branch of a reader's union for a named type of the writer.
type avroBranchKey struct {
	kind  avroKind
	name  avroName
	loose bool // the name counts without its namespace
}

// avroPromotions has the other types that can read a type, in the order in which a union tries them.
var avroPromotions = map[avroKind][]avroKind{
	avroInt:    {avroLong, avroFloat, avroDouble},
	avroLong:   {avroFloat, avroDouble},
	avroFloat:  {avroDouble},
	avroString: {avroBytes},
	avroBytes:  {avroString},
}

func (s *avroSchema) Reads(writer Schema, _ bool) []string {
	w, ok := writer.(*avroSchema)
	if !ok {
		return []string{"the schemas have different types"}
	}
	c := avroComparison{unions: map[*avroType]map[avroBranchKey]*avroType{}}
	c.match(s.root, w.root, s.place())
	return c.run(c.definitions)
}

// match compares two types. Their definitions wait in the queue, so the recursion stays within one definition.
func (c *avroComparison) match(r, w *avroType, at *trail) {
	steps := stepsPerPair
	if max(r.kind, w.kind) >= avroUnion { // The branches of a union count, and the queue counts named types.
		steps = 1
	}
	if !c.spend(steps) {
		return
	}
	switch {
	case w.kind == avroUnion:
		for _, branch := range w.branches {
			if c.spend(0) {
				c.match(r, branch, at)
			}
		}
	case r.kind == avroUnion:
		if branch := c.branchFor(r, w); branch != nil {
			c.match(branch, w, at)
		} else {
			c.refuse(at, "the reader's union has no type that can read the writer's %s", w)
		}
	case r.otherUnit(w):
		c.refuse(at, "the reader's %s has another unit than the writer's %s", r.logical, w.logical)
	case r.kind != w.kind:
		if !slices.Contains(avroPromotions[w.kind], r.kind) {
			c.refuse(at, "the reader's %s cannot read the writer's %s", r, w)
		}
	case r.logical == "decimal" && w.logical == "decimal" && r.scale != w.scale:
		c.refuse(at, "the reader's decimal has the scale %d, and the writer's has %d", r.scale, w.scale)
	case r.kind == avroArray:
		c.match(r.element, w.element, at.to("[]", ""))
	case r.kind == avroMap:
		c.match(r.element, w.element, at.to("{}", ""))
	case r.kind.named():
		c.add(avroPair{r, w}, at)
	}
}

// branchFor returns the branch of a union with which a reader reads a type, or nil. A full name counts before an alias,
// and an alias before a name without its namespace.
func (c *avroComparison) branchFor(union, w *avroType) *avroType {
	if !w.kind.named() {
		c.spend(len(union.branches))
		for _, kind := range append([]avroKind{w.kind}, avroPromotions[w.kind]...) {
			if i := slices.IndexFunc(union.branches, func(b *avroType) bool { return b.kind == kind }); i >= 0 {
				return union.branches[i]
			}
		}
		return nil
	}
	index := c.unions[union]
	if index == nil {
		index = avroBranchIndex(union)
		c.unions[union] = index
		c.spend(len(index))
	}
	if branch := index[avroBranchKey{kind: w.kind, name: w.name}]; branch != nil {
		return branch
	}
	return index[avroBranchKey{kind: w.kind, name: avroName{short: w.name.short}, loose: true}]
}

func avroBranchIndex(union *avroType) map[avroBranchKey]*avroType {
	index := map[avroBranchKey]*avroType{}
	for _, b := range slices.Backward(union.branches) { // The first of several branches with one key wins.
		if !b.kind.named() {
			continue
		}
		index[avroBranchKey{kind: b.kind, name: avroName{short: b.name.short}, loose: true}] = b
		for _, alias := range b.aliases {
			index[avroBranchKey{kind: b.kind, name: alias}] = b
		}
	}
	for _, b := range union.branches {
		if b.kind.named() {
			index[avroBranchKey{kind: b.kind, name: b.name}] = b
		}
	}
	return index
}

// definitions compares two records, enums or fixed types.
func (c *avroComparison) definitions(pair avroPair, at *trail) {
	r, w := pair.reader, pair.writer
	c.spend(len(r.aliases) + len(r.fields) + len(w.fields) + len(r.symbols) + len(w.symbols))
	if r.name.short != w.name.short && !slices.Contains(r.aliases, w.name) {
		c.refuse(at, "the reader's %s has another name than the writer's %s, and no alias for it", r, w)
	}
	switch {
	case r.kind == avroRecord:
		c.fields(r, w, at)
	case r.kind == avroEnum && r.fallback == nil:
		c.symbols(r, w, at)
	case r.size != w.size:
		c.refuse(at, "the reader's %s has %d bytes, and the writer's has %d", r, r.size, w.size)
	}
}

func (c *avroComparison) fields(r, w *avroType, at *trail) {
	written := make(map[string]*avroField, len(w.fields))
	for i := range w.fields {
		written[w.fields[i].name] = &w.fields[i]
	}
	for _, f := range r.fields {
		if !c.spend(len(f.aliases)) {
			return
		}
		here, source := at.to(".", f.name), written[f.name]
		for _, alias := range f.aliases {
			other := written[alias]
			if source == nil {
				source = other
			} else if other != nil && other != source {
				c.refuse(here, "the writer's fields %s and %s both belong to this field", source.name, other.name)
			}
		}
		switch {
		case source != nil:
			c.match(f.typ, source.typ, here)
		case f.fallback == nil:
			c.refuse(here, "the writer lacks this field, and the reader has no default for it")
		case !c.fits(f.fallback, f.typ):
			c.refuse(here, "the writer lacks this field, and the reader's default does not fit its type %s", f.typ)
		}
	}
}

// fits reports whether a default is the right kind of JSON value for a type. It does not look into arrays and objects.
func (c *avroComparison) fits(v *jsonValue, t *avroType) bool {
	c.spend(1)
	switch t.kind {
	case avroUnion:
		return slices.ContainsFunc(t.branches, func(branch *avroType) bool { return c.fits(v, branch) })
	case avroNull:
		return v.is(jsonNull)
	case avroBoolean:
		return v.is(jsonBool)
	case avroInt, avroLong:
		return v.is(jsonNumber)
	case avroFloat, avroDouble:
		return v.is(jsonNumber) || slices.Contains([]string{"NaN", "Infinity", "-Infinity"}, v.text)
	case avroArray:
		return v.is(jsonArray)
	case avroMap, avroRecord:
		return v.is(jsonObject)
	default:
		return v.is(jsonString)
	}
}

func (c *avroComparison) symbols(r, w *avroType, at *trail) {
	const shown = 10
	known := make(map[string]bool, len(r.symbols))
	for _, symbol := range r.symbols {
		known[symbol.text] = true
	}
	var missing []string
	for _, symbol := range w.symbols {
		if !known[symbol.text] {
			missing = append(missing, symbol.text)
		}
	}
	if len(missing) > shown {
		missing = append(missing[:shown], "...")
	}
	if len(missing) > 0 {
		c.refuse(at, "the reader's %s has no default, and lacks the writer's %s", r, strings.Join(missing, ", "))
	}
}
