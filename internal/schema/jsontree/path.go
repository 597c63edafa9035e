package jsontree

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Path is a place in a schema or a value, as the parts of the way from its root.
type Path struct {
	Parent *Path
	Mark   string // stands before the name, for example "."
	Name   string
	// Declared is set if the schema has this name. Other names, such as the keys of a map, are content of the value.
	Declared bool
}

// To returns the path with one more part.
func (t *Path) To(mark, name string) *Path { return &Path{Parent: t, Mark: mark, Name: name} }

// String shortens long names, and leaves out the middle of a long way.
func (t *Path) String() string {
	const kept = 12
	var way []*Path
	for ; t != nil; t = t.Parent {
		way = append(way, t)
	}
	if len(way) > 2*kept {
		way = slices.Replace(way, kept, len(way)-kept, &Path{Mark: " ... "})
	}
	var b strings.Builder
	for _, part := range slices.Backward(way) {
		fmt.Fprintf(&b, "%s%.100s", part.Mark, part.Name)
	}
	return b.String()
}

// Redacted returns the path without content of the value: * stands for each index and each name that is not Declared.
func (t *Path) Redacted() *Path {
	switch {
	case t == nil:
		return nil
	case t.Declared:
		return t.Parent.Redacted().To(t.Mark, t.Name)
	case t.Mark == "[":
		return t.Parent.Redacted().To("[", "*]")
	}
	return t.Parent.Redacted().To(t.Mark, "*")
}

// Errorf returns an error that begins with the place.
func (t *Path) Errorf(format string, args ...any) error {
	if t == nil {
		return fmt.Errorf(format, args...)
	}
	return fmt.Errorf("%s: %w", t, fmt.Errorf(format, args...))
}

// Field returns the place of a member of an object. A name that could be misread is in quotes.
func (t *Path) Field(name string) *Path {
	if name == "" || strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || !strconv.IsPrint(c) }) {
		name = strconv.Quote(name)
	}
	return t.To(".", name)
}

// Index returns the place of an item of an array.
func (t *Path) Index(i int) *Path { return t.To("[", strconv.Itoa(i)+"]") }

// PathOf returns the place of an item of an array or object.
func (v *Value) PathOf(i int, at *Path) *Path {
	if v.Is(Object) {
		return at.Field(v.Items[i].Key)
	}
	return at.Index(i)
}
