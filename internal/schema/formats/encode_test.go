package formats

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
	"chronik/internal/schema/walk"
	"chronik/test/lib/harness/schematest"
)

// eachSchemaCase is schematest.EachCase with the parsed schema. A case without a schema has that of the case before.
func eachSchemaCase(t testing.TB, file string, check func(src *schema.Source, c map[string]string)) {
	var src *schema.Source
	schematest.EachCase(t, file, func(c map[string]string) {
		if c["schema"] != "" {
			src = schematest.Source(schema.Format(cmp.Or(c["format"], "AVRO")), c["schema"])
		}
		if c["import"] != "" {
			src.Imports = []schema.Import{{Name: "item.json", Source: schematest.Source(src.Format, c["import"])}}
		}
		check(src, c)
	})
}

func fromHex(text string) []byte {
	if text == "" {
		return nil
	}
	return testkit.Must(hex.DecodeString(strings.ReplaceAll(text, " ", "")))
}

func TestEncode(t *testing.T) {
	eachSchemaCase(t, "encode.txt", func(src *schema.Source, c map[string]string) {
		s := testkit.Must(Parse(src))
		opt := schema.EncodeOptions{Message: c["message"], Original: fromHex(c["original"])}
		if c["before"] != "" {
			opt.OriginalSchema = mustParse(t, schema.Avro, c["before"])
		}
		payload, warnings, err := s.Encode([]byte(c["json"]), opt)
		if err != nil || c["error"] != "" {
			if fmt.Sprint(err) != c["error"] {
				t.Errorf("%s:\ngot  %v\nwant %s", c["json"], err, c["error"])
			}
			return
		}
		if got := strings.Join(warnings, " | "); got != c["warning"] {
			t.Errorf("%s: the warnings are %q", c["json"], got)
		}
		if c["bytes"] != "" && !bytes.Equal(payload, fromHex(c["bytes"])) {
			t.Errorf("%s:\ngot  %x\nwant %s", c["json"], payload, c["bytes"])
		}
		if back, err := s.Decode(payload); c["bytes"] == "" && string(back) != cmp.Or(c["back"], c["json"]) {
			t.Errorf("%s comes back as %s, %v", c["json"], back, err)
		}
	})
}

func TestDescribe(t *testing.T) {
	eachSchemaCase(t, "describe.txt", func(src *schema.Source, c map[string]string) {
		s := testkit.Must(Parse(src))
		if example, err := s.Example(""); cmp.Or(string(example), fmt.Sprint(err)) != c["example"] {
			t.Errorf("got  %s, %v\nwant %s", example, err, c["example"])
		}
		var fields []string
		for _, f := range s.Fields("") {
			parts := append([]string{f.Path, f.Type, map[bool]string{true: "required"}[f.Required], f.Default, f.Doc},
				f.Symbols...)
			parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
			fields = append(fields, strings.Join(parts, "; "))
		}
		if got := strings.Join(fields, " | "); got != c["field"] {
			t.Errorf("got  %s\nwant %s", got, c["field"])
		}
	})
}

// TestEncodeLimits has small schemas that ask for endless work or memory.
func TestEncodeLimits(t *testing.T) {
	doubling := `[{"type":"record","name":"T0","fields":[]},` +
		schematest.Joined(40, `{"type":"record","name":"T@","fields":[`+
			`{"name":"a","type":"T^","default":{}},{"name":"b","type":"T^","default":{}}]}`) + `]`
	twins := `{"type":"record","name":"A","fields":[{"name":"a","type":["A",` +
		`{"type":"record","name":"B","fields":[{"name":"a","type":["A","B"]}]}]}]}`
	const top = `"$ref":"#/$defs/T40"`
	branches := `{` + top + `,"$defs":{"T0":{"minimum":2},` +
		schematest.Joined(40, `"T@":{"anyOf":[{"$ref":"#/$defs/T^"},{"$ref":"#/$defs/T^"}]}`) + `}}`
	huge := `{"type":"fixed","name":"F","size":2000000000,"logicalType":"decimal","precision":2000000000}`
	for i, c := range []struct {
		s    schema.Schema
		json string
	}{
		{mustParse(t, schema.Avro, `"T40"`, "types", doubling), `{}`},
		{mustParse(t, schema.Avro, twins), strings.Repeat(`{"a":`, 60) + "1" + strings.Repeat("}", 60)},
		{mustParse(t, schema.JSON, branches), "1"},
		{mustParse(t, schema.JSON, strings.Replace(branches, top, `"not":{`+top+`}`, 1)), "1"},
		{mustParse(t, schema.Avro, huge), "1e1000000000"},
		{mustParse(t, schema.JSON, `{"minimum":1}`), "1e1000000000"},
	} {
		done := testkit.Bound(t, len(c.json))
		_, _, err := c.s.Encode([]byte(c.json), schema.EncodeOptions{})
		done()
		testkit.GoldenErr(t, fmt.Sprint("case ", i), err)
		_, _ = c.s.Example("") // it only has to end
		if n := len(c.s.Fields("")); n > schema.MaxFields {
			t.Errorf("case %d: %d fields", i, n)
		}
	}
}

// FuzzEncode: what Encode has written can be decoded, and is encoded again in the same way.
func FuzzEncode(f *testing.F) {
	testkit.AddCorpus(f)
	for _, file := range []string{"encode.txt", "describe.txt"} {
		eachSchemaCase(f, file, func(src *schema.Source, c map[string]string) {
			f.Add(uint8(slices.Index(schema.Formats, src.Format)), src.Text, cmp.Or(c["json"], c["example"]),
				fromHex(c["original"]))
		})
	}
	f.Fuzz(func(t *testing.T, format uint8, source, text string, original []byte) {
		s, err := Parse(schematest.Source(schema.Formats[int(format)%len(schema.Formats)], source))
		if err != nil {
			return
		}
		s.Fields("")
		example, _ := s.Example("")
		defer testkit.Bound(t, len(text))()
		for _, text := range [][]byte{example, []byte(text)} {
			payload, _, err := s.Encode(text, schema.EncodeOptions{Original: original})
			if err != nil {
				continue
			}
			decoded, err := s.Decode(payload)
			if err != nil {
				t.Fatalf("%s became %x: %v", text, payload, err)
			}
			schematest.WantRoundTrip(t, s, decoded, payload)
			err = s.(walk.Checker).Check(payload, new(walk.BudgetFor(text)))
			if err != nil && !errors.Is(err, walk.ErrTooMuchWork) && len(original) == 0 { // its faults are kept
				t.Fatalf("%s became %x, which a topic would refuse: %v", text, payload, err)
			}
		}
	})
}
