package formats

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
	"chronik/internal/schema/walk"
	"chronik/test/lib/harness/schematest"
)

func parserOf(format schema.Format) schematest.Parser {
	return schematest.Parser{Format: format, Parse: Parse}
}

func mustParse(t testing.TB, format schema.Format, text string, imports ...string) schema.Schema {
	t.Helper()
	return parserOf(format).MustParse(t, text, imports...)
}

// TestImportsAreParsedOnce checks rule G14 with 30 schemas that each import the one before twice.
func TestImportsAreParsedOnce(t *testing.T) {
	for format, texts := range map[schema.Format][2]string{
		schema.Avro: {
			`{"type":"fixed","name":"T0","size":1}`,
			`{"type":"record","name":"T@","fields":[{"name":"a","type":"T^"},{"name":"b","type":"T^"}]}`,
		},
		schema.JSON: {`{"type":"string"}`, `{"allOf":[{"$ref":"a"},{"$ref":"b"}],"properties":{"a":{"$ref":"a"}}}`},
	} {
		chain := func(first string) *schema.Source {
			src := schematest.Source(format, first)
			for i := range 30 {
				text := strings.NewReplacer("@", fmt.Sprint(i+1), "^", fmt.Sprint(i)).Replace(texts[1])
				imports := []schema.Import{{Name: "a", Source: src}, {Name: "b", Source: src}}
				src = &schema.Source{Format: format, Text: text, Imports: imports}
			}
			return src
		}
		visits := 0
		err := walk.EachSource(chain(texts[0]), func(string, *schema.Source) error {
			visits++
			if visits > 31 {
				return os.ErrExist
			}
			return nil
		})
		if err != nil {
			t.Fatalf("%s: more than 31 texts are parsed", format)
		}
		older, err := Parse(chain(texts[0]))
		if err != nil {
			t.Fatal(err)
		}
		newer, err := Parse(chain(strings.NewReplacer("1", "2", "string", "null").Replace(texts[0])))
		if err != nil {
			t.Fatal(err)
		}
		if reasons := newer.Reads(older, false); len(reasons) == 0 || !strings.Contains(reasons[0], "writer's") {
			t.Errorf("%s: a change of the first schema gives %q", format, reasons)
		}
	}
}

func TestImportsHaveTheFormatOfTheirSchema(t *testing.T) {
	imports := []schema.Import{{Name: "a", Source: schematest.Source(schema.JSON, `{}`)}}
	src := &schema.Source{Format: schema.Avro, Text: `"int"`, Imports: imports}
	parserOf(schema.Avro).WantRefusal(t, src, `the reference "a" has the type JSON, not AVRO`)
	first, other := mustParse(t, schema.Avro, `"int"`), mustParse(t, schema.JSON, `{}`)
	if len(first.Reads(other, false)) != 1 || len(other.Reads(first, false)) != 1 {
		t.Error("a schema reads one of another format")
	}
}

// TestComparisonsEnd checks rule G14. Rings of 400 and 401 types are compatible, but form 160,400 pairs.
func TestComparisonsEnd(t *testing.T) {
	avroRing := func(n int) string { // The ring closes inside the first type, because it needs no later definition.
		link := `{"type":"record","name":"n@.T","fields":[{"name":"next","type":["null","n^.T"]}]}`
		return `{"type":"record","name":"n0.T","fields":[{"name":"types` + fmt.Sprint(n) + `","default":[],"type":` +
			`{"type":"array","items":[` + schematest.Joined(n-1, link) + `]}},` +
			fmt.Sprintf(`{"name":"next","type":["null","n%d.T"]}]}`, n-1)
	}
	jsonRing := func(n int) string {
		link := fmt.Sprintf(`"@":{"maxItems":%d,"items":{"$ref":"#/$defs/^"}}`, n)
		return fmt.Sprintf(`{"$ref":"#/$defs/0","$defs":{"0":{"$ref":"#/$defs/%d"},%s}}`, n, schematest.Joined(n, link))
	}
	for format, ring := range map[schema.Format]func(int) string{schema.Avro: avroRing, schema.JSON: jsonRing} {
		if reasons := mustParse(t, format, ring(41)).Reads(mustParse(t, format, ring(40)), false); reasons != nil {
			t.Errorf("%s: small rings: %q", format, reasons)
		}
		reasons := mustParse(t, format, ring(401)).Reads(mustParse(t, format, ring(400)), false)
		testkit.Golden(t, fmt.Sprint(format), strings.Join(reasons, "\n"))
	}
}

// largeSchema returns a schema with n optional fields of a type.
func largeSchema(format schema.Format, n int, typ string) string {
	if format == schema.Avro {
		field := `{"name":"field@","type":["null","` + typ + `"],"doc":"A field.","default":null}`
		return `{"type":"record","name":"Order","namespace":"com.example","fields":[` +
			schematest.Joined(n, field) + `]}`
	}
	property := `"field@":{"type":["null","` + typ + `"],"description":"A field.","default":null}`
	return `{"type":"object","additionalProperties":false,"properties":{` + schematest.Joined(n, property) + `}}`
}

func TestSchemasOfOneMegabyte(t *testing.T) {
	for format, types := range map[schema.Format][2]string{
		schema.Avro: {"int", "long"}, schema.JSON: {"integer", "number"},
	} {
		text := largeSchema(format, 13_200, types[1])
		done := testkit.Bound(t, testkit.MaxInput)
		older, newer := mustParse(t, format, largeSchema(format, 13_200, types[0])), mustParse(t, format, text)
		if reasons := newer.Reads(older, false); reasons != nil || newer.Text() != text || len(text) < 1e6 {
			t.Errorf("%s of %d bytes: %q", format, len(text), reasons)
		}
		done()
	}
}

// BenchmarkVersion measures the work of a registration for each earlier version, with schemas of 30 fields.
func BenchmarkVersion(b *testing.B) {
	for _, format := range []schema.Format{schema.Avro, schema.JSON} {
		text := largeSchema(format, 30, "string")
		older, newer := mustParse(b, format, text), mustParse(b, format, largeSchema(format, 31, "string"))
		for _, step := range []struct {
			name string
			run  func()
		}{
			{"Parse", func() { mustParse(b, format, text) }},
			{"Text", func() { older.Text() }},
			{"Reads", func() { newer.Reads(older, false) }},
		} {
			b.Run(string(format)+"/"+step.name, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					step.run()
				}
			})
		}
	}
}

func TestDeepestSchemas(t *testing.T) {
	for format, parts := range map[schema.Format][2]string{
		schema.Avro: {`{"type":"array","items":`, `"int"`}, schema.JSON: {`{"items":`, "true"},
	} {
		nested := func(n int) string { return strings.Repeat(parts[0], n) + parts[1] + strings.Repeat("}", n) }
		deepest := mustParse(t, format, nested(schema.MaxDepth)).Text()
		parserOf(format).CheckFuzzedTexts(t, deepest, nested(schema.MaxDepth-1))
		parserOf(format).WantRefusal(t, schematest.Source(format, nested(schema.MaxDepth+1)), "more than 1000 levels")
	}
}
