package schema

// JSON Schema, drafts 4, 6, 7, 2019-09 and 2020-12. A text without a known $schema has draft 7.
//
//   - json_parse.go turns each subschema into a node with its rules: the keywords that can make a document invalid.
//     It drops annotations and unknown keywords, and gives the rules of all drafts the names of 2020-12.
//   - json_link.go resolves references. It finds them only in the text and its imports (rule G13).
//   - json_compare.go proves that each document of the writer is valid for the reader. It refuses a change for which
//     it finds no proof. json_objects.go and json_branches.go have the proofs for properties and for anyOf and oneOf.
//   - json_trials.go has the proofs that try several ways, and json_lenient.go the exceptions of the policy LENIENT.
//   - json_same.go finds the parts that have not changed. They need no proof.
//   - json_validate.go checks a document, and json_example.go makes one.
//
// The canonical text only loses its spaces and needless escapes.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// jsonSchema implements Schema.
type jsonSchema struct {
	root    *jsonNode
	texts   []*jsonValue // those of the imports, and then its own
	dynamic bool         // the target of a reference depends on the way to it
	// checked is the root for the check of documents. If the schema is dynamic, it has nodes of its own, in which the
	// dynamic references stay rules. It is nil if a target of such a reference is not valid.
	checked *jsonNode
	// patterns has a jsonRegexp for each pattern that a document has needed.
	patterns sync.Map
}

func (s *jsonSchema) Text() string { return string(jsonStyle{}.append(nil, s.root.value)) }

func (s *jsonSchema) Normalized() string {
	return string(jsonStyle{sorted: true}.append(nil, s.root.value))
}

// Decode removes the spaces of a document. It does not validate it, so that people can look at invalid ones.
func (s *jsonSchema) Decode(payload []byte) ([]byte, error) {
	var out bytes.Buffer
	if err := json.Compact(&out, bytes.ToValidUTF8(payload, []byte("\ufffd"))); err != nil {
		return nil, fmt.Errorf("the value is not JSON: %w", err)
	}
	if out.Len() > maxJSONOutput {
		return nil, fmt.Errorf("the value needs more than %d bytes as JSON", maxJSONOutput)
	}
	return out.Bytes(), nil
}

// jsonTypes is a set of types of documents. No document has two of them.
type jsonTypes uint8

const (
	jsonNulls jsonTypes = 1 << iota
	jsonBooleans
	jsonIntegers
	jsonFractions
	jsonStrings
	jsonArrays
	jsonObjects

	jsonNumbers  = jsonIntegers | jsonFractions
	jsonAllTypes = jsonObjects<<1 - 1
)

var jsonTypeNames = map[string]jsonTypes{
	"null": jsonNulls, "boolean": jsonBooleans, "integer": jsonIntegers, "number": jsonNumbers,
	"string": jsonStrings, "array": jsonArrays, "object": jsonObjects,
}

func (t jsonTypes) String() string {
	const fraction = "number with a fraction"
	var names []string
	for i, name := range []string{"null", "boolean", "integer", fraction, "string", "array", "object"} {
		if t&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Replace(strings.Join(names, ", "), "integer, "+fraction, "number", 1)
}

// jsonNode is a schema or subschema. A document is valid if it has one of the types and follows all rules.
type jsonNode struct {
	value  *jsonValue
	at     *trail
	scope  *jsonScope
	label  string    // the beginning of its $ref or title
	types  jsonTypes // after linking, without the types that its rules exclude
	own    jsonTypes // the types that the keyword "type" allows
	rules  []jsonRule
	weight int       // the steps that it costs to look at all rules
	height int       // the longest chain of subschemas for the same document; -1 while it is computed
	target *jsonNode // the node that has the rules, if this one only refers to it
}

// jsonAny allows each document.
var jsonAny = &jsonNode{types: jsonAllTypes, own: jsonAllTypes, value: &jsonValue{kind: jsonBool, text: "true"}}

// jsonRule is a keyword of a node. All references and the members of allOf form the rule "allOf".
type jsonRule struct {
	name   string
	text   string   // the value, if it is not made of subschemas; equal values have equal texts
	list   []string // the sorted names of required, or the sorted values of enum and const
	subs   []*jsonNode
	byName map[string]*jsonNode // subs, if the keyword's value is an object of subschemas
}

// noJSONRule stands for a keyword that a node does not have.
var noJSONRule = &jsonRule{}

func (r *jsonRule) lists(text string) bool {
	_, found := slices.BinarySearch(r.list, text)
	return found
}

func (n *jsonNode) rule(name string) *jsonRule {
	for i := range n.rules {
		if n.rules[i].name == name {
			return &n.rules[i]
		}
	}
	return noJSONRule
}

func (n *jsonNode) has(name string) bool { return n.rule(name) != noJSONRule }

// sub returns the subschema of a keyword that has one. Without the keyword, all documents are allowed.
func (n *jsonNode) sub(name string) *jsonNode {
	if subs := n.rule(name).subs; len(subs) > 0 {
		return subs[0].resolved()
	}
	return jsonAny
}

func (n *jsonNode) resolved() *jsonNode {
	if n.target != nil {
		return n.target
	}
	return n
}

func (n *jsonNode) allowsAll() bool { return n.types == jsonAllTypes && len(n.rules) == 0 }

// constants returns the rule that lists the allowed documents, or noJSONRule.
func (n *jsonNode) constants() *jsonRule {
	if n.has("const") {
		return n.rule("const")
	}
	return n.rule("enum")
}

// jsonDecimal returns a number as digits times a power of ten. The digits neither begin nor end with a zero.
func jsonDecimal(text string) (digits string, power int64) {
	text, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	power, _ = strconv.ParseInt(exponent, 10, 62) // An exponent that is too large becomes the largest one.
	unsigned := strings.TrimPrefix(text, "-")
	whole, fraction, _ := strings.Cut(unsigned, ".")
	all := strings.TrimLeft(whole+fraction, "0")
	digits = strings.TrimRight(all, "0")
	if digits == "" {
		return "0", 0
	}
	return text[:len(text)-len(unsigned)] + digits, power + int64(len(all)-len(digits)-len(fraction))
}

// jsonOneSpelling gives equal numbers the same spelling: 10, 10.0 and 1e1 become 10.
func jsonOneSpelling(text string) string {
	const plain = 20
	digits, power := jsonDecimal(text)
	if power >= 0 && power <= plain {
		return digits + strings.Repeat("0", int(power))
	}
	if power > 0 || power < -plain {
		return digits + "e" + strconv.FormatInt(power, 10)
	}
	unsigned := strings.TrimPrefix(digits, "-")
	return digits[:len(digits)-len(unsigned)] + withPoint(unsigned, int(-power))
}

// withPoint puts a point before the last digits.
func withPoint(digits string, last int) string {
	digits = strings.Repeat("0", max(0, last+1-len(digits))) + digits
	return digits[:len(digits)-last] + "." + digits[len(digits)-last:]
}

// jsonTypeOf returns the type of a value in the list of an enum.
func jsonTypeOf(value string) jsonTypes {
	types := [...]jsonTypes{jsonNulls, jsonBooleans, jsonBooleans, jsonStrings, jsonArrays, jsonObjects}
	if i := strings.IndexByte(`nft"[{`, value[0]); i >= 0 {
		return types[i]
	}
	if strings.Contains(value, ".") || strings.Contains(value, "e-") {
		return jsonFractions
	}
	return jsonIntegers
}
