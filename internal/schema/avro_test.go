package schema

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestAvroTexts(t *testing.T) {
	eachCase(t, "avro_texts.txt", func(c map[string]string) {
		var imports []string
		for text := range strings.SplitSeq(c["import"], " | ") {
			if text != "" {
				imports = append(imports, "other", text)
			}
		}
		if c["error"] != "" {
			wantRefusal(t, sourceOf(Avro, c["schema"], imports...), c["error"])
			return
		}
		s := parsedOf(t, Avro, c["schema"], imports...)
		for key, got := range map[string]string{
			"text": s.Text(), "normalized": s.Normalized(), "expanded": s.(Expander).Expanded(),
		} {
			if (key == "text" || c[key] != "") && got != c[key] {
				t.Errorf("schema: %s\n%s: %s\nwant: %s", c["schema"], key, got, c[key])
			}
		}
	})
}

func TestAvroFileOfAnEditor(t *testing.T) {
	if got := parsedOf(t, Avro, "\ufeff// A comment\r\n{\"type\":\r\n\t\"int\"} // last").Text(); got != `"int"` {
		t.Error(got)
	}
}

func TestAvroLimits(t *testing.T) {
	long := strings.Repeat("n", 2*maxAvroName+1)
	for _, names := range []string{`"name":"@"`, `"name":"@.F"`, `"name":"F","aliases":["@"]`} {
		wantRefusal(t, sourceOf(Avro, `{"type":"fixed","size":1,`+strings.ReplaceAll(names, "@", long)+`}`),
			"000 bytes")
	}
	// Each repeated definition is compared with the first one, which has many aliases.
	done := testkit.Bound(t, testkit.MaxInput)
	parsedOf(t, Avro, `{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"fixed","name":"F","size":1,`+
		`"aliases":[`+joined(5000, `"F@"`)+`]}},`+
		joined(2000, `{"name":"a@","type":{"type":"fixed","name":"F","size":1}}`)+`]}`)
	done()
	// The import is flat, but each of its types contains the one before.
	chain := `[{"type":"fixed","name":"T0","size":1},` +
		joined(400, `{"type":"record","name":"T@","fields":[{"name":"a","type":"T^"}]}`) + `]`
	checkFuzzedTexts(t, Avro, parsedOf(t, Avro, `"T333"`, "chain", chain).Text(), chain)
	wantRefusal(t, sourceOf(Avro, `"T334"`, "chain", chain),
		"with its references, the schema has more than 1000 levels")
}

func TestAvroChanges(t *testing.T) { checkChanges(t, Avro, "avro_changes.txt") }

func TestAvroPromotions(t *testing.T) {
	allowed := "int>long int>float int>double long>float long>double float>double string>bytes bytes>string"
	for writer := range avroPrimitives {
		for reader := range avroPrimitives {
			want := writer == reader || strings.Contains(allowed, writer+">"+reader)
			for _, form := range []string{`"%s"`, `["%s"]`} {
				r, w := parsedOf(t, Avro, fmt.Sprintf(form, reader)), parsedOf(t, Avro, `"`+writer+`"`)
				if reasons := r.Reads(w, false); want != (len(reasons) == 0) {
					t.Errorf("%s reads %s: %q", r.Text(), writer, reasons)
				}
			}
		}
	}
}

func avroPayload(t testing.TB, c map[string]string) []byte {
	payload, err := hex.DecodeString(strings.ReplaceAll(c["bytes"], " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

// checkSkipped checks that skip takes the same bytes for a value as Decode does.
func checkSkipped(t *testing.T, s Schema, payload []byte) {
	root := s.(*avroSchema).root
	d := newAvroDecoder(nil, payload)
	skipped := d.skip(root, 0) == nil && len(d.in) == 0
	_, err := s.Decode(payload)
	tooLarge := err != nil && strings.Contains(err.Error(), "bytes as JSON")
	if skipped != (err == nil) && !tooLarge && root.kind != avroBytes {
		t.Errorf("%.100s: %.100x is skipped: %v, and Decode says %v", s.Text(), payload, skipped, err)
	}
}

func TestAvroValues(t *testing.T) {
	eachCase(t, "avro_values.txt", func(c map[string]string) {
		s, payload := parsedOf(t, Avro, c["schema"]), avroPayload(t, c)
		out, err := s.Decode(payload)
		if string(out) != c["json"] || err != nil && err.Error() != c["error"] {
			t.Errorf("schema: %s\njson: %s\nerror: %v\nwant: %s%s", c["schema"], out, err, c["json"], c["error"])
		}
		checkSkipped(t, s, payload)
		if err != nil || strings.HasPrefix(s.Text(), `"bytes"`) {
			return
		}
		for n := range len(payload) {
			if out, err := s.Decode(payload[:n]); err == nil {
				t.Errorf("%s: %d of %d bytes give %s", c["schema"], n, len(payload), out)
			}
		}
	})
}

func TestAvroValuesThatClaimTooMuch(t *testing.T) {
	most := binary.AppendVarint(nil, math.MaxInt64)
	doubling := `[{"type":"record","name":"T0","fields":[]},` +
		joined(60, `{"type":"record","name":"T@","fields":[{"name":"a","type":"T^"},{"name":"b","type":"T^"}]}`) + `]`
	for _, c := range []struct {
		schema  string
		payload []byte
		want    string
	}{
		{`{"type":"array","items":"long"}`, most, "ends too early"},
		{`{"type":"map","values":"null"}`, most, "ends too early"},
		{`"string"`, most, "ends too early"},
		{`{"type":"fixed","name":"F","size":2147483647}`, most, "ends too early"},
		{`{"type":"array","items":"null"}`, most, "needs more than 1051136 bytes"},
		{`{"type":"array","items":"null"}`, append(binary.AppendVarint(nil, math.MinInt64), 0), "needs more than"},
		{`{"type":"array","items":{"type":"fixed","name":"F","size":0}}`, most, "needs more than"},
		{doubling, []byte{120}, "needs more than"},
		{`{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`, nil, "more than 1000 levels"},
		{
			`{"type":"record","name":"R","fields":[{"name":"r","type":["R"]}]}`, make([]byte, 1e6),
			"more than 1000 levels",
		},
	} {
		done := testkit.Bound(t, len(c.payload))
		_, err := parsedOf(t, Avro, c.schema).Decode(c.payload)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.100s: got %v, want %s", c.schema, err, c.want)
		}
		done()
		checkSkipped(t, parsedOf(t, Avro, c.schema), c.payload)
	}
}

func TestAvroLargeValues(t *testing.T) {
	// Each byte becomes a symbol of 1,000 letters.
	symbols := `{"type":"array","items":{"type":"enum","name":"E","symbols":["` + strings.Repeat("A", 1000) + `"]}}`
	payload := append(binary.AppendVarint(nil, 300_000), make([]byte, 300_001)...)
	if _, err := parsedOf(t, Avro, symbols).Decode(payload); err == nil || !strings.Contains(err.Error(), "67108864") {
		t.Errorf("300 MB of JSON: %v", err)
	}
	decimal := parsedOf(t, Avro, `{"type":"bytes","logicalType":"decimal","precision":2000000000,"scale":2000000000}`)
	if out, err := decimal.Decode([]byte{1}); string(out) != `"AQ=="` {
		t.Errorf("a huge scale: %.20s, %v", out, err)
	}
	decimal = parsedOf(t, Avro, `{"type":"bytes","logicalType":"decimal","precision":9}`)
	if out, err := decimal.Decode(bytes.Repeat([]byte{1}, 1e5)); !bytes.HasPrefix(out, []byte(`"AQEB`)) {
		t.Errorf("a huge decimal: %.20s, %v", out, err)
	}
}

func FuzzAvroSchema(f *testing.F) {
	testkit.AddCorpus(f)
	eachCase(f, "avro_texts.txt", func(c map[string]string) { f.Add(c["schema"], c["import"]) })
	eachCase(f, "avro_changes.txt", func(c map[string]string) { f.Add(c["new"], c["old"]) })
	f.Fuzz(func(t *testing.T, text, other string) { checkFuzzedTexts(t, Avro, text, other) })
}

func FuzzAvroValue(f *testing.F) {
	testkit.AddCorpus(f)
	eachCase(f, "avro_values.txt", func(c map[string]string) { f.Add(c["schema"], avroPayload(f, c)) })
	f.Fuzz(func(t *testing.T, text string, payload []byte) {
		if s, err := Parse(sourceOf(Avro, text)); err == nil {
			checkFuzzedValue(t, s, payload)
			checkSkipped(t, s, payload)
			var fields Fields
			fields.Add("a.b")
			if out, err := s.(*avroSchema).DecodeFields(nil, payload, &fields); err == nil && !json.Valid(out) {
				t.Errorf("the field a.b of %x: %s", payload, out)
			}
		}
	})
}
