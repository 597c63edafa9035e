package jsonschema

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	oracle "github.com/santhosh-tekuri/jsonschema/v6"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
)

// TestMetaSchemas compares the meta-schemas with the published ones, which the library has.
func TestMetaSchemas(t *testing.T) {
	names := strings.Fields(`type id $id title description default examples $comment readOnly writeOnly deprecated
		contentEncoding contentMediaType contentSchema $anchor $dynamicAnchor $recursiveAnchor unknown`)
	names = slices.AppendSeq(names, maps.Keys(keywords))
	values := strings.Fields(`null true -1 0 2 0.5 "a" "string" [] ["a"] ["null"] ["null","null"] [{}] [{"type":1}]
		{} {"type":1} {"a":{}} {"a":true} {"a":[]} {"a":["b"]} {"a":{"type":1}}`)
	for address, draft := range drafts {
		text := `{"$ref":"https://` + address + `#"}`
		s, other := tested.MustParse(t, text), validatorOf(t, text)
		if _, err := s.Example(""); err != nil {
			t.Errorf("draft %d: %v", draft, err)
		}
		for _, name := range names {
			if name == "enum" && (draft == 6 || draft == 7) {
				continue // The library refuses an empty list and repeated values, which later drafts allow.
			}
			for _, value := range values {
				document := fmt.Sprintf(`{%q:%s}`, name, value)
				_, _, got := s.Encode([]byte(document), schema.EncodeOptions{})
				want := other.Validate(testkit.Must(oracle.UnmarshalJSON(strings.NewReader(document))))
				if (got == nil) != (want == nil) {
					t.Errorf("draft %d, %s:\ngot  %v\nwant %v", draft, document, got, want)
				}
			}
		}
	}
}

func TestReferencesToDraftsThatAreNotChecked(t *testing.T) {
	const draft = "https://json-schema.org/draft/2020-12/schema"
	for _, text := range []string{
		`{"$ref":"` + draft + `#/properties/definitions"}`,
		`{"$schema":"` + draft + `","$dynamicAnchor":"meta","$ref":"` + draft + `"}`,
	} {
		_, warnings, err := tested.MustParse(t, text).Encode([]byte(`{"title":{}}`), schema.EncodeOptions{})
		if err != nil || len(warnings) != 1 {
			t.Errorf("%s: %v, %q", text, err, warnings)
		}
	}
}

func TestVocabularies(t *testing.T) {
	for _, c := range []struct {
		release, vocabulary, rules string
		valid                      bool
	}{
		{"2020-12", "applicator", `"type":"string","maxItems":0`, true},
		{"2020-12", "applicator", `"prefixItems":[false]`, false},
		{"2020-12", "applicator", `"items":{"$id":"inner","maximum":0}`, true},
		{"2020-12", "applicator", `"unevaluatedItems":false`, true},
		{"2019-09", "applicator", `"unevaluatedItems":false`, false},
		{"2020-12", "validation", `"items":false`, true},
		{"2020-12", "validation", `"maxItems":0`, false},
		{"2020-12", "applicator", `"items":[false]`, false}, // Only draft 7 can read this.
	} {
		// The schema has no $ref to the meta-schema, so the unknown $ref in the meta-schema is no error.
		meta := fmt.Sprintf(`{"$schema":"%s/schema","$vocabulary":{"%[1]s/vocab/core":true,"%[1]s/vocab/%s":true},`+
			`"$dynamicAnchor":"meta","$ref":"unknown"}`, "https://json-schema.org/draft/"+c.release, c.vocabulary)
		s := tested.MustParse(t, `{"$schema":"urn:meta",`+c.rules+`}`, "urn:meta", meta)
		_, warnings, err := s.Encode([]byte(`[7]`), schema.EncodeOptions{})
		if (err == nil) != c.valid || warnings != nil {
			t.Errorf("%+v: %v, %q", c, err, warnings)
		}
		plain := tested.MustParse(t, `{`+c.rules+`}`)
		if reasons := append(s.Reads(plain, false), plain.Reads(s, false)...); reasons != nil {
			t.Errorf("%+v is not compared as draft 7: %q", c, reasons)
		}
	}
}
