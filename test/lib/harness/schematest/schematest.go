// Package schematest has the checks that the tests of the schema formats share.
package schematest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
)

// Parser is the parser under test.
type Parser struct {
	Format schema.Format
	Parse  func(*schema.Source) (schema.Schema, error)
}

// Source returns a source. imports has a name and a text for each import.
func Source(format schema.Format, text string, imports ...string) *schema.Source {
	src := &schema.Source{Format: format, Text: text}
	for i := 0; i < len(imports); i += 2 {
		src.Imports = append(src.Imports, schema.Import{Name: imports[i], Source: Source(format, imports[i+1])})
	}
	return src
}

// MustParse parses a schema, or ends the test. imports is as in Source.
func (p Parser) MustParse(t testing.TB, text string, imports ...string) schema.Schema {
	t.Helper()
	s, err := p.Parse(Source(p.Format, text, imports...))
	if err != nil {
		t.Fatalf("%.300s: %v", text, err)
	}
	return s
}

// WantRefusal checks that the parser returns an error which contains want.
func (p Parser) WantRefusal(t *testing.T, src *schema.Source, want string) {
	t.Helper()
	if _, err := p.Parse(src); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%.300s:\ngot  %v\nwant %s", src.Text, err, want)
	}
}

// Joined returns n texts with commas between them. In the pattern, @ stands for the number of a text and ^ for the
// number before it.
func Joined(n int, pattern string) string {
	texts := make([]string, n)
	for i := range texts {
		texts[i] = strings.ReplaceAll(strings.ReplaceAll(pattern, "@", fmt.Sprint(i+1)), "^", fmt.Sprint(i))
	}
	return strings.Join(texts, ",")
}

// EachCase calls check for each paragraph of a file in testdata. The lines of a paragraph have the form "key: value",
// and the values of equal keys are joined by " | ".
func EachCase(t testing.TB, file string, check func(c map[string]string)) {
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

// CheckChanges compares the schemas "old" and "new" of each case. A direction that the case does not name has to be
// compatible.
func (p Parser) CheckChanges(t *testing.T, file string) {
	EachCase(t, file, func(c map[string]string) {
		older, newer := p.MustParse(t, c["old"]), p.MustParse(t, c["new"])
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

// CheckFuzzedTexts checks the properties of any two texts that parse.
func (p Parser) CheckFuzzedTexts(t *testing.T, text, other string) {
	defer testkit.Bound(t, len(text)+len(other))()
	if s, err := p.Parse(Source(p.Format, text, "other.json", other)); err == nil {
		if again := p.MustParse(t, s.Text(), "other.json", other); again.Text() != s.Text() {
			t.Fatalf("with an import, the text %s becomes %s", s.Text(), again.Text())
		}
		if e, ok := s.(schema.Expander); ok && p.MustParse(t, e.Expanded()).Text() != e.Expanded() {
			t.Fatalf("the expanded text %s is not canonical", e.Expanded())
		}
	}
	s, err := p.Parse(Source(p.Format, text))
	if err != nil {
		return
	}
	again, normal := p.MustParse(t, s.Text()), p.MustParse(t, s.Normalized())
	if !json.Valid([]byte(s.Text())) || again.Text() != s.Text() || normal.Normalized() != s.Normalized() {
		t.Fatalf("%s becomes %s, and %s becomes %s", s.Text(), again.Text(), s.Normalized(), normal.Normalized())
	}
	for _, reason := range s.Reads(again, false) {
		if !strings.Contains(reason, "both belong to this field") { // An alias is the name of another field.
			t.Fatalf("%s does not read itself: %s", text, reason)
		}
	}
	if w, err := p.Parse(Source(p.Format, other)); err == nil {
		s.Reads(w, false)
		s.Reads(w, true)
	}
}

// CheckFuzzedValue checks that decode fails, or returns one line of JSON.
func CheckFuzzedValue(t *testing.T, decode func([]byte) ([]byte, error), payload []byte) {
	const outputPerByte = 256 // the most that a format allows
	defer testkit.Bound(t, outputPerByte*len(payload))()
	out, err := decode(payload)
	if err == nil && (!json.Valid(out) || strings.ContainsAny(string(out), "\r\n")) {
		t.Fatalf("%q is not one line of JSON", out)
	}
}

// WantRoundTrip checks that Encode accepts what Decode has printed, and that Decode then prints the same.
func WantRoundTrip(t *testing.T, s schema.Schema, text, original []byte) {
	t.Helper()
	payload, _, err := s.Encode(text, schema.EncodeOptions{Original: original})
	if err != nil {
		t.Errorf("%s: %v", text, err)
	} else if again, err := s.Decode(payload); !bytes.Equal(again, text) {
		t.Errorf("%s comes back as %s, %v", text, again, err)
	}
}
