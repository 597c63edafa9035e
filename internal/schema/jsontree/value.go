// Package jsontree parses and prints JSON as a tree of limited size. The tree keeps the order of members and the
// spelling of numbers. It holds the schemas of Avro and JSON Schema, and the values that all formats encode.
package jsontree

import (
	"fmt"
	"slices"
	"strconv"
)

// Kind is the type of a JSON value.
type Kind uint8

// The kinds.
const (
	Null Kind = iota
	Bool
	Number
	String
	Array
	Object
)

// Value is a JSON text or a part of one. Unlike the values of encoding/json, it keeps the order of
// an object's members, which the canonical texts need.
type Value struct {
	Kind  Kind
	Key   string   // the name of a member of an object
	Text  string   // the content of a string, or the spelling of a number, true, false or null
	Items []*Value // the items of an array, or the members of an object
}

// Get returns a member of an object, or nil.
func (v *Value) Get(key string) *Value {
	if !v.Is(Object) {
		return nil
	}
	for _, member := range v.Items {
		if member.Key == key {
			return member
		}
	}
	return nil
}

// Is reports whether the value exists and has this kind.
func (v *Value) Is(kind Kind) bool { return v != nil && v.Kind == kind }

// StringAt returns the content of a member that is a string.
func (v *Value) StringAt(key string) (text string, ok bool) {
	if member := v.Get(key); member.Is(String) {
		return member.Text, true
	}
	return "", false
}

// IsStrings reports whether the value is an array of strings.
func (v *Value) IsStrings() bool {
	return v.Is(Array) && !slices.ContainsFunc(v.Items, func(item *Value) bool { return !item.Is(String) })
}

// String describes a value for a message.
func (v *Value) String() string {
	switch v.Kind {
	case Object:
		return "an object"
	case Array:
		return "an array"
	case String:
		return fmt.Sprintf("%.60q", v.Text)
	default:
		return fmt.Sprintf("%.60s", v.Text)
	}
}

// ByKey returns the members of an object. It returns none for other values, and for nil.
func (v *Value) ByKey() map[string]*Value {
	if !v.Is(Object) {
		return nil
	}
	members := make(map[string]*Value, len(v.Items))
	for _, member := range v.Items {
		members[member.Key] = member
	}
	return members
}

// Canonical returns a text that equal values share.
func (v *Value) Canonical() string {
	return string(Style{Sorted: true, Number: CanonicalNumber}.Append(nil, v))
}

// Equal reports whether two texts are JSON with the same meaning. All digits of their numbers count.
func Equal(a, b []byte) bool {
	x, err := ParseInput(a)
	if err != nil {
		return false
	}
	y, err := ParseInput(b)
	return err == nil && x.Canonical() == y.Canonical()
}

// NameOf returns the name or the index of an item.
func (v *Value) NameOf(i int) string {
	if v.Is(Object) {
		return v.Items[i].Key
	}
	return strconv.Itoa(i)
}
