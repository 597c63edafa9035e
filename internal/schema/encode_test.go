package schema

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"chronik/internal/base/testkit"
)

// eachSchemaCase is eachCase with the parsed schema. A case without a schema has that of the case before.
func eachSchemaCase(t testing.TB, file string, check func(src *Source, c map[string]string)) {
	var src *Source
	eachCase(t, file, func(c map[string]string) {
		if c["schema"] != "" {
			src = sourceOf(Format(cmp.Or(c["format"], "AVRO")), c["schema"])
		}
		if c["import"] != "" {
			src.Imports = []Import{{"item.json", sourceOf(src.Format, c["import"])}}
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
	eachSchemaCase(t, "encode.txt", func(src *Source, c map[string]string) {
		s := testkit.Must(Parse(src))
		opt := EncodeOptions{Message: c["message"], Original: fromHex(c["original"])}
		if c["before"] != "" {
			opt.OriginalSchema = parsedOf(t, Avro, c["before"])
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
	eachSchemaCase(t, "describe.txt", func(src *Source, c map[string]string) {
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

// wantRoundTrip checks that Encode accepts what Decode has printed, and that Decode then prints the same.
func wantRoundTrip(t *testing.T, s Schema, text, original []byte) {
	t.Helper()
	payload, _, err := s.Encode(text, EncodeOptions{Original: original})
	if err != nil {
		t.Errorf("%s: %v", text, err)
	} else if again, err := s.Decode(payload); !bytes.Equal(again, text) {
		t.Errorf("%s comes back as %s, %v", text, again, err)
	}
}

func TestEncodeReadsWhatDecodePrints(t *testing.T) {
	eachCase(t, "avro_values.txt", func(c map[string]string) {
		if c["json"] != "" {
			s := parsedOf(t, Avro, c["schema"])
			if c["note"] != "outside its logical type" {
				wantRoundTrip(t, s, []byte(c["json"]), nil)
			}
			wantRoundTrip(t, s, []byte(c["json"]), avroPayload(t, c))
		}
	})
	s := protoMust(t, protoValues)
	for _, c := range protoValueCases {
		// Other programs refuse a value without a required field, one whose Any is damaged, and one out of range.
		if !strings.HasPrefix(c.value, "G ") && !strings.Contains(c.value, `"x/V"`) &&
			!strings.Contains(c.want, `"seconds"`) {
			wantRoundTrip(t, s, []byte(c.want), nil)
		}
	}
	wantRoundTrip(t, s, []byte(`{"g":{"list":[2,1],"byNumber":{"9":{"yes":true},"10":{}},"must":0}}`), nil)
}

// TestJSONRandomDocuments compares the check of documents with that of a library, which also judges the examples.
func TestJSONRandomDocuments(t *testing.T) {
	dice := jsonDice{Rand: rand.New(rand.NewPCG(3, 4))}
	var valid, invalid, examples int
	for seed := range uint64(*jsonPairs / 2) {
		text := randomJSONSchema(seed, nil)
		s, err := Parse(sourceOf(JSON, text))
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
			_, _, got := s.Encode([]byte(document), EncodeOptions{})
			if errors.As(got, new(SyntaxError)) { // a repeated name
				continue
			}
			want := other.Validate(testkit.Must(jsonschema.UnmarshalJSON(strings.NewReader(document))))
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

// TestEncodeLimits has small schemas that ask for endless work or memory.
func TestEncodeLimits(t *testing.T) {
	doubling := `[{"type":"record","name":"T0","fields":[]},` + joined(40, `{"type":"record","name":"T@","fields":[`+
		`{"name":"a","type":"T^","default":{}},{"name":"b","type":"T^","default":{}}]}`) + `]`
	twins := `{"type":"record","name":"A","fields":[{"name":"a","type":["A",` +
		`{"type":"record","name":"B","fields":[{"name":"a","type":["A","B"]}]}]}]}`
	const top = `"$ref":"#/$defs/T40"`
	branches := `{` + top + `,"$defs":{"T0":{"minimum":2},` +
		joined(40, `"T@":{"anyOf":[{"$ref":"#/$defs/T^"},{"$ref":"#/$defs/T^"}]}`) + `}}`
	huge := `{"type":"fixed","name":"F","size":2000000000,"logicalType":"decimal","precision":2000000000}`
	for i, c := range []struct {
		s          Schema
		json, want string
	}{
		{parsedOf(t, Avro, `"T40"`, "types", doubling), `{}`, "too much work"},
		{parsedOf(t, Avro, twins), strings.Repeat(`{"a":`, 60) + "1" + strings.Repeat("}", 60), "too much work"},
		{parsedOf(t, JSON, branches), "1", "too much work"},
		{parsedOf(t, JSON, strings.Replace(branches, top, `"not":{`+top+`}`, 1)), "1", "too much work"},
		{parsedOf(t, Avro, huge), "1e1000000000", "want 2000000000 bytes"},
		{parsedOf(t, JSON, `{"minimum":1}`), "1e1000000000", "at most 1000 digits"},
	} {
		done := testkit.Bound(t, len(c.json))
		if _, _, err := c.s.Encode([]byte(c.json), EncodeOptions{}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("case %d: %.300v, want %s", i, err, c.want)
		}
		done()
		_, _ = c.s.Example("") // it only has to end
		if n := len(c.s.Fields("")); n > MaxFields {
			t.Errorf("case %d: %d fields", i, n)
		}
	}
}

// TestAvroDoubtsAreLimited: the search for other branches that fit does not make a value fail.
func TestAvroDoubtsAreLimited(t *testing.T) {
	// Each level asks whether B fits too, and only the field z, after all deeper levels, rules that out.
	s := parsedOf(t, Avro, `{"type":"record","name":"A","fields":[{"name":"a","type":["null","A",{"type":"record",`+
		`"name":"B","fields":[{"name":"a","type":["null","A"]},{"name":"z","type":"null"}]}]},{"name":"z","type":"int"}]}`)
	text := strings.Repeat(`{"a":`, 900) + "null" + strings.Repeat(`,"z":1}`, 900)
	_, warnings, err := s.Encode([]byte(text), EncodeOptions{})
	if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "was not checked") {
		t.Errorf("%.200q, %v", warnings, err)
	}
}

func TestInvalidLogicalTypes(t *testing.T) {
	const decimal = `"logicalType":"decimal","precision":`
	for typ, want := range map[string]string{
		`{"type":"bytes",` + decimal + `"12"}`: `R.f: readers ignore the logical type "decimal" and see only bytes`,
		`{"type":"bytes",` + decimal + `12.0}`: "without a point",

		`{"type":"fixed","name":"F","size":4,` + decimal + `10}`: "4 bytes are too few",
		`{"type":"fixed","name":"F","size":4,` + decimal + `9}`:  "",
		`["null",{"type":"int","logicalType":"time-micros"}]`:    "needs the type long",
		`{"type":"long","logicalType":"timestamp_millis"}`:       "does not define",
		`"int","logicalType":"date"`:                             "on a field",
		`{"type":"int","logicalType":"date"}`:                    "",
	} {
		s := parsedOf(t, Avro, `{"type":"record","name":"R","fields":[{"name":"f","type":`+typ+`}]}`)
		if got := strings.Join(Warnings(s), " "); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %s", typ, got, want)
		}
	}
}

func TestRoundedField(t *testing.T) {
	const before = `{"a":[1,1234567890123456789],"b":0.1}`
	for after, want := range map[string]string{
		`{"a":[1234567890123456800],"b":0.1}`:      "a[0]",
		`{"a":[2,1.2345678901234568e+18],"b":0.1}`: "a[1]",
		`{"a":[1,1234567890123456790],"b":0.10}`:   "",
	} {
		if got, _ := RoundedField([]byte(before), []byte(after)); got != want {
			t.Errorf("%s: %q, want %q", after, got, want)
		}
	}
}

// FuzzEncode: what Encode has written can be decoded, and is encoded again in the same way.
func FuzzEncode(f *testing.F) {
	testkit.AddCorpus(f)
	for _, file := range []string{"encode.txt", "describe.txt"} {
		eachSchemaCase(f, file, func(src *Source, c map[string]string) {
			f.Add(uint8(slices.Index(Formats, src.Format)), src.Text, cmp.Or(c["json"], c["example"]),
				fromHex(c["original"]))
		})
	}
	f.Fuzz(func(t *testing.T, format uint8, schema, text string, original []byte) {
		s, err := Parse(sourceOf(Formats[int(format)%len(Formats)], schema))
		if err != nil {
			return
		}
		s.Fields("")
		example, _ := s.Example("")
		defer testkit.Bound(t, len(text))()
		for _, text := range [][]byte{example, []byte(text)} {
			payload, _, err := s.Encode(text, EncodeOptions{Original: original})
			if err != nil {
				continue
			}
			decoded, err := s.Decode(payload)
			if err != nil {
				t.Fatalf("%s became %x: %v", text, payload, err)
			}
			wantRoundTrip(t, s, decoded, payload)
		}
	})
}
