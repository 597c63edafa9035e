// Package rawjson reads and compares the JSON in users' records, which may not be valid.
package rawjson

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// FirstByte returns the first byte of a text that is no blank; 0 if there is none.
func FirstByte(text []byte) byte {
	for _, c := range bytes.TrimPrefix(text, []byte("\ufeff")) {
		if c != ' ' && c != '\n' && c != '\r' && c != '\t' {
			return c
		}
	}
	return 0
}

// LooksLikeJSON reports whether a text begins like an object, an array or a string.
func LooksLikeJSON(text []byte) bool {
	c := FirstByte(text)
	return c == '{' || c == '[' || c == '"'
}

// Unquote returns the content of a string in JSON's quotes or in single ones. It returns other text as it is.
func Unquote(text string) string {
	if len(text) < 2 || text[0] != text[len(text)-1] {
		return text
	}
	var content string
	switch {
	case text[0] == '\'':
		return text[1 : len(text)-1]
	case text[0] == '"' && json.Unmarshal([]byte(text), &content) == nil:
		return content
	}
	return text
}

// jsonValue returns the value of JSON with all digits of its numbers.
func jsonValue(text []byte) (value any, ok bool) {
	if !json.Valid(text) {
		return nil, false
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	err := dec.Decode(&value)
	return value, err == nil
}

// Equal reports whether two texts are spellings of the same JSON. The order of fields does not matter.
func Equal(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	x, validA := jsonValue(a)
	y, validB := jsonValue(b)
	return validA && validB && sameValue(x, y)
}

func sameValue(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameValue)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameValue)
	case json.Number:
		b, ok := b.(json.Number)
		return ok && EqualNumbers(string(a), string(b))
	}
	return a == b
}

// EqualNumbers compares two numbers of JSON. 12.30 equals 12.3. Two integers are compared as text, because a float64
// cannot keep long ids apart.
func EqualNumbers(a, b string) bool {
	if !strings.ContainsAny(a, ".eE") && !strings.ContainsAny(b, ".eE") {
		return a == b
	}
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return a == b || (errA == nil && errB == nil && x == y)
}

// Scanner reads JSON piece by piece. It is many times faster than package json, because it validates nothing.
type Scanner struct {
	// Rest is the text that is not read yet. It is empty after a fault.
	Rest []byte
}

// Peek returns the next byte that is no space; 0 at the end.
func (s *Scanner) Peek() byte {
	for len(s.Rest) > 0 {
		if c := s.Rest[0]; c > ' ' {
			return c
		}
		s.Rest = s.Rest[1:]
	}
	return 0
}

// Take skips the next byte if it is c.
func (s *Scanner) Take(c byte) bool {
	if s.Peek() != c {
		return false
	}
	s.Rest = s.Rest[1:]
	return true
}

// Value reads one value and returns its JSON.
func (s *Scanner) Value() []byte {
	before := s.Rest
	s.Skip()
	return before[:len(before)-len(s.Rest)]
}

// quoted reads a string with its quotes.
func (s *Scanner) quoted() (text []byte, escaped bool) {
	// IndexByte is many times faster than the loop, which is left for strings with escapes.
	if n := bytes.IndexByte(s.Rest[1:], '"'); n >= 0 && bytes.IndexByte(s.Rest[1:n+1], '\\') < 0 {
		text, s.Rest = s.Rest[:n+2], s.Rest[n+2:]
		return text, false
	}
	for i := 1; i < len(s.Rest); i++ {
		switch s.Rest[i] {
		case '\\':
			escaped = true
			i++
		case '"':
			text, s.Rest = s.Rest[:i+1], s.Rest[i+1:]
			return text, escaped
		}
	}
	s.Rest = nil
	return nil, true
}

// Text reads a string and returns its content.
func (s *Scanner) Text() []byte {
	text, escaped := s.quoted()
	if !escaped {
		return text[1 : len(text)-1]
	}
	var content string
	if json.Unmarshal(text, &content) != nil {
		s.Rest = nil
		return []byte{0xff} // no string has this content
	}
	return []byte(content)
}

// Word reads a number, true, false or null.
func (s *Scanner) Word() []byte {
	n := 0
	for n < len(s.Rest) && !endsWord(s.Rest[n]) {
		n++
	}
	word := s.Rest[:n]
	s.Rest = s.Rest[n:]
	return word
}

// Skip reads one value.
func (s *Scanner) Skip() {
	if c := s.Peek(); c != '"' && c != '{' && c != '[' {
		s.Word()
		return
	}
	for open := 0; len(s.Rest) > 0; {
		switch s.Rest[0] {
		case '"':
			s.quoted()
		case '{', '[':
			open++
			s.Rest = s.Rest[1:]
		case '}', ']':
			open--
			s.Rest = s.Rest[1:]
		default:
			s.Rest = s.Rest[1:]
		}
		if open == 0 {
			return
		}
	}
}

func endsWord(c byte) bool { return c <= ' ' || c == ',' || c == '}' || c == ']' }
