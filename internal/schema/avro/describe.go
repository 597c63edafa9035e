package avro

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

func (s *parsedSchema) Example(string) ([]byte, error) {
	x := exampleWriter{open: map[*node]bool{}, defaults: encoder{work: walk.StepsBase}}
	x.value(s.root)
	return walk.CheckedExample(s, "", x.out)
}

type exampleWriter struct {
	out      []byte
	open     map[*node]bool // the records around the current value
	values   int
	defaults encoder
}

// avoids reports whether the example leaves out a value of this type where it can.
func (x *exampleWriter) avoids(t *node) bool {
	return x.open[t] || x.values > walk.FullExample ||
		(t.kind == kindUnion && !slices.ContainsFunc(t.branches, func(b *node) bool { return !x.open[b] }))
}

func (x *exampleWriter) value(t *node) {
	x.values++
	switch {
	case len(x.out) > walk.MaxExample:
	case x.open[t]: // The record must contain itself, so the schema has no values.
		x.out = append(x.out, "null"...)
	case t.kind == kindRecord:
		x.open[t] = true
		x.out = append(x.out, '{')
		for i := 0; i < len(t.fields) && len(x.out) <= walk.MaxExample; i++ {
			f := &t.fields[i]
			x.out = jsontree.AppendKey(x.out, f.name)
			if text := x.defaults.printedDefault(f); slices.Contains([]string{"", "null", "[]", "{}"}, text) {
				x.value(f.typ)
			} else {
				x.out = append(x.out, text...)
			}
		}
		x.open[t] = false
		x.out = append(x.out, '}')
	case t.kind == kindArray:
		x.container("[", "", "]", t.element)
	case t.kind == kindMap:
		x.container("{", `"key":`, "}", t.element)
	case t.kind == kindUnion && len(t.branches) > 0:
		rank := func(b *node) int {
			switch {
			case b.kind == kindNull:
				return 1
			case x.open[b]:
				return 3
			case x.avoids(b):
				return 2
			}
			return 0
		}
		x.value(slices.MinFunc(t.branches, func(a, b *node) int { return rank(a) - rank(b) }))
	default:
		x.out = t.appendLeafExample(x.out)
	}
}

func (x *exampleWriter) container(begin, key, end string, element *node) {
	x.out = append(x.out, begin...)
	if !x.avoids(element) {
		x.out = append(x.out, key...)
		x.value(element)
	}
	x.out = append(x.out, end...)
}

// printedDefault returns the default of a field as Decode prints it, or "" if there is none that fits.
func (e *encoder) printedDefault(f *recordField) string {
	e.out = e.out[:0]
	if f.fallback == nil || e.fallback(f, nil) != nil {
		return ""
	}
	d := decoder{in: e.out, limit: walk.MaxExample}
	err := d.value(f.typ, 0)
	e.work -= walk.Budget(len(d.out) / walk.BytesPerStep)
	if err != nil {
		return ""
	}
	return string(d.out)
}

func (s *parsedSchema) Fields(string) []schema.Field {
	l, defaults := walk.NewFieldList[*node](), encoder{work: walk.StepsBase}
	var list func(t *node, path string)
	list = func(t *node, path string) {
		l.Within(t, path, func() {
			switch t.kind {
			case kindArray:
				list(t.element, path+"[]")
			case kindMap:
				list(t.element, walk.PathTo(path, "*"))
			case kindRecord:
				for i := 0; i < len(t.fields) && !l.Full(); i++ {
					f := &t.fields[i]
					field := schema.Field{
						Path: walk.PathTo(path, f.name), Type: f.typ.label(), Default: defaults.printedDefault(f),
						Symbols: f.typ.symbolNames(), Kinds: f.typ.kinds(), TimeUnit: f.typ.timeUnit(),
					}
					field.Required = field.Default == ""
					if f.doc != nil {
						field.Doc = f.doc.Text
					}
					l.Add(field)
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
	return l.Fields
}

// label names a type in a list of fields.
func (t *node) label() string {
	switch form := t.form(); {
	case form == "decimal":
		return fmt.Sprintf("decimal(%d,%d)", t.precision(), t.scale)
	case form != "":
		return form
	case t.element != nil && t.element.kind == kindUnion:
		return fmt.Sprintf("%s of (%s)", t.kind, walk.Shorten(t.element.label()))
	case t.element != nil:
		return fmt.Sprintf("%s of %s", t.kind, walk.Shorten(t.element.label()))
	case t.kind == kindFixed:
		return fmt.Sprintf("fixed(%d)", t.size)
	case t.kind == kindEnum:
		return "enum " + t.name.short
	case t.kind == kindRecord:
		return t.name.short
	case t.kind == kindUnion:
		var names []string
		for _, branch := range t.branches {
			names = append(names, branch.label())
		}
		return walk.OrList(names)
	}
	return t.kind.String()
}

// symbolNames returns the symbols of the enums that a value of the type can be.
func (t *node) symbolNames() (names []string) {
	for _, branch := range append([]*node{t}, t.branches...) {
		if branch.kind == kindEnum {
			for _, symbol := range branch.symbols[:min(len(branch.symbols), walk.MaxSymbols)] {
				names = append(names, symbol.Text)
			}
		}
	}
	return names
}

func appendBase64(out, b []byte) []byte {
	return jsontree.AppendString(out, base64.StdEncoding.EncodeToString(b))
}

// kinds returns the kinds of JSON for a type. A date takes no number here, because spreadsheets count from another day.
func (t *node) kinds() (all schema.Kinds) {
	switch form := t.form(); {
	case strings.HasSuffix(form, "decimal"):
		return schema.KindDecimal
	case strings.HasPrefix(form, "timestamp"):
		return schema.KindInstant | schema.KindInteger
	case form == "date", strings.HasPrefix(form, "local-timestamp"):
		return schema.KindDate
	case form == "duration":
		return schema.KindNested
	case form != "":
		return schema.KindFormatted
	}
	for _, branch := range t.branches {
		all |= branch.kinds()
	}
	return all | plainKinds[t.kind]
}

// timeUnit returns the unit of the timestamp that a value of the type can be, or 0.
func (t *node) timeUnit() time.Duration {
	for _, branch := range append([]*node{t}, t.branches...) {
		if form := branch.form(); strings.HasPrefix(form, "timestamp") {
			return timeTypes[form].unit
		}
	}
	return 0
}

var plainKinds = map[kind]schema.Kinds{
	kindNull: schema.KindNull, kindBoolean: schema.KindBoolean, kindString: schema.KindText,
	kindInt: schema.KindInteger, kindLong: schema.KindInteger,
	kindFloat: schema.KindFloat, kindDouble: schema.KindFloat,
	kindEnum: schema.KindFormatted, kindBytes: schema.KindFormatted, kindFixed: schema.KindFormatted,
	kindRecord: schema.KindNested, kindArray: schema.KindNested, kindMap: schema.KindNested,
}
