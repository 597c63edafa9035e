package csvinput

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"chronik/internal/base/hint"
	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/schema/walk"
)

// field is a part of a key or value. It has a column, or it is an object with fields.
type field struct {
	name     string
	kinds    schema.Kinds
	required bool
	column   int
	fields   []*field
	// unit is that of a number in a field for an instant.
	unit time.Duration
	// chosen: a flag has chosen the type.
	chosen bool
	// nullQuoted and nullBare say in which forms the column has had null.
	nullQuoted, nullBare bool
}

const noColumn = -1

func (f *field) find(name string) *field {
	if i := slices.IndexFunc(f.fields, func(c *field) bool { return c.name == name }); i >= 0 {
		return f.fields[i]
	}
	return nil
}

// fold gives "Order ID", order_id and orderId the same spelling.
func fold(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || r == '_' || r == '-' {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// match returns the position of a name, or else of the only one that is spelled like it. It is -1 if there is none.
func match(names []string, name string) (int, error) {
	found := slices.Index(names, name)
	if found >= 0 {
		return found, nil
	}
	folded := fold(name)
	for i, other := range names {
		if fold(other) != folded {
			continue
		}
		if found >= 0 {
			return -1, fmt.Errorf("%.60q may mean %.60q or %.60q", name, names[found], other)
		}
		found = i
	}
	return found, nil
}

func orList(names []string) string { return schemaclient.Printable(walk.OrList(names)) }

// column returns the column that a flag names.
func (r *Reader) column(name string) (int, error) {
	i, err := match(r.header, name)
	if i < 0 && err == nil {
		err = hint.With(fmt.Errorf("there is no column %q: want %s", name, orList(r.header)), headerHint)
	}
	return i, err
}

// bind finds the fields for the columns of the header.
func (r *Reader) bind() error {
	types := map[int]schema.Kinds{}
	for _, name := range slices.Sorted(maps.Keys(r.opt.Types)) {
		i, err := r.column(name)
		if err != nil {
			return err
		}
		types[i] = r.opt.Types[name]
		if types[i] != Skip {
			r.typed = append(r.typed, i)
		}
	}
	var keys []int
	for _, name := range r.opt.KeyColumns {
		i, err := r.column(name)
		if err != nil {
			return err
		}
		keys = append(keys, i)
	}
	if err := r.bindKey(keys, types); err != nil {
		return fmt.Errorf("the key: %w", err)
	}
	b := newBinder(r.opt.Value)
	for i, name := range r.header {
		kinds, typed := types[i]
		if name == "" || (typed && kinds == Skip) {
			continue
		}
		if first := slices.Index(r.header, name); first < i {
			return hint.With(fmt.Errorf("columns %d and %d have the same name, %.60q", first+1, i+1, name),
				headerHint+"; "+secondHeaderHint)
		}
		err := b.add(name, i, kinds)
		if onlyKey := errors.Is(err, errNoField) && slices.Contains(keys, i); err != nil && !onlyKey {
			return err
		}
	}
	r.value = b.root
	return nil
}

func (r *Reader) bindKey(columns []int, types map[int]schema.Kinds) error {
	b := newBinder(r.opt.Key)
	switch {
	case len(columns) == 0:
		return nil
	case len(b.paths) == 0 && len(columns) > 1:
		return errors.New("several columns need --encode key, and a schema with fields")
	case len(b.paths) == 0:
		r.key = &field{column: columns[0], required: true, kinds: withType(rootKinds(r.opt.Key), types[columns[0]])}
		r.key.chosen = types[columns[0]] != Skip
		return nil
	}
	r.key = b.root
	for _, i := range columns {
		name := r.header[i]
		if len(b.paths) == 1 {
			name = b.paths[0]
		}
		if err := b.add(name, i, types[i]); err != nil {
			return err
		}
	}
	return nil
}

// rootKinds returns the kind of a schema without fields, which its example shows.
func rootKinds(shape *schema.Shape) schema.Kinds {
	if shape == nil {
		return schema.KindText
	}
	switch example, err := jsontree.ParseInput([]byte(shape.Example)); {
	case err != nil, example.Is(jsontree.String):
		return schema.KindText
	case example.Is(jsontree.Number):
		return schema.KindDecimal
	case example.Is(jsontree.Bool):
		return schema.KindBoolean
	}
	return schema.KindNested
}

// withType returns the kinds of a field for whose column the user may have chosen a type.
func withType(kinds, chosen schema.Kinds) schema.Kinds {
	if chosen == Skip {
		return kinds
	}
	return chosen | kinds&schema.KindNull
}

// binder builds the fields of a key or value.
type binder struct {
	root *field
	// paths are those outside arrays and maps, in the order of the schema. Without any, each column is a field.
	paths  []string
	byPath map[string]schema.Field
	// isOpen: the schema may allow fields that it does not name.
	isOpen bool
}

func newBinder(shape *schema.Shape) *binder {
	b := &binder{root: &field{column: noColumn, required: true}, byPath: map[string]schema.Field{}}
	if shape == nil {
		return b
	}
	b.isOpen = shape.Format != schema.Avro && shape.Format != schema.Protobuf
	for _, f := range shape.Fields {
		if strings.Contains(f.Path, "[]") || strings.Contains(f.Path, "*.") {
			continue
		}
		other, known := b.byPath[f.Path] // of another branch
		if !known {
			b.paths = append(b.paths, f.Path)
		}
		f.Kinds |= other.Kinds
		f.TimeUnit = cmp.Or(f.TimeUnit, other.TimeUnit)
		b.byPath[f.Path] = f
	}
	return b
}

var errNoField = errors.New("is no field of the schema")

// add adds the field for a column. chosen is its type from the flags, or Skip without one.
func (b *binder) add(name string, column int, chosen schema.Kinds) error {
	i, err := match(b.paths, name)
	switch {
	case err != nil:
		return fmt.Errorf("column %d: %w", column+1, err)
	case len(b.paths) == 0, i < 0 && b.isOpen && chosen != Skip:
		f := &field{name: name, column: column, kinds: withType(schema.KindText, chosen), chosen: chosen != Skip}
		if f.kinds != schema.KindText {
			f.kinds |= schema.KindNull
		}
		b.root.fields = append(b.root.fields, f)
		return nil
	case i < 0:
		return hint.With(fmt.Errorf("column %d (%.60q) %w: want %s", column+1, name, errNoField, orList(b.paths)),
			headerHint+"; --column-type NAME=skip leaves a column out")
	}
	f := b.place(b.paths[i])
	if f == nil || f.column != noColumn || len(f.fields) > 0 {
		return fmt.Errorf("column %d (%.60q) and an earlier one fill the same field", column+1, name)
	}
	f.column, f.kinds, f.chosen = column, withType(f.kinds, chosen), chosen != Skip
	return nil
}

// split returns the path of the object around a field, and the field's name. A name in JSON Schema may have dots.
func (b *binder) split(path string) (parent, name string) {
	for i := len(path) - 1; i > 0; i-- {
		if path[i] == '.' && b.byPath[path[:i]].Kinds.Has(schema.KindNested) {
			return path[:i], path[i+1:]
		}
	}
	return "", path
}

// place returns the field with a path, and creates it if needed. It returns nil if a column has an object around it.
func (b *binder) place(path string) *field {
	if path == "" {
		return b.root
	}
	parent, name := b.split(path)
	object := b.place(parent)
	if object == nil || object.column != noColumn {
		return nil
	}
	if object.find(name) == nil {
		f := b.byPath[path]
		object.fields = append(object.fields, &field{
			name: name, kinds: f.Kinds, unit: f.TimeUnit, required: f.Required, column: noColumn,
		})
	}
	return object.find(name)
}
