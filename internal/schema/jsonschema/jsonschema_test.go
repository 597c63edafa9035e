package jsonschema

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
	"chronik/internal/schema/walk"
	"chronik/test/lib/harness/schematest"
)

var tested = schematest.Parser{Format: schema.JSON, Parse: Parse}

func TestTexts(t *testing.T) {
	s := tested.MustParse(t,
		"\ufeff\r\n"+`{ "type": "object", "title": "caf\u00e9 <b>", "x": [2.50, {"b":1e3, "a":null}] }`)
	if want := `{"type":"object","title":"café <b>","x":[2.50,{"b":1e3,"a":null}]}`; s.Text() != want {
		t.Errorf("text: %s", s.Text())
	}
	if want := `{"title":"café <b>","type":"object","x":[2.50,{"a":null,"b":1e3}]}`; s.Normalized() != want {
		t.Errorf("normalized: %s", s.Normalized())
	}
}

func TestErrors(t *testing.T) {
	for _, text := range []string{
		"// Only Avro has comments.\n{}",
		`"string"`,
		`{"properties":{"a":{"type":"int"}}}`,
		`{"type":[null]}`,
		`{"properties":{"a":"string"}}`,
		`{"properties":[]}`,
		`{"required":true}`,
		`{"oneOf":[]}`,
		`{"anyOf":[{},{"enum":1}]}`,
		`{"pattern":1}`,
		`{"minLength":-1}`,
		`{"maxItems":1.5}`,
		`{"multipleOf":0}`,
		`{"maximum":1e999999999999999999999}`,
		`{"exclusiveMinimum":true}`,
		`{"uniqueItems":1}`,
		`{"$ref":"#/definitions/a"}`,
		`{"$ref":"#a"}`,
		`{"$ref":"#/title","title":"a"}`,
		`{"$ref":"#"}`,
		`{"anyOf":[{"not":{"$ref":"#"}}]}`,
		`{"$ref":"#/$defs/2000","$defs":{"0":{},` + schematest.Joined(2000, `"@":{"$ref":"#/$defs/^"}`) +
			`}}`,
		`{"$schema":"https://json-schema.org/draft/2020-12/schema","items":[{}]}`,
	} {
		_, err := Parse(schematest.Source(schema.JSON, text))
		testkit.GoldenErr(t, fmt.Sprintf("%.80s", text), err)
	}
	_, err := Parse(schematest.Source(schema.JSON, `{}`, "a.json", `{"type":1}`))
	testkit.GoldenErr(t, "in a reference", err)
}

func TestLimits(t *testing.T) {
	long := strings.Repeat("a", 50_000)
	var intoConstant []string
	for i := range 100 {
		intoConstant = append(intoConstant, `{"$ref":"#/x`+strings.Repeat("/const", i)+`"}`)
	}
	constant := strings.Repeat(`{"const":`, 100) + `"` + long + `"` + strings.Repeat("}", 100)
	for name, text := range map[string]string{
		"ids":        `{"$id":"` + long + `/","allOf":[` + schematest.Joined(100, `{"$id":"@"}`) + `]}`,
		"references": `{"$id":"` + long + `/a","items":[` + schematest.Joined(100, `{"$ref":"a"}`) + `]}`,
		"constants":  `{"allOf":[` + strings.Join(intoConstant, ",") + `],"x":` + constant + `}`,
		"subschemas": `{"allOf":[` + strings.Repeat("{},", walk.MaxPairs) + `{}]}`,
	} {
		done := testkit.Bound(t, len(text))
		_, err := Parse(schematest.Source(schema.JSON, text))
		done()
		testkit.GoldenErr(t, name, err)
	}
}

// TestReferences checks that each reference leads to the subschema that allows only strings.
func TestReferences(t *testing.T) {
	const str, modern = `{"type":"string"}`, `"$schema":"https://json-schema.org/draft/2020-12/schema",`
	texts := tested.MustParse(t, str)
	for _, c := range [][]string{
		{`{"$ref":"#/definitions/a~1b~0%20c","definitions":{"a/b~ c":` + str +
			`,"unused":{"$ref":"nowhere"},"note":""}}`},
		{`{"$ref":"#/components/list/1","components":{"list":[1,` + str + `]}}`},
		{`{"$ref":"#a","definitions":{"a":{"$id":"#a","type":"string"}}}`},
		{`{"$schema":"http://json-schema.org/draft-04/schema#","$ref":"#a","definitions":{"a":{"id":"#a","type":"string"}}}`},
		{`{` + modern + `"$ref":"#a","$defs":{"a":{"$anchor":"a","type":"string"}}}`},
		{`{` + modern + `"$dynamicRef":"#a","$defs":{"a":{"$dynamicAnchor":"a","type":"string"}}}`},
		{`{"$id":"urn:a:b","$ref":"urn:a:b#/definitions/a","definitions":{"a":` + str + `}}`},
		{`{"$ref":"in","$defs":{"s":false,"a":{"$id":"in","allOf":[{"$ref":"#/$defs/s"}],"$defs":{"s":` + str + `}}}}`},
		{`{"$ref":"a.json"}`, "b.json", `false`, "a.json", str},
		{`{"$ref":"./a b.json#/$defs/s"}`, "a b.json", `{"$defs":{"s":{"$ref":"#/$defs/t"},"t":` + str + `}}`},
		{`{"$id":"https://example.com/x/order.json","$ref":"../a.json"}`, "../a.json", str},
		{`{"$id":"https://example.com/x/order.json","$ref":"a.json"}`, "https://example.com/x/a.json", str},
		{`{"$id":"https://example.com/x/order.json","$ref":"https://example.com/x/a.json"}`, "a.json", str},
		{`{"$ref":"https://example.com/a"}`, "a.json", `{"$id":"https://example.com/a","type":"string"}`},
		{`{"$ref":"x/a.json"}`, "x/a.json", `{"$ref":"b.json"}`, "x/b.json", str},
	} {
		s := tested.MustParse(t, c[0], c[1:]...)
		if reasons := append(s.Reads(texts, false), texts.Reads(s, false)...); reasons != nil {
			t.Errorf("%s: %q", c[0], reasons)
		}
	}
}

// TestLoadsNothing checks rule G13.
func TestLoadsNothing(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.json")
	if err := os.WriteFile(file, []byte(`{}`), 0o600); err != nil {
		t.Fatal(err)
	}
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, `{}`)
	}))
	defer server.Close()
	for _, address := range []string{file, "file://" + file, server.URL} {
		_, err := Parse(schematest.Source(schema.JSON, fmt.Sprintf(`{"$ref":%q}`, address)))
		testkit.GoldenErr(t, "error", err, testkit.MaskPattern(`".*?"`, "<address>"))
		tested.MustParse(t, fmt.Sprintf(`{"$schema":%q,"$id":%[1]q}`, address))
	}
	if n := requests.Load(); n != 0 {
		t.Errorf("the server got %d requests", n)
	}
}

func TestChanges(t *testing.T) { tested.CheckChanges(t, "changes.txt") }

func TestValues(t *testing.T) {
	s := tested.MustParse(t, `{"type":"string"}`)
	out, err := s.Decode([]byte("{ \"b\": 12345678901234567890.10,\r\n \"a\": [\"x y\xff\"] }\n"))
	if string(out) != "{\"b\":12345678901234567890.10,\"a\":[\"x y\ufffd\"]}" {
		t.Errorf("%s, %v", out, err)
	}
	for _, payload := range []string{"", `{"a":`, `{} x`, strings.Repeat("[", 1e5)} {
		_, err := s.Decode([]byte(payload))
		testkit.GoldenErr(t, fmt.Sprintf("%#.20q", payload), err)
	}
}

func FuzzJSONSchema(f *testing.F) {
	testkit.AddCorpus(f)
	schematest.EachCase(f, "changes.txt", func(c map[string]string) { f.Add(c["new"], c["old"]) })
	f.Add(`{"$id":"a/b","items":{"$ref":"other.json#/$defs/a"}}`, `{"$defs":{"a":{"$id":"#a","not":{"$ref":"#"}}}}`)
	f.Fuzz(func(t *testing.T, text, other string) { tested.CheckFuzzedTexts(t, text, other) })
}

func FuzzJSONValue(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte("{ \"a\": [1,\n\"b\"] }"))
	s := tested.MustParse(f, `{}`)
	f.Fuzz(func(t *testing.T, payload []byte) { schematest.CheckFuzzedValue(t, s.Decode, payload) })
}
