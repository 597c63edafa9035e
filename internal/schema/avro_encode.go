package schema

import (
	"encoding/binary"
	"fmt"
	"slices"
)

type avroEncoder struct {
	out  []byte
	work work
	// originals has what the JSON of the original does not show.
	originals map[*jsonValue]avroOriginal
	// inDefault: the value is the default of a field. It has no logical types, and a character for each byte.
	inDefault bool
	depth     int
	// doubts become the warnings. spare is the work that is left to find values that fit several branches of a union.
	doubts []avroDoubt
	spare  work
	// inTrial: the result only says whether another branch fits, too.
	inTrial bool
}

type avroOriginal struct {
	branch *avroType // the type of the value, which is no union
	raw    []byte    // of a value without items
}

func (s *avroSchema) Encode(text []byte, opt EncodeOptions) ([]byte, []string, error) {
	v, err := parseInput(text)
	if err != nil {
		return nil, nil, err
	}
	e := avroEncoder{work: workFor(text), spare: workFor(text) / 2, originals: map[*jsonValue]avroOriginal{}}
	writer := s
	if other, ok := opt.OriginalSchema.(*avroSchema); ok {
		writer = other
	}
	var old *jsonValue
	if opt.Original != nil && writer.root.kind != avroBytes {
		if decoded, err := writer.Decode(opt.Original); err == nil {
			old, _ = parseInput(decoded) // without it, the other rules choose the branches
			e.work += workFor(decoded)
		}
	}
	if old != nil {
		e.remember(&avroDecoder{in: opt.Original, limit: maxJSONOutput}, writer.root, old)
	}
	if err := e.value(s.root, v, old, nil); err != nil {
		return nil, nil, err
	}
	if s.root.kind == avroBytes { // Confluent's serializers write such a value without its length.
		_, n := binary.Varint(e.out)
		return e.out[n:], e.warnings(), nil
	}
	return e.out, e.warnings(), nil
}

// remember reads the original beside its JSON. Decode has read the same bytes, so there is no error.
func (e *avroEncoder) remember(d *avroDecoder, t *avroType, v *jsonValue) {
	if t.kind == avroUnion {
		n, _ := d.long()
		t = t.branches[n]
	}
	original := avroOriginal{branch: t}
	switch t.kind {
	case avroRecord:
		for i, item := range v.items {
			e.remember(d, t.fields[i].typ, item)
		}
	case avroArray, avroMap:
		var left int64 // in the block
		for _, item := range v.items {
			if left == 0 {
				left, _ = d.long()
			}
			if left < 0 {
				left = -left
				_, _ = d.long()
			}
			if t.kind == avroMap {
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
func (e *avroEncoder) value(t *avroType, v, old *jsonValue, at *trail) error {
	if err := e.work.spend(v, len(t.branches)); err != nil {
		return err
	}
	if t.kind == avroUnion {
		return e.union(t, v, old, at)
	}
	if e.depth > MaxDepth || len(e.out) > maxJSONOutput {
		return fmt.Errorf("the value has more than %d levels or %d MiB", MaxDepth, maxJSONOutput>>20)
	}
	e.depth++
	defer func() { e.depth-- }()
	original := e.originals[old]
	if old != nil && original.branch.kind != t.kind {
		old = nil
	}
	switch {
	case t.kind == avroRecord && v.is(jsonObject):
		return e.record(t, v, old, at)
	case t.kind == avroMap && v.is(jsonObject), t.kind == avroArray && v.is(jsonArray):
		return e.items(t, v, old, at)
	case old != nil && original.raw != nil && t.sameBytes(original.branch) && sameLeaf(v, old):
		e.out = append(e.out, original.raw...) // for example, a string that is not UTF-8
		return nil
	}
	if t.kind == avroEnum {
		e.work -= work(len(t.symbols) / bytesPerStep)
	}
	before := len(e.out)
	if !e.leaf(t, v) {
		return unwanted(at, later(t.wanted), v)
	}
	e.work -= work((len(e.out) - before) / bytesPerStep)
	if e.mayDoubt(t) {
		if text := t.oddity(v); text != "" {
			e.doubts = append(e.doubts, avroDoubt{t, at, func() string { return text }})
		}
	}
	return nil
}

// sameBytes reports whether two types of one kind are sure to have the same bytes for the same JSON.
func (t *avroType) sameBytes(other *avroType) bool {
	return t == other || !t.kind.named() && t.logical == other.logical && t.logical != "decimal"
}

// sameLeaf reports whether two values are equal. Only a duration has items.
func sameLeaf(a, b *jsonValue) bool {
	return a.kind == b.kind && a.text == b.text && len(a.items)+len(b.items) == 0
}

func (e *avroEncoder) long(n int) { e.out = binary.AppendVarint(e.out, int64(n)) }

func (e *avroEncoder) text(s string) {
	e.long(len(s))
	e.out = append(e.out, s...)
}

func (e *avroEncoder) record(t *avroType, v, old *jsonValue, at *trail) error {
	members, olds := v.byKey(), old.byKey()
	e.work -= work(len(t.fields) + len(olds))
	values := make([]*jsonValue, len(t.fields))
	for i, f := range t.fields {
		values[i] = members[f.name]
		delete(members, f.name)
	}
	for _, member := range v.items {
		if members[member.key] != nil && !e.inDefault {
			return unknownField(at, member.key, func() (names []string) {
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
			err = e.value(f.typ, values[i], olds[f.name], at.field(f.name))
		case f.fallback != nil:
			err = e.fallback(f, at.field(f.name))
		default:
			err = misfitf(at.field(f.name), "the field is missing: want %s", later(f.typ.wanted))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fallback appends the default of a field.
func (e *avroEncoder) fallback(f *avroField, at *trail) error {
	defer func(before bool) { e.inDefault = before }(e.inDefault)
	e.inDefault = true
	err := e.value(f.typ, f.fallback, nil, at)
	if isMisfit(err) {
		return misfitf(at, "the field is missing, and its default does not fit its type: want %s", later(f.typ.wanted))
	}
	return err
}

// items appends an array or a map.
func (e *avroEncoder) items(t *avroType, v, old *jsonValue, at *trail) error {
	if len(v.items) > 0 {
		e.long(len(v.items))
	}
	for i, old := range e.partners(v, old) {
		if t.kind == avroMap {
			e.text(v.items[i].key)
		}
		if err := e.value(t.element, v.items[i], old, v.placeOf(i, at)); err != nil {
			return err
		}
	}
	e.long(0)
	return nil
}

// partners returns the item of the original for each item of v. In an array, an item may have moved. So equal items
// are partners, and then the others in their order.
func (e *avroEncoder) partners(v, old *jsonValue) []*jsonValue {
	partners := make([]*jsonValue, len(v.items))
	if old == nil {
		return partners
	}
	name := func(item *jsonValue) string {
		if v.is(jsonObject) {
			return item.key
		}
		text := item.canonical()
		e.work -= work(len(text) / bytesPerStep)
		return text
	}
	waiting, taken := map[string][]*jsonValue{}, map[*jsonValue]bool{}
	for _, item := range old.items {
		key := name(item)
		waiting[key] = append(waiting[key], item)
	}
	e.work -= work(len(old.items))
	for i, item := range v.items {
		if key := name(item); len(waiting[key]) > 0 {
			partners[i], waiting[key] = waiting[key][0], waiting[key][1:]
			taken[partners[i]] = true
		}
	}
	rest := slices.DeleteFunc(slices.Clone(old.items), func(item *jsonValue) bool { return taken[item] })
	for i := range partners {
		if partners[i] == nil && len(rest) > 0 && v.is(jsonArray) {
			partners[i], rest = rest[0], rest[1:]
		}
	}
	return partners
}
