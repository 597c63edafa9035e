// Package avro implements schema.Schema for Avro.
//
// It follows Apache Avro for Java, because most schemas in a registry have passed through it:
//
//   - parse.go accepts the same texts as Confluent's registry: with comments, with any namespace, and with
//     defaults that do not fit their type. A type is defined before its use. It may be defined again in the same way,
//     because two references often contain the same type.
//   - print.go writes the layout of Java's Schema.toString. Types of references stay names.
//   - compare.go has the rules of the specification's section "Schema Resolution".
//   - decode.go turns a value into plain JSON, and encode.go turns that JSON into a value.
//   - check.go checks the value of a producer.
//   - union.go chooses the branches of unions for that JSON.
//   - logical.go has the rules of logical types.
package avro

import (
	"fmt"
	"strconv"
	"strings"

	"chronik/internal/schema/jsontree"
)

// kind is a primitive or complex type of the specification.
type kind uint8

const (
	kindNull kind = iota
	kindBoolean
	kindInt
	kindLong
	kindFloat
	kindDouble
	kindBytes
	kindString
	kindArray
	kindMap
	kindUnion
	kindRecord
	kindEnum
	kindFixed
)

var kindNames = []string{
	"null", "boolean", "int", "long", "float", "double", "bytes", "string",
	"array", "map", "union", "record", "enum", "fixed",
}

func (k kind) String() string { return kindNames[k] }
func (k kind) named() bool    { return k >= kindRecord }

// fullName is the full name of a type. Its parts stay apart, so that many types share one namespace in memory.
type fullName struct{ space, short string }

// nameIn returns the full name that a name has in a namespace.
func nameIn(space, name string) fullName {
	if dot := strings.LastIndexByte(name, '.'); dot >= 0 {
		return fullName{name[:dot], name[dot+1:]}
	}
	return fullName{space, name}
}

func (n fullName) String() string {
	if n.space == "" {
		return n.short
	}
	return n.space + "." + n.short
}

// node is a type. All uses of a named type point to its definition, so types can form cycles.
type node struct {
	kind     kind
	props    []*jsontree.Value // the members that the specification does not reserve, among them logicalType
	logical  string            // empty for a decimal whose precision or scale is invalid
	scale    int               // of a decimal
	element  *node             // of an array or map
	branches []*node           // of a union
	// invalidDecimal marks bytes that are declared as a decimal with an invalid precision or scale.
	invalidDecimal bool
	*definition
}

// definition is the part that only records, enums and fixed types have.
type definition struct {
	name     fullName
	aliases  []fullName
	doc      *jsontree.Value
	imported bool
	complete bool // false while the parser reads the fields
	isError  bool // a record with the type "error"
	fields   []recordField
	symbols  []*jsontree.Value
	fallback *jsontree.Value // the default of an enum
	size     int
}

type recordField struct {
	name     string
	typ      *node
	doc      *jsontree.Value
	fallback *jsontree.Value // the default
	order    string          // empty for ascending
	aliases  []string
	props    []*jsontree.Value
}

// String describes a type for a message.
func (t *node) String() string {
	if t.kind.named() {
		return fmt.Sprintf("%s %s", t.kind, t.name)
	}
	return t.kind.String()
}

// parsedSchema implements Schema and Expander.
type parsedSchema struct {
	root     *node
	names    map[fullName]*node
	warnings []string
}

// place returns the beginning of the places in messages.
func (s *parsedSchema) place() *jsontree.Path {
	if s.root.kind.named() {
		return &jsontree.Path{Name: s.root.name.short}
	}
	return &jsontree.Path{Name: "value"}
}

// countOf returns a number of a schema that has to be a whole number from 0 to 2^31-1.
func countOf(v *jsontree.Value) (n int, ok bool) {
	if !v.Is(jsontree.Number) {
		return 0, false
	}
	count, err := strconv.ParseInt(v.Text, 10, 32)
	return int(count), err == nil && count >= 0
}
