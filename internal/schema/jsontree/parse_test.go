package jsontree

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
)

func TestInvalidJSON(t *testing.T) {
	for _, text := range []string{
		"",
		"{\r\n \"é\": 1,\r\n}",
		`{"é" 1}`,
		`[1 2]`,
		`[1,]`,
		`[01]`,
		`string`,
		`"a`,
		"\"a\nb\"",
		`"\x"`,
		`{} {}`,
		`{} /* open`,
		"\"\xff\"",
		strings.Repeat("[", 1e6),
		"[" + strings.Repeat("0,", maxValues) + "0]",
	} {
		_, err := Parse(text, true)
		testkit.GoldenErr(t, fmt.Sprintf("%#.30q", text), err)
	}
}

// FuzzJSONTree compares the parser and the printer with encoding/json.
func FuzzJSONTree(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(`{"a":[1,-2.5e+3,true,null],"b":"\u00e9\ud83d\ude00\n\\\/\u0001","a":{}}`)
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) || strings.HasPrefix(text, "\ufeff") || len(text) > schema.MaxDepth {
			return
		}
		tree, err := Parse(text, false)
		if (err == nil) != json.Valid([]byte(text)) {
			t.Fatalf("encoding/json disagrees with the error %v", err)
		}
		if input, err := ParseInput([]byte(text)); err == nil && input.Canonical() != tree.Canonical() {
			t.Fatalf("as an input, it is %s", input.Canonical())
		}
		var want, got any
		if json.Unmarshal([]byte(text), &want) != nil {
			return
		}
		for _, style := range []Style{{}, {Sorted: true, Number: CanonicalNumber}} {
			printed := style.Append(nil, tree)
			if err := json.Unmarshal(printed, &got); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("printed as %s: %v", printed, err)
			}
		}
	})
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
