package schema

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// sourceOf returns a source. imports has a name and a text for each import.
func sourceOf(format Format, text string, imports ...string) *Source {
	src := &Source{Format: format, Text: text}
	for i := 0; i < len(imports); i += 2 {
		src.Imports = append(src.Imports, Import{imports[i], sourceOf(format, imports[i+1])})
	}
	return src
}

func parsedOf(t testing.TB, format Format, text string, imports ...string) Schema {
	t.Helper()
	s, err := Parse(sourceOf(format, text, imports...))
	if err != nil {
		t.Fatalf("%.300s: %v", text, err)
	}
	return s
}

func wantRefusal(t *testing.T, src *Source, want string) {
	t.Helper()
	if _, err := Parse(src); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%.300s:\ngot  %v\nwant %s", src.Text, err, want)
	}
}

// joined returns n texts with commas between them. In the pattern, @ stands for the number of a text and ^ for the
// number before it.
func joined(n int, pattern string) string {
	texts := make([]string, n)
	for i := range texts {
		texts[i] = strings.ReplaceAll(strings.ReplaceAll(pattern, "@", fmt.Sprint(i+1)), "^", fmt.Sprint(i))
	}
	return strings.Join(texts, ",")
}

// eachCase calls check for each paragraph of a file in testdata. The lines of a paragraph have the form "key: value",
// and the values of equal keys are joined by " | ".
func eachCase(t testing.TB, file string, check func(c map[string]string)) {
	t.Helper()
	data, err := os.ReadFile("testdata/" + file)
	if err != nil || len(data) == 0 {
		t.Fatalf("%s has no cases: %v", file, err)
	}
	for paragraph := range strings.SplitSeq(string(data), "\n\n") {
		c := map[string]string{}
		for line := range strings.Lines(paragraph) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			if c[key] != "" {
				value = c[key] + " | " + value
			}
			if !strings.HasPrefix(key, "#") {
				c[key] = value
			}
		}
		if len(c) > 0 {
			check(c)
		}
	}
}

// checkChanges compares the schemas "old" and "new" of each case. A direction that the case does not name has to be
// compatible.
func checkChanges(t *testing.T, format Format, file string) {
	eachCase(t, file, func(c map[string]string) {
		older, newer := parsedOf(t, format, c["old"]), parsedOf(t, format, c["new"])
		lenient := c["policy"] == "lenient"
		for direction, reasons := range map[string][]string{
			"backward": newer.Reads(older, lenient), "forward": older.Reads(newer, lenient),
		} {
			if got := strings.Join(reasons, " | "); got != c[direction] {
				t.Errorf("old: %s\nnew: %s\n%s: %s\nwant: %s", c["old"], c["new"], direction, got, c[direction])
			}
		}
	})
}

// checkFuzzedTexts checks the properties of any two texts that parse.
func checkFuzzedTexts(t *testing.T, format Format, text, other string) {
	defer testkit.Bound(t, len(text)+len(other))()
	if s, err := Parse(sourceOf(format, text, "other.json", other)); err == nil {
		if again := parsedOf(t, format, s.Text(), "other.json", other); again.Text() != s.Text() {
			t.Fatalf("with an import, the text %s becomes %s", s.Text(), again.Text())
		}
		if e, ok := s.(Expander); ok && parsedOf(t, format, e.Expanded()).Text() != e.Expanded() {
			t.Fatalf("the expanded text %s is not canonical", e.Expanded())
		}
	}
	s, err := Parse(sourceOf(format, text))
	if err != nil {
		return
	}
	again, normal := parsedOf(t, format, s.Text()), parsedOf(t, format, s.Normalized())
	if !json.Valid([]byte(s.Text())) || again.Text() != s.Text() || normal.Normalized() != s.Normalized() {
		t.Fatalf("%s becomes %s, and %s becomes %s", s.Text(), again.Text(), s.Normalized(), normal.Normalized())
	}
	for _, reason := range s.Reads(again, false) {
		if !strings.Contains(reason, "both belong to this field") { // An alias is the name of another field.
			t.Fatalf("%s does not read itself: %s", text, reason)
		}
	}
	if w, err := Parse(sourceOf(format, other)); err == nil {
		s.Reads(w, false)
		s.Reads(w, true)
	}
}

func checkFuzzedValue(t *testing.T, s Schema, payload []byte) {
	defer testkit.Bound(t, avroOutputPerByte*len(payload))()
	out, err := s.Decode(payload)
	if err == nil && (!json.Valid(out) || strings.ContainsAny(string(out), "\r\n")) {
		t.Fatalf("%q is not one line of JSON", out)
	}
}

// TestImportsAreParsedOnce checks rule G14 with 30 schemas that each import the one before twice.
func TestImportsAreParsedOnce(t *testing.T) {
	for format, texts := range map[Format][2]string{
		Avro: {
			`{"type":"fixed","name":"T0","size":1}`,
			`{"type":"record","name":"T@","fields":[{"name":"a","type":"T^"},{"name":"b","type":"T^"}]}`,
		},
		JSON: {`{"type":"string"}`, `{"allOf":[{"$ref":"a"},{"$ref":"b"}],"properties":{"a":{"$ref":"a"}}}`},
	} {
		chain := func(first string) *Source {
			src := sourceOf(format, first)
			for i := range 30 {
				text := strings.NewReplacer("@", fmt.Sprint(i+1), "^", fmt.Sprint(i)).Replace(texts[1])
				src = &Source{Format: format, Text: text, Imports: []Import{{"a", src}, {"b", src}}}
			}
			return src
		}
		visits := 0
		err := eachSource(chain(texts[0]), func(string, *Source) error {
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
	src := &Source{Format: Avro, Text: `"int"`, Imports: []Import{{"a", sourceOf(JSON, `{}`)}}}
	wantRefusal(t, src, `the reference "a" has the type JSON, not AVRO`)
	avro, other := parsedOf(t, Avro, `"int"`), parsedOf(t, JSON, `{}`)
	if len(avro.Reads(other, false)) != 1 || len(other.Reads(avro, false)) != 1 {
		t.Error("a schema reads one of another format")
	}
}

// TestComparisonsEnd checks rule G14. Rings of 400 and 401 types are compatible, but form 160,400 pairs.
func TestComparisonsEnd(t *testing.T) {
	avroRing := func(n int) string { // The ring closes inside the first type, because it needs no later definition.
		link := `{"type":"record","name":"n@.T","fields":[{"name":"next","type":["null","n^.T"]}]}`
		return `{"type":"record","name":"n0.T","fields":[{"name":"types` + fmt.Sprint(n) + `","default":[],"type":` +
			`{"type":"array","items":[` + joined(n-1, link) + `]}},` +
			fmt.Sprintf(`{"name":"next","type":["null","n%d.T"]}]}`, n-1)
	}
	jsonRing := func(n int) string {
		link := fmt.Sprintf(`"@":{"maxItems":%d,"items":{"$ref":"#/$defs/^"}}`, n)
		return fmt.Sprintf(`{"$ref":"#/$defs/0","$defs":{"0":{"$ref":"#/$defs/%d"},%s}}`, n, joined(n, link))
	}
	for format, ring := range map[Format]func(int) string{Avro: avroRing, JSON: jsonRing} {
		if reasons := parsedOf(t, format, ring(41)).Reads(parsedOf(t, format, ring(40)), false); reasons != nil {
			t.Errorf("%s: small rings: %q", format, reasons)
		}
		reasons := parsedOf(t, format, ring(401)).Reads(parsedOf(t, format, ring(400)), false)
		if len(reasons) != 1 || !strings.Contains(reasons[0], "the limit is 100000 pairs") {
			t.Errorf("%s: large rings: %q", format, reasons)
		}
	}
}

func TestReasonsStayShort(t *testing.T) {
	fields := func(typ string) Schema {
		list := joined(200, `{"name":"n@`+strings.Repeat("n", 900)+`","type":"`+typ+`"}`)
		return parsedOf(t, Avro, strings.Repeat(`{"type":"array","items":`, 900)+
			`{"type":"record","name":"R","fields":[`+list+`]}`+strings.Repeat("}", 900))
	}
	reasons := fields("int").Reads(fields("long"), false)
	if len(reasons) != maxPairReasons || len(reasons[0]) > 300 {
		t.Errorf("%d reasons: %.400q", len(reasons), reasons[:1])
	}
}

// largeSchema returns a schema with n optional fields of a type.
func largeSchema(format Format, n int, typ string) string {
	if format == Avro {
		field := `{"name":"field@","type":["null","` + typ + `"],"doc":"A field.","default":null}`
		return `{"type":"record","name":"Order","namespace":"com.example","fields":[` + joined(n, field) + `]}`
	}
	property := `"field@":{"type":["null","` + typ + `"],"description":"A field.","default":null}`
	return `{"type":"object","additionalProperties":false,"properties":{` + joined(n, property) + `}}`
}

func TestSchemasOfOneMegabyte(t *testing.T) {
	for format, types := range map[Format][2]string{Avro: {"int", "long"}, JSON: {"integer", "number"}} {
		text := largeSchema(format, 13_200, types[1])
		done := testkit.Bound(t, testkit.MaxInput)
		older, newer := parsedOf(t, format, largeSchema(format, 13_200, types[0])), parsedOf(t, format, text)
		if reasons := newer.Reads(older, false); reasons != nil || newer.Text() != text || len(text) < 1e6 {
			t.Errorf("%s of %d bytes: %q", format, len(text), reasons)
		}
		done()
	}
}

// BenchmarkVersion measures the work of a registration for each earlier version, with schemas of 30 fields.
func BenchmarkVersion(b *testing.B) {
	for _, format := range []Format{Avro, JSON} {
		text := largeSchema(format, 30, "string")
		older, newer := parsedOf(b, format, text), parsedOf(b, format, largeSchema(format, 31, "string"))
		for _, step := range []struct {
			name string
			run  func()
		}{
			{"Parse", func() { parsedOf(b, format, text) }},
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
