package schema

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"chronik/internal/base/testkit"
)

func TestInvalidJSON(t *testing.T) {
	for text, want := range map[string]string{
		"":                       "line 1, column 1: want a value, found the end of the text",
		"{\r\n \"é\": 1,\r\n}":   `line 3, column 1: want a name in double quotes, found "}"`,
		`{"é" 1}`:                "column 6: want a colon",
		`[1 2]`:                  "want a comma or ]",
		`[1,]`:                   "want a value",
		`[01]`:                   "want a value",
		`string`:                 `want a value, found "string"`,
		`"a`:                     "want the end of the string",
		"\"a\nb\"":               "want the end of the string",
		`"\x"`:                   "want a string with valid escapes",
		`{} {}`:                  "want the end of the text",
		`{} /* open`:             "want the end of the text",
		"\"\xff\"":               "not valid UTF-8",
		strings.Repeat("[", 1e6): "more than 1000 levels",
		"[" + strings.Repeat("0,", maxJSONValues) + "0]": "more than 200000 JSON values",
	} {
		wantRefusal(t, sourceOf(Avro, text), want)
	}
	wantRefusal(t, sourceOf(JSON, "// Only Avro has comments.\n{}"), "want a value")
}

func TestDeepestSchemas(t *testing.T) {
	for format, parts := range map[Format][2]string{Avro: {`{"type":"array","items":`, `"int"`}, JSON: {`{"items":`, "true"}} {
		nested := func(n int) string { return strings.Repeat(parts[0], n) + parts[1] + strings.Repeat("}", n) }
		checkFuzzedTexts(t, format, parsedOf(t, format, nested(MaxDepth)).Text(), nested(MaxDepth-1))
		wantRefusal(t, sourceOf(format, nested(MaxDepth+1)), "more than 1000 levels")
	}
}

// FuzzJSONTree compares the parser and the printer with encoding/json.
func FuzzJSONTree(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(`{"a":[1,-2.5e+3,true,null],"b":"\u00e9\ud83d\ude00\n\\\/\u0001","a":{}}`)
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) || strings.HasPrefix(text, "\ufeff") || len(text) > MaxDepth {
			return
		}
		tree, err := parseJSONTree(text, false)
		if (err == nil) != json.Valid([]byte(text)) {
			t.Fatalf("encoding/json disagrees with the error %v", err)
		}
		var want, got any
		if json.Unmarshal([]byte(text), &want) != nil {
			return
		}
		for _, style := range []jsonStyle{{}, {sorted: true, number: jsonOneSpelling}} {
			printed := style.append(nil, tree)
			if err := json.Unmarshal(printed, &got); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("printed as %s: %v", printed, err)
			}
		}
	})
}
