package schema

import (
	"fmt"
	"slices"
)

func (s *avroSchema) Example(string) ([]byte, error) {
	x := avroExample{open: map[*avroType]bool{}, defaults: avroEncoder{work: stepsBase}}
	x.value(s.root)
	return checkedExample(s, "", x.out)
}

type avroExample struct {
	out      []byte
	open     map[*avroType]bool // the records around the current value
	values   int
	defaults avroEncoder
}

// avoids reports whether the example leaves out a value of this type where it can.
func (x *avroExample) avoids(t *avroType) bool {
	return x.open[t] || x.values > fullExample ||
		t.kind == avroUnion && !slices.ContainsFunc(t.branches, func(b *avroType) bool { return !x.open[b] })
}

func (x *avroExample) value(t *avroType) {
	x.values++
	switch {
	case len(x.out) > maxExample:
	case x.open[t]: // The record must contain itself, so the schema has no values.
		x.out = append(x.out, "null"...)
	case t.kind == avroRecord:
		x.open[t], x.out = true, append(x.out, '{')
		for i := 0; i < len(t.fields) && len(x.out) <= maxExample; i++ {
			f := &t.fields[i]
			x.out = appendJSONKey(x.out, f.name)
			if text := x.defaults.printedDefault(f); slices.Contains([]string{"", "null", "[]", "{}"}, text) {
				x.value(f.typ)
			} else {
				x.out = append(x.out, text...)
			}
		}
		x.open[t], x.out = false, append(x.out, '}')
	case t.kind == avroArray:
		x.container("[", "", "]", t.element)
	case t.kind == avroMap:
		x.container("{", `"key":`, "}", t.element)
	case t.kind == avroUnion && len(t.branches) > 0:
		rank := func(b *avroType) int {
			switch {
			case b.kind == avroNull:
				return 1
			case x.open[b]:
				return 3
			case x.avoids(b):
				return 2
			}
			return 0
		}
		x.value(slices.MinFunc(t.branches, func(a, b *avroType) int { return rank(a) - rank(b) }))
	default:
		x.out = t.appendLeafExample(x.out)
	}
}

func (x *avroExample) container(begin, key, end string, element *avroType) {
	x.out = append(x.out, begin...)
	if !x.avoids(element) {
		x.out = append(x.out, key...)
		x.value(element)
	}
	x.out = append(x.out, end...)
}

// printedDefault returns the default of a field as Decode prints it, or "" if there is none that fits.
func (e *avroEncoder) printedDefault(f *avroField) string {
	e.out = e.out[:0]
	if f.fallback == nil || e.fallback(f, nil) != nil {
		return ""
	}
	d := avroDecoder{in: e.out, limit: maxExample}
	err := d.value(f.typ, 0)
	e.work -= work(len(d.out) / bytesPerStep)
	if err != nil {
		return ""
	}
	return string(d.out)
}

func (s *avroSchema) Fields(string) []Field {
	l, defaults := newFieldList[*avroType](), avroEncoder{work: stepsBase}
	var list func(t *avroType, path string)
	list = func(t *avroType, path string) {
		l.within(t, path, func() {
			switch t.kind {
			case avroArray:
				list(t.element, path+"[]")
			case avroMap:
				list(t.element, pathTo(path, "*"))
			case avroRecord:
				for i := 0; i < len(t.fields) && !l.full(); i++ {
					f := &t.fields[i]
					field := Field{
						Path: pathTo(path, f.name), Type: f.typ.label(), Default: defaults.printedDefault(f),
						Symbols: f.typ.symbolNames(),
					}
					field.Required = field.Default == ""
					if f.doc != nil {
						field.Doc = f.doc.text
					}
					l.add(field)
					list(f.typ, field.Path)
				}
			default:
				for _, branch := range t.branches {
					list(branch, path)
				}
			}
		})
	}
	list(s.root, "")
	return l.fields
}

// label names a type in a list of fields.
func (t *avroType) label() string {
	switch form := t.form(); {
	case form == "decimal":
		return fmt.Sprintf("decimal(%d,%d)", t.precision(), t.scale)
	case form != "":
		return form
	case t.element != nil && t.element.kind == avroUnion:
		return fmt.Sprintf("%s of (%s)", t.kind, shortened(t.element.label()))
	case t.element != nil:
		return fmt.Sprintf("%s of %s", t.kind, shortened(t.element.label()))
	case t.kind == avroFixed:
		return fmt.Sprintf("fixed(%d)", t.size)
	case t.kind == avroEnum:
		return "enum " + t.name.short
	case t.kind == avroRecord:
		return t.name.short
	case t.kind == avroUnion:
		var names []string
		for _, branch := range t.branches {
			names = append(names, branch.label())
		}
		return orList(names)
	}
	return t.kind.String()
}

// symbolNames returns the symbols of the enums that a value of the type can be.
func (t *avroType) symbolNames() (names []string) {
	for _, branch := range append([]*avroType{t}, t.branches...) {
		if branch.kind == avroEnum {
			for _, symbol := range branch.symbols[:min(len(branch.symbols), maxSymbols)] {
				names = append(names, symbol.text)
			}
		}
	}
	return names
}
