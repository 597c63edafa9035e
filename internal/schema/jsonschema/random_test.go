package jsonschema

import (
	"encoding/json"
	"errors"
	"flag"
	"math/rand/v2"
	"strings"
	"testing"

	oracle "github.com/santhosh-tekuri/jsonschema/v6"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
	"chronik/test/lib/harness/schematest"
)

var randomPairs = flag.Int("json-pairs", 1000, "the number of pairs in TestJSONRandomChanges")

// generator makes schemas and documents from few names and values, so that they often meet. Two dice with one seed make
// the same schema, except for the keywords at which one of them takes other numbers.
type generator struct {
	*rand.Rand
	changes *rand.Rand // chooses those keywords; nil for none
	draft   int
}

func (d generator) pick(choices string) string {
	all := strings.Fields(choices)
	return all[d.IntN(len(all))]
}

// fork returns dice for a part of a schema, so that a change of this part leaves the others as they are.
func (d generator) fork() generator {
	seed := d.Uint64()
	if d.changes != nil && d.changes.IntN(9) == 0 {
		seed++
	}
	return generator{rand.New(rand.NewPCG(seed, 0)), d.changes, d.draft}
}

// some joins up to most parts.
func (d generator) some(least, most int, part func(generator) string) string {
	var parts []string
	for i := range most {
		if own := d.fork(); i < least || own.IntN(2) == 0 {
			parts = append(parts, part(own))
		}
	}
	return strings.Join(parts, ",")
}

func (d generator) document(depth int) string {
	inner := func(d generator) string { return d.document(depth - 1) }
	switch kind := d.IntN(5); {
	case depth > 0 && kind == 0:
		return "[" + d.some(0, 3, inner) + "]"
	case depth > 0 && kind <= 2:
		return "{" + d.some(0, 3, func(d generator) string { return d.pick(`"a": "b": "ab": "c":`) + inner(d) }) + "}"
	}
	return d.pick(`null true false -1 0 1 2 3 0.5 1.5 "" "a" "b" "ab" {} []`)
}

func (d generator) schema(depth int) string {
	switch kind := d.IntN(12); {
	case kind == 0 && d.draft > 4:
		return d.pick("true false")
	case kind == 1:
		return `{"$ref":"` + d.pick("# #/definitions/d") + `"}`
	}
	family := d.IntN(7)
	return "{" + d.some(1, 4, func(d generator) string { return d.keyword(family, depth) }) + "}"
}

func (d generator) keyword(family, depth int) string {
	sub := func(d generator) string { return d.schema(depth - 1) }
	named := func(names string) string {
		return "{" + d.some(1, 2, func(d generator) string { return d.pick(names) + ":" + sub(d.fork()) }) + "}"
	}
	names := []string{
		"type type minimum maximum exclusiveMinimum exclusiveMaximum multipleOf",
		"type enum const minLength maxLength pattern",
		"type items items prefixItems additionalItems minItems maxItems uniqueItems " +
			"contains contains minContains maxContains unevaluatedItems",
		"type properties properties required additionalProperties additionalProperties patternProperties",
		"properties required minProperties maxProperties propertyNames dependencies unevaluatedProperties allOf",
		"anyOf oneOf oneOf",
		"type allOf anyOf oneOf not if then else $ref properties",
	}[family]
	if depth == 0 {
		names = "type type enum required minimum maxLength"
	}
	name := d.pick(names)
	d = d.fork()
	var value string
	switch form := keywords[name].shape; {
	case name == "type":
		value = d.pick(`"null" "boolean" "integer" "number" "string" "array" "object" "object" ["null","number"]`)
	case name == "$ref":
		value = `"#/definitions/d"`
	case name == "pattern":
		value = d.pick(`"^a" "b"`)
	case name == "patternProperties":
		value = named(`"^a" "b"`)
	case form == shapeBool || (d.draft == 4 && strings.HasPrefix(name, "exclusive")):
		value = d.pick("true false")
	case form == shapeSchemas || (name == "items" && d.draft < 2020 && d.IntN(2) == 0):
		value = "[" + d.some(1, 3, sub) + "]"
	case form == shapeSchema:
		value = sub(d)
	case form == shapeByName || form == shapeDependent:
		value = named(`"a" "b" "ab"`)
	default:
		value = d.pick(map[shape]string{
			shapeNames: `["a"] ["b"] ["a","b"]`, shapeValue: `1 1.0 "a" null`, shapeCount: "0 1 2",
			shapeValues: `[1] [1.0,"a"] ["a","b"] ["b"] [null,true,false] [0.5,{}]`,
			shapeNumber: "0 1 1.5 2", shapePositive: "0.5 1 2",
		}[form])
	}
	return `"` + name + `":` + value
}

func randomSchema(seed uint64, changes *rand.Rand) string {
	d := generator{Rand: rand.New(rand.NewPCG(seed, 1)), changes: changes}
	address := d.fork().pick("draft-04 draft-07 draft-07 draft/2019-09 draft/2020-12 draft/2020-12")
	address = "http://json-schema.org/" + address + "/schema"
	d.draft = draftOf(address)
	return `{"$schema":"` + address + `","allOf":[` + d.schema(2) + `],"definitions":{"d":` + d.schema(1) + `}}`
}

// validatorOf returns the validator of another library, or nil if that refuses the schema.
func validatorOf(t *testing.T, text string) *oracle.Schema {
	var tree any
	if err := json.Unmarshal([]byte(text), &tree); err != nil {
		t.Fatal(err)
	}
	compiler := oracle.NewCompiler()
	compiler.UseLoader(oracle.SchemeURLLoader{})
	if err := compiler.AddResource("urn:test:schema", tree); err != nil {
		t.Fatal(err)
	}
	validator, _ := compiler.Compile("urn:test:schema")
	return validator
}

// TestRandomChanges checks that a compatible change makes no valid document invalid.
func TestRandomChanges(t *testing.T) {
	dice := generator{Rand: rand.New(rand.NewPCG(1, 2))}
	var documents []any
	for seen := map[string]bool{}; len(documents) < 150; {
		var document any
		if text := dice.document(2); !seen[text] && json.Unmarshal([]byte(text), &document) == nil {
			seen[text] = true
			documents = append(documents, document)
		}
	}
	compatible, refused := 0, 0
	for seed := range uint64(*randomPairs) {
		older, newer := randomSchema(seed, nil), randomSchema(seed, dice.Rand)
		w, errOlder := Parse(schematest.Source(schema.JSON, older))
		r, errNewer := Parse(schematest.Source(schema.JSON, newer))
		if errOlder != nil || errNewer != nil || older == newer {
			continue
		}
		if len(r.Reads(w, false)) > 0 {
			refused++
			continue
		}
		before, after := validatorOf(t, older), validatorOf(t, newer)
		if before == nil || after == nil {
			continue
		}
		compatible++
		for _, document := range documents {
			if after.Validate(document) != nil && before.Validate(document) == nil {
				t.Fatalf("old: %s\nnew: %s\nThe change counts as compatible, but breaks %#v", older, newer, document)
			}
		}
	}
	t.Logf("%d changes are compatible, %d are refused", compatible, refused)
	if min(compatible, refused) < *randomPairs/5 {
		t.Error("too few changes of one kind")
	}
}

// TestRandomDocuments compares the check of documents with that of a library, which also judges the examples.
func TestRandomDocuments(t *testing.T) {
	dice := generator{Rand: rand.New(rand.NewPCG(3, 4))}
	var valid, invalid, examples int
	for seed := range uint64(*randomPairs / 2) {
		text := randomSchema(seed, nil)
		s, err := Parse(schematest.Source(schema.JSON, text))
		other := validatorOf(t, text)
		if err != nil || other == nil {
			continue
		}
		documents := make([]string, 40)
		for i := range documents {
			documents[i] = dice.document(2)
		}
		if example, err := s.Example(""); err == nil {
			documents = append(documents, string(example))
			examples++
		}
		for _, document := range documents {
			_, _, got := s.Encode([]byte(document), schema.EncodeOptions{})
			if errors.As(got, new(schema.SyntaxError)) { // a repeated name
				continue
			}
			want := other.Validate(testkit.Must(oracle.UnmarshalJSON(strings.NewReader(document))))
			switch {
			case (got == nil) != (want == nil):
				t.Fatalf("%s\nwith %s\ngot  %v\nwant %v", text, document, got, want)
			case got == nil:
				valid++
			default:
				invalid++
			}
		}
	}
	if min(valid, invalid) < 2000 || examples < 300 {
		t.Errorf("only %d valid and %d invalid documents, and %d examples", valid, invalid, examples)
	}
}
