package schema

// Avro follows Apache Avro for Java, because most schemas in a registry have passed through it:
//
//   - avro_parse.go accepts the same texts as Confluent's registry: with comments, with any namespace, and with
//     defaults that do not fit their type. A type is defined before its use. It may be defined again in the same way,
//     because two references often contain the same type.
//   - avro_print.go writes the layout of Java's Schema.toString. Types of references stay names.
//   - avro_compare.go has the rules of the specification's section "Schema Resolution".
//   - avro_decode.go turns a value into plain JSON, and avro_encode.go turns that JSON into a value.
//   - avro_union.go chooses the branches of unions for that JSON.
//   - avro_logical.go has the rules of logical types.

import (
	"fmt"
	"strconv"
	"strings"
)

// avroKind is a primitive or complex type of the specification.
type avroKind uint8

const (
	avroNull avroKind = iota
	avroBoolean
	avroInt
	avroLong
	avroFloat
	avroDouble
	avroBytes
	avroString
	avroArray
	avroMap
	avroUnion
	avroRecord
	avroEnum
	avroFixed
)

var avroKinds = []string{
	"null", "boolean", "int", "long", "float", "double", "bytes", "string",
	"array", "map", "union", "record", "enum", "fixed",
}

func (k avroKind) String() string { return avroKinds[k] }
func (k avroKind) named() bool    { return k >= avroRecord }

// avroName is the full name of a type. Its parts stay apart, so that many types share one namespace in memory.
type avroName struct{ space, short string }

// avroNameIn returns the full name that a name has in a namespace.
func avroNameIn(space, name string) avroName {
	if dot := strings.LastIndexByte(name, '.'); dot >= 0 {
		return avroName{name[:dot], name[dot+1:]}
	}
	return avroName{space, name}
}

func (n avroName) String() string {
	if n.space == "" {
		return n.short
	}
	return n.space + "." + n.short
}

// avroType is a type. All uses of a named type point to its definition, so types can form cycles.
type avroType struct {
	kind     avroKind
	props    []*jsonValue // the members that the specification does not reserve, among them logicalType
	logical  string       // empty for a decimal whose precision or scale is invalid
	scale    int          // of a decimal
	element  *avroType    // of an array or map
	branches []*avroType  // of a union
	// invalidDecimal marks bytes that are declared as a decimal with an invalid precision or scale.
	invalidDecimal bool
	*avroDefinition
}

// avroDefinition is the part that only records, enums and fixed types have.
type avroDefinition struct {
	name     avroName
	aliases  []avroName
	doc      *jsonValue
	imported bool
	complete bool // false while the parser reads the fields
	isError  bool // a record with the type "error"
	fields   []avroField
	symbols  []*jsonValue
	fallback *jsonValue // the default of an enum
	size     int
}

type avroField struct {
	name     string
	typ      *avroType
	doc      *jsonValue
	fallback *jsonValue // the default
	order    string     // empty for ascending
	aliases  []string
	props    []*jsonValue
}

// String describes a type for a message.
func (t *avroType) String() string {
	if t.kind.named() {
		return fmt.Sprintf("%s %s", t.kind, t.name)
	}
	return t.kind.String()
}

// avroSchema implements Schema and Expander.
type avroSchema struct {
	root     *avroType
	names    map[avroName]*avroType
	warnings []string
}

// place returns the beginning of the places in messages.
func (s *avroSchema) place() *trail {
	if s.root.kind.named() {
		return &trail{name: s.root.name.short}
	}
	return &trail{name: "value"}
}

// avroCount returns a number of a schema that has to be a whole number from 0 to 2^31-1.
func avroCount(v *jsonValue) (n int, ok bool) {
	if !v.is(jsonNumber) {
		return 0, false
	}
	count, err := strconv.ParseInt(v.text, 10, 32)
	return int(count), err == nil && count >= 0
}
