package avro

import (
	"encoding/binary"
	"fmt"
	"slices"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

type encoder struct {
	out  []byte
	work walk.Budget
	// originals has what the JSON of the original does not show.
	originals map[*jsontree.Value]originalValue
	// inDefault: the value is the default of a field. It has no logical types, and a character for each byte.
	inDefault bool
	depth     int
	// ambiguities become the warnings. spare is the work that is left to find values that fit several branches of a
	// union.
	ambiguities []ambiguity
	spare       walk.Budget
	// inTrial: the result only says whether another branch fits, too.
	inTrial bool
}

type originalValue struct {
	branch *node  // the type of the value, which is no union
	raw    []byte // of a value without items
}

func (s *parsedSchema) Encode(text []byte, opt schema.EncodeOptions) ([]byte, []string, error) {
	v, err := jsontree.ParseInput(text)
	if err != nil {
		return nil, nil, err
	}
	e := encoder{
		work: walk.BudgetFor(text), spare: walk.BudgetFor(text) / 2, originals: map[*jsontree.Value]originalValue{},
	}
	writer := s
	if other, ok := opt.OriginalSchema.(*parsedSchema); ok {
		writer = other
	}
	var old *jsontree.Value
	if opt.Original != nil && writer.root.kind != kindBytes {
		if decoded, err := writer.Decode(opt.Original); err == nil {
			old, _ = jsontree.ParseInput(decoded) // without it, the other rules choose the branches
			e.work += walk.BudgetFor(decoded)
		}
	}
	if old != nil {
		e.remember(&decoder{in: opt.Original, limit: jsontree.MaxOutput}, writer.root, old)
	}
	if err := e.value(s.root, v, old, nil); err != nil {
		return nil, nil, err
	}
	if s.root.kind == kindBytes { // Confluent's serializers write such a value without its length.
		_, n := binary.Varint(e.out)
		return e.out[n:], e.warnings(), nil
	}
	return e.out, e.warnings(), nil
}

// remember reads the original beside its JSON. Decode has read the same bytes, so there is no error.
func (e *encoder) remember(d *decoder, t *node, v *jsontree.Value) {
	if t.kind == kindUnion {
		n, _ := d.long()
		t = t.branches[n]
	}
	original := originalValue{branch: t}
	switch t.kind {
	case kindRecord:
		for i, item := range v.Items {
			e.remember(d, t.fields[i].typ, item)
		}
	case kindArray, kindMap:
		var left int64 // in the block
		for _, item := range v.Items {
			if left == 0 {
				left, _ = d.long()
			}
			if left < 0 {
				left = -left
				_, _ = d.long()
			}
			if t.kind == kindMap {
				_ = d.text()
			}
			e.remember(d, t.element, item)
			left--
		}
		_, _ = d.long()
	default:
		before := d.in
		d.out = d.out[:0]
		_ = d.value(t, 0)
		original.raw = before[:len(before)-len(d.in)]
	}
	e.originals[v] = original
}

// value appends v. old is the value at the same place of the original, or nil.
func (e *encoder) value(t *node, v, old *jsontree.Value, at *jsontree.Path) error {
	if err := e.work.Spend(v, len(t.branches)); err != nil {
		return err
	}
	if t.kind == kindUnion {
		return e.union(t, v, old, at)
	}
	if e.depth > schema.MaxDepth || len(e.out) > jsontree.MaxOutput {
		return fmt.Errorf("the value has more than %d levels or %d MiB", schema.MaxDepth, jsontree.MaxOutput>>20)
	}
	e.depth++
	defer func() { e.depth-- }()
	original := e.originals[old]
	if old != nil && original.branch.kind != t.kind {
		old = nil
	}
	switch {
	case t.kind == kindRecord && v.Is(jsontree.Object):
		return e.record(t, v, old, at)
	case t.kind == kindMap && v.Is(jsontree.Object), t.kind == kindArray && v.Is(jsontree.Array):
		return e.items(t, v, old, at)
	case old != nil && original.raw != nil && t.sameBytes(original.branch) && sameLeaf(v, old):
		e.out = append(e.out, original.raw...) // for example, a string that is not UTF-8
		return nil
	}
	if t.kind == kindEnum {
		e.work -= walk.Budget(len(t.symbols) / walk.BytesPerStep)
	}
	before := len(e.out)
	if !e.leaf(t, v) {
		return walk.Unexpected(at, walk.Lazy(t.wanted), v)
	}
	e.work -= walk.Budget((len(e.out) - before) / walk.BytesPerStep)
	if e.mayWarn(t) {
		if text := t.oddity(v); text != "" {
			e.ambiguities = append(e.ambiguities, ambiguity{t, at, func() string { return text }})
		}
	}
	return nil
}

// sameBytes reports whether two types of one kind are sure to have the same bytes for the same JSON.
func (t *node) sameBytes(other *node) bool {
	return t == other || (!t.kind.named() && t.logical == other.logical && t.logical != "decimal")
}

// sameLeaf reports whether two values are equal. Only a duration has items.
func sameLeaf(a, b *jsontree.Value) bool {
	return a.Kind == b.Kind && a.Text == b.Text && len(a.Items)+len(b.Items) == 0
}

func (e *encoder) long(n int) { e.out = binary.AppendVarint(e.out, int64(n)) }

func (e *encoder) text(s string) {
	e.long(len(s))
	e.out = append(e.out, s...)
}

func (e *encoder) record(t *node, v, old *jsontree.Value, at *jsontree.Path) error {
	members, olds := v.ByKey(), old.ByKey()
	e.work -= walk.Budget(len(t.fields) + len(olds))
	values := make([]*jsontree.Value, len(t.fields))
	for i, f := range t.fields {
		values[i] = members[f.name]
		delete(members, f.name)
	}
	for _, member := range v.Items {
		if members[member.Key] != nil && !e.inDefault {
			return walk.UnknownField(at, member.Key, func() (names []string) {
				for _, f := range t.fields {
					names = append(names, f.name)
				}
				return names
			})
		}
	}
	for i := range t.fields {
		var err error
		switch f := &t.fields[i]; {
		case values[i] != nil:
			err = e.value(f.typ, values[i], olds[f.name], at.Field(f.name))
		case f.fallback != nil:
			err = e.fallback(f, at.Field(f.name))
		default:
			err = walk.Mismatchf(at.Field(f.name), "the field is missing: want %s", walk.Lazy(f.typ.wanted))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fallback appends the default of a field.
func (e *encoder) fallback(f *recordField, at *jsontree.Path) error {
	defer func(before bool) { e.inDefault = before }(e.inDefault)
	e.inDefault = true
	err := e.value(f.typ, f.fallback, nil, at)
	if isMismatch(err) {
		return walk.Mismatchf(at, "the field is missing, and its default does not fit its type: want %s",
			walk.Lazy(f.typ.wanted))
	}
	return err
}

// items appends an array or a map.
func (e *encoder) items(t *node, v, old *jsontree.Value, at *jsontree.Path) error {
	if len(v.Items) > 0 {
		e.long(len(v.Items))
	}
	for i, old := range e.partners(v, old) {
		if t.kind == kindMap {
			e.text(v.Items[i].Key)
		}
		if err := e.value(t.element, v.Items[i], old, v.PathOf(i, at)); err != nil {
			return err
		}
	}
	e.long(0)
	return nil
}

// partners returns the item of the original for each item of v. In an array, an item may have moved. So equal items
// are partners, and then the others in their order.
func (e *encoder) partners(v, old *jsontree.Value) []*jsontree.Value {
	partners := make([]*jsontree.Value, len(v.Items))
	if old == nil {
		return partners
	}
	name := func(item *jsontree.Value) string {
		if v.Is(jsontree.Object) {
			return item.Key
		}
		text := item.Canonical()
		e.work -= walk.Budget(len(text) / walk.BytesPerStep)
		return text
	}
	waiting, taken := map[string][]*jsontree.Value{}, map[*jsontree.Value]bool{}
	for _, item := range old.Items {
		key := name(item)
		waiting[key] = append(waiting[key], item)
	}
	e.work -= walk.Budget(len(old.Items))
	for i, item := range v.Items {
		if key := name(item); len(waiting[key]) > 0 {
			partners[i], waiting[key] = waiting[key][0], waiting[key][1:]
			taken[partners[i]] = true
		}
	}
	rest := slices.DeleteFunc(slices.Clone(old.Items), func(item *jsontree.Value) bool { return taken[item] })
	for i := range partners {
		if partners[i] == nil && len(rest) > 0 && v.Is(jsontree.Array) {
			partners[i], rest = rest[0], rest[1:]
		}
	}
	return partners
}
