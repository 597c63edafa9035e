package avro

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
	"chronik/internal/schema"
	"chronik/internal/schema/walk"
	"chronik/test/lib/harness/schematest"
)

var tested = schematest.Parser{Format: schema.Avro, Parse: Parse}

func TestTexts(t *testing.T) {
	schematest.EachCase(t, "texts.txt", func(c map[string]string) {
		var imports []string
		for text := range strings.SplitSeq(c["import"], " | ") {
			if text != "" {
				imports = append(imports, "other", text)
			}
		}
		if c["error"] != "" {
			tested.WantRefusal(t, schematest.Source(schema.Avro, c["schema"], imports...), c["error"])
			return
		}
		s := tested.MustParse(t, c["schema"], imports...)
		for key, got := range map[string]string{
			"text": s.Text(), "normalized": s.Normalized(), "expanded": s.(schema.Expander).Expanded(),
		} {
			if (key == "text" || c[key] != "") && got != c[key] {
				t.Errorf("schema: %s\n%s: %s\nwant: %s", c["schema"], key, got, c[key])
			}
		}
	})
}

func TestFileOfAnEditor(t *testing.T) {
	if got := tested.MustParse(t, "\ufeff// A comment\r\n{\"type\":\r\n\t\"int\"} // last").Text(); got != `"int"` {
		t.Error(got)
	}
}

func TestLimits(t *testing.T) {
	long := strings.Repeat("n", 2*maxName+1)
	for _, names := range []string{`"name":"@"`, `"name":"@.F"`, `"name":"F","aliases":["@"]`} {
		text := `{"type":"fixed","size":1,` + strings.ReplaceAll(names, "@", long) + `}`
		tested.WantRefusal(t, schematest.Source(schema.Avro, text), "000 bytes")
	}
	// Each repeated definition is compared with the first one, which has many aliases.
	done := testkit.Bound(t, testkit.MaxInput)
	tested.MustParse(t, `{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"fixed","name":"F","size":1,`+
		`"aliases":[`+schematest.Joined(5000, `"F@"`)+`]}},`+
		schematest.Joined(2000, `{"name":"a@","type":{"type":"fixed","name":"F","size":1}}`)+`]}`)
	done()
	// The import is flat, but each of its types contains the one before.
	chain := `[{"type":"fixed","name":"T0","size":1},` +
		schematest.Joined(400, `{"type":"record","name":"T@","fields":[{"name":"a","type":"T^"}]}`) + `]`
	tested.CheckFuzzedTexts(t, tested.MustParse(t, `"T333"`, "chain", chain).Text(), chain)
	_, err := Parse(schematest.Source(schema.Avro, `"T334"`, "chain", chain))
	testkit.GoldenErr(t, "deep references", err)
}

func TestChanges(t *testing.T) { tested.CheckChanges(t, "changes.txt") }

func TestPromotions(t *testing.T) {
	allowed := "int>long int>float int>double long>float long>double float>double string>bytes bytes>string"
	for writer := range primitives {
		for reader := range primitives {
			want := writer == reader || strings.Contains(allowed, writer+">"+reader)
			for _, form := range []string{`"%s"`, `["%s"]`} {
				r, w := tested.MustParse(t, fmt.Sprintf(form, reader)), tested.MustParse(t, `"`+writer+`"`)
				if reasons := r.Reads(w, false); want != (len(reasons) == 0) {
					t.Errorf("%s reads %s: %q", r.Text(), writer, reasons)
				}
			}
		}
	}
}

func payloadOf(t testing.TB, c map[string]string) []byte {
	payload, err := hex.DecodeString(strings.ReplaceAll(c["bytes"], " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

// checkSkipped checks that skip takes the same bytes for a value as Decode does.
func checkSkipped(t *testing.T, s schema.Schema, payload []byte) {
	root := s.(*parsedSchema).root
	d := newDecoder(nil, payload)
	skipped := d.skip(root, 0) == nil && len(d.in) == 0
	_, err := s.Decode(payload)
	tooLarge := err != nil && strings.Contains(err.Error(), "bytes as JSON")
	if skipped != (err == nil) && !tooLarge && root.kind != kindBytes {
		t.Errorf("%.100s: %.100x is skipped: %v, and Decode says %v", s.Text(), payload, skipped, err)
	}
}

func TestValues(t *testing.T) {
	schematest.EachCase(t, "values.txt", func(c map[string]string) {
		s, payload := tested.MustParse(t, c["schema"]), payloadOf(t, c)
		out, err := s.Decode(payload)
		if string(out) != c["json"] || (err != nil && err.Error() != c["error"]) {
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

func TestValuesThatClaimTooMuch(t *testing.T) {
	most := binary.AppendVarint(nil, math.MaxInt64)
	doubling := `[{"type":"record","name":"T0","fields":[]},` +
		schematest.Joined(60,
			`{"type":"record","name":"T@","fields":[{"name":"a","type":"T^"},{"name":"b","type":"T^"}]}`) + `]`
	for _, c := range []struct {
		schema  string
		payload []byte
	}{
		{`{"type":"array","items":"long"}`, most},
		{`{"type":"map","values":"null"}`, most},
		{`"string"`, most},
		{`{"type":"fixed","name":"F","size":2147483647}`, most},
		{`{"type":"array","items":"null"}`, most},
		{`{"type":"array","items":"null"}`, append(binary.AppendVarint(nil, math.MinInt64), 0)},
		{`{"type":"array","items":{"type":"fixed","name":"F","size":0}}`, most},
		{doubling, []byte{120}},
		{`{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`, nil},
		{`{"type":"record","name":"R","fields":[{"name":"r","type":["R"]}]}`, make([]byte, 1e6)},
	} {
		done := testkit.Bound(t, len(c.payload))
		_, err := tested.MustParse(t, c.schema).Decode(c.payload)
		done()
		testkit.GoldenErr(t, fmt.Sprintf("%.80s with %d bytes", c.schema, len(c.payload)), err)
		checkSkipped(t, tested.MustParse(t, c.schema), c.payload)
	}
}

func TestLargeValues(t *testing.T) {
	// Each byte becomes a symbol of 1,000 letters.
	symbols := `{"type":"array","items":{"type":"enum","name":"E","symbols":["` + strings.Repeat("A", 1000) + `"]}}`
	payload := append(binary.AppendVarint(nil, 300_000), make([]byte, 300_001)...)
	_, err := tested.MustParse(t, symbols).Decode(payload)
	if err == nil || !strings.Contains(err.Error(), "67108864") {
		t.Errorf("300 MB of JSON: %v", err)
	}
	decimal := tested.MustParse(t, `{"type":"bytes","logicalType":"decimal","precision":2000000000,"scale":2000000000}`)
	if out, err := decimal.Decode([]byte{1}); string(out) != `"AQ=="` {
		t.Errorf("a huge scale: %.20s, %v", out, err)
	}
	decimal = tested.MustParse(t, `{"type":"bytes","logicalType":"decimal","precision":9}`)
	if out, err := decimal.Decode(bytes.Repeat([]byte{1}, 1e5)); !bytes.HasPrefix(out, []byte(`"AQEB`)) {
		t.Errorf("a huge decimal: %.20s, %v", out, err)
	}
}

func FuzzAvroSchema(f *testing.F) {
	testkit.AddCorpus(f)
	schematest.EachCase(f, "texts.txt", func(c map[string]string) { f.Add(c["schema"], c["import"]) })
	schematest.EachCase(f, "changes.txt", func(c map[string]string) { f.Add(c["new"], c["old"]) })
	f.Fuzz(func(t *testing.T, text, other string) { tested.CheckFuzzedTexts(t, text, other) })
}

func FuzzAvroValue(f *testing.F) {
	testkit.AddCorpus(f)
	schematest.EachCase(f, "values.txt", func(c map[string]string) { f.Add(c["schema"], payloadOf(f, c)) })
	f.Fuzz(func(t *testing.T, text string, payload []byte) {
		if s, err := Parse(schematest.Source(schema.Avro, text)); err == nil {
			schematest.CheckFuzzedValue(t, s.Decode, payload)
			checkSkipped(t, s, payload)
			compareCheck(t, s, payload)
			var fields Fields
			fields.Add("a.b")
			if out, err := s.(*parsedSchema).DecodeFields(nil, payload, &fields); err == nil && !json.Valid(out) {
				t.Errorf("the field a.b of %x: %s", payload, out)
			}
		}
	})
}

func TestReasonsStayShort(t *testing.T) {
	fields := func(typ string) schema.Schema {
		list := schematest.Joined(200, `{"name":"n@`+strings.Repeat("n", 900)+`","type":"`+typ+`"}`)
		return tested.MustParse(t, strings.Repeat(`{"type":"array","items":`, 900)+
			`{"type":"record","name":"R","fields":[`+list+`]}`+strings.Repeat("}", 900))
	}
	reasons := fields("int").Reads(fields("long"), false)
	if len(reasons) != walk.MaxReasons || len(reasons[0]) > 300 {
		t.Errorf("%d reasons: %.400q", len(reasons), reasons[:1])
	}
}

func TestEncodeReadsWhatDecodePrints(t *testing.T) {
	schematest.EachCase(t, "values.txt", func(c map[string]string) {
		if c["json"] != "" {
			s := tested.MustParse(t, c["schema"])
			if c["note"] != "outside its logical type" {
				schematest.WantRoundTrip(t, s, []byte(c["json"]), nil)
			}
			schematest.WantRoundTrip(t, s, []byte(c["json"]), payloadOf(t, c))
		}
	})
}

// TestAmbiguitiesAreLimited: the search for other branches that fit does not make a value fail.
func TestAmbiguitiesAreLimited(t *testing.T) {
	// Each level asks whether B fits too, and only the field z, after all deeper levels, rules that out.
	s := tested.MustParse(t, `{"type":"record","name":"A","fields":[{"name":"a","type":["null","A",{"type":"record",`+
		`"name":"B","fields":[{"name":"a","type":["null","A"]},{"name":"z","type":"null"}]}]},{"name":"z","type":"int"}]}`)
	text := strings.Repeat(`{"a":`, 900) + "null" + strings.Repeat(`,"z":1}`, 900)
	_, warnings, err := s.Encode([]byte(text), schema.EncodeOptions{})
	testkit.NoErr(t, err)
	testkit.Golden(t, "warnings", strings.Join(warnings, "\n"))
}

func TestInvalidLogicalTypes(t *testing.T) {
	const decimal = `"logicalType":"decimal","precision":`
	for typ, warns := range map[string]bool{
		`{"type":"bytes",` + decimal + `"12"}`: true,
		`{"type":"bytes",` + decimal + `12.0}`: true,

		`{"type":"fixed","name":"F","size":4,` + decimal + `10}`: true,
		`{"type":"fixed","name":"F","size":4,` + decimal + `9}`:  false,
		`["null",{"type":"int","logicalType":"time-micros"}]`:    true,
		`{"type":"long","logicalType":"timestamp_millis"}`:       true,
		`"int","logicalType":"date"`:                             true,
		`{"type":"int","logicalType":"date"}`:                    false,
	} {
		s := tested.MustParse(t, `{"type":"record","name":"R","fields":[{"name":"f","type":`+typ+`}]}`)
		if got := strings.Join(Warnings(s), "\n"); (got != "") != warns {
			t.Errorf("%s: the warnings are %q", typ, got)
		} else if warns {
			testkit.Golden(t, typ, got)
		}
	}
}
