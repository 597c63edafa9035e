// Package jsonschema implements schema.Schema for JSON Schema.
//
// It knows the drafts 4, 6, 7, 2019-09 and 2020-12. A text without a known $schema has draft 7.
//
//   - parse.go turns each subschema into a node with its rules: the keywords that can make a document invalid.
//     It drops annotations and unknown keywords, and gives the rules of all drafts the names of 2020-12.
//   - link.go resolves references. It finds them only in the text and its imports (rule G13).
//   - compare.go proves that each document of the writer is valid for the reader. It refuses a change for which
//     it finds no proof. objects.go and branches.go have the proofs for properties and for anyOf and oneOf.
//   - trials.go has the proofs that try several ways, and lenient.go the exceptions of the policy LENIENT.
//   - same.go finds the parts that have not changed. They need no proof.
//   - validate.go checks a document, and example.go makes one. meta.go has the meta-schemas.
//
// The canonical text only loses its spaces and needless escapes.
package jsonschema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"chronik/internal/schema/jsontree"
)

// parsedSchema implements Schema.
type parsedSchema struct {
	root    *node
	title   string
	texts   []*jsontree.Value // those of the imports, and then its own
	dynamic bool              // the target of a reference depends on the way to it
	// usesDialect means that $schema names an import with vocabularies. The comparison ignores that, so that stored
	// schemas keep their verdicts.
	usesDialect bool
	// extendsDraft means that a subschema has the dynamic anchor of the drafts' meta-schemas.
	extendsDraft bool
	// checked is the root for the check of documents. If the schema is dynamic or uses a dialect, it has nodes of its
	// own, in which the dynamic references stay rules. It is nil if a target of such a reference is not valid.
	checked *node
	// patterns has a compiledPattern for each pattern that a document has needed.
	patterns sync.Map
}

func (s *parsedSchema) Text() string { return string(jsontree.Style{}.Append(nil, s.root.value)) }

func (s *parsedSchema) Normalized() string {
	return string(jsontree.Style{Sorted: true}.Append(nil, s.root.value))
}

// Decode removes the spaces of a document. It does not validate it, so that people can look at invalid ones.
func (s *parsedSchema) Decode(payload []byte) ([]byte, error) {
	var out bytes.Buffer
	if err := json.Compact(&out, bytes.ToValidUTF8(payload, []byte("\ufffd"))); err != nil {
		return nil, fmt.Errorf("the value is not JSON: %w", err)
	}
	if out.Len() > jsontree.MaxOutput {
		return nil, fmt.Errorf("the value needs more than %d bytes as JSON", jsontree.MaxOutput)
	}
	return out.Bytes(), nil
}

// typeSet is a set of types of documents. No document has two of them.
type typeSet uint8

const (
	typeNull typeSet = 1 << iota
	typeBoolean
	typeInteger
	typeFraction
	typeString
	typeArray
	typeObject

	typeNumber = typeInteger | typeFraction
	allTypes   = typeObject<<1 - 1
)

var typeNames = map[string]typeSet{
	"null": typeNull, "boolean": typeBoolean, "integer": typeInteger, "number": typeNumber,
	"string": typeString, "array": typeArray, "object": typeObject,
}

// typeWords has the words for types in messages. A set stands before its parts.
var typeWords = []struct {
	types         typeSet
	article, name string
}{
	{typeNull, "", "null"},
	{typeBoolean, "a ", "boolean"},
	{typeNumber, "a ", "number"},
	{typeInteger, "an ", "integer"},
	{typeFraction, "a ", "number with a fraction"},
	{typeString, "a ", "string"},
	{typeArray, "an ", "array"},
	{typeObject, "an ", "object"},
}

func (t typeSet) names(withArticles bool) (names []string) {
	for _, word := range typeWords {
		if t&word.types != word.types {
			continue
		}
		t &^= word.types
		if withArticles {
			word.name = word.article + word.name
		}
		names = append(names, word.name)
	}
	return names
}

func (t typeSet) String() string { return strings.Join(t.names(false), ", ") }

// node is a schema or subschema. A document is valid if it has one of the types and follows all rules.
type node struct {
	value  *jsontree.Value
	at     *jsontree.Path
	scope  *resource
	label  string  // the beginning of its $ref or title
	types  typeSet // after linking, without the types that its rules exclude
	own    typeSet // the types that the keyword "type" allows
	rules  []rule
	weight int   // the steps that it costs to look at all rules
	height int   // the longest chain of subschemas for the same document; -1 while it is computed
	target *node // the node that has the rules, if this one only refers to it
}

// anything allows each document.
var anything = &node{types: allTypes, own: allTypes, value: &jsontree.Value{Kind: jsontree.Bool, Text: "true"}}

// rule is a keyword of a node. All references and the members of allOf form the rule "allOf".
type rule struct {
	name   string
	text   string   // the value, if it is not made of subschemas; equal values have equal texts
	list   []string // the sorted names of required, or the sorted values of enum and const
	subs   []*node
	byName map[string]*node // subs, if the keyword's value is an object of subschemas
}

// noRule stands for a keyword that a node does not have.
var noRule = &rule{}

func (r *rule) lists(text string) bool {
	_, found := slices.BinarySearch(r.list, text)
	return found
}

func (n *node) rule(name string) *rule {
	for i := range n.rules {
		if n.rules[i].name == name {
			return &n.rules[i]
		}
	}
	return noRule
}

func (n *node) has(name string) bool { return n.rule(name) != noRule }

// sub returns the subschema of a keyword that has one. Without the keyword, all documents are allowed.
func (n *node) sub(name string) *node {
	if subs := n.rule(name).subs; len(subs) > 0 {
		return subs[0].resolved()
	}
	return anything
}

func (n *node) resolved() *node {
	if n.target != nil {
		return n.target
	}
	return n
}

func (n *node) allowsAll() bool { return n.types == allTypes && len(n.rules) == 0 }

// constants returns the rule that lists the allowed documents, or noRule.
func (n *node) constants() *rule {
	if n.has("const") {
		return n.rule("const")
	}
	return n.rule("enum")
}

// typeOfConstant returns the type of a value in the list of an enum.
func typeOfConstant(value string) typeSet {
	types := [...]typeSet{typeNull, typeBoolean, typeBoolean, typeString, typeArray, typeObject}
	if i := strings.IndexByte(`nft"[{`, value[0]); i >= 0 {
		return types[i]
	}
	if strings.Contains(value, ".") || strings.Contains(value, "e-") {
		return typeFraction
	}
	return typeInteger
}
