package jsontree

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"chronik/internal/schema"
)

// maxValues bounds the memory for one text. A usual schema of 1 MiB has 100,000 values.
const maxValues = 200_000

// MaxInputValues does the same for a text that is encoded.
const MaxInputValues = 1_000_000

// scanner turns a text into values.
type scanner struct {
	text     string
	pos      int
	comments bool     // Avro for Java allows comments, and files use them for their licence
	open     []*Value // the items of the arrays and objects that have not ended yet
	free     []Value  // values are allocated in blocks
	values   int
	limit    int  // of values
	strict   bool // what would be lost is an error: a repeated name, and half a surrogate pair
}

// Parse parses one JSON value. Of two members with one name, the last one counts, as in Java and Python.
func Parse(text string, comments bool) (*Value, error) {
	return (&scanner{comments: comments, limit: maxValues}).all(text)
}

func (s *scanner) all(text string) (*Value, error) {
	if !utf8.ValidString(text) {
		return nil, errors.New("the text is not valid UTF-8")
	}
	s.text = strings.TrimPrefix(text, "\ufeff")
	v, err := s.value(1)
	if err != nil {
		return nil, err
	}
	s.skipSpace()
	if s.pos < len(s.text) {
		return nil, s.want("the end of the text")
	}
	return v, nil
}

func (s *scanner) want(thing string) error {
	before := s.text[:s.pos]
	column := 1 + utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:])
	found := "the end of the text"
	if s.pos < len(s.text) {
		found = fmt.Sprintf("%.12q", s.text[s.pos:])
	}
	line := 1 + strings.Count(before, "\n")
	return &PlaceError{fmt.Sprintf("line %d, column %d: want %s, found %s", line, column, thing, found)}
}

// PlaceError is an error at a place of the text. Detail names both.
type PlaceError struct{ Detail string }

func (e *PlaceError) Error() string { return "invalid JSON in " + e.Detail }

func (s *scanner) skipSpace() {
	for s.pos < len(s.text) {
		switch s.text[s.pos] {
		case ' ', '\t', '\r', '\n':
			s.pos++
		case '/':
			if !s.comments || !s.skipComment() {
				return
			}
		default:
			return
		}
	}
}

func (s *scanner) skipComment() bool {
	rest, found := s.text[s.pos:], false
	switch {
	case strings.HasPrefix(rest, "//"):
		_, rest, _ = strings.Cut(rest, "\n")
		found = true
	case strings.HasPrefix(rest, "/*"):
		_, rest, found = strings.Cut(rest[2:], "*/")
	}
	if found {
		s.pos = len(s.text) - len(rest)
	}
	return found
}

// take skips the next character if it is c.
func (s *scanner) take(c byte) bool {
	s.skipSpace()
	if s.pos == len(s.text) || s.text[s.pos] != c {
		return false
	}
	s.pos++
	return true
}

func (s *scanner) value(depth int) (v *Value, err error) {
	s.values++
	if s.values > s.limit {
		return nil, fmt.Errorf("the text has more than %d JSON values", s.limit)
	}
	if len(s.free) == 0 {
		s.free = make([]Value, min(256, 1+(len(s.text)-s.pos)/12))
	}
	v, s.free = &s.free[0], s.free[1:]
	switch {
	case s.take('"'):
		v.Kind = String
		v.Text, err = s.restOfString()
	case s.take('{'):
		v.Kind = Object
		v.Items, err = s.list('}', depth)
		if s.strict && err == nil {
			err = repeatedKey(v.Items)
		}
		v.Items = lastOfEachKey(v.Items)
	case s.take('['):
		v.Kind = Array
		v.Items, err = s.list(']', depth)
	default:
		err = s.literal(v)
	}
	return v, err
}

func (s *scanner) literal(v *Value) error {
	v.Text = s.text[s.pos:]
	if end := strings.IndexAny(v.Text, ",]} \t\r\n/\"[{:"); end >= 0 {
		v.Text = v.Text[:end]
	}
	switch {
	case v.Text == "null":
		v.Kind = Null
	case v.Text == "true" || v.Text == "false":
		v.Kind = Bool
	case json.Valid([]byte(v.Text)):
		v.Kind = Number
	default:
		return s.want("a value")
	}
	s.pos += len(v.Text)
	return nil
}

// restOfString reads a string whose first quote was taken.
func (s *scanner) restOfString() (string, error) {
	start, escaped := s.pos, false
	for ; s.pos < len(s.text) && s.text[s.pos] >= ' '; s.pos++ {
		switch c := s.text[s.pos]; {
		case c == '\\' && s.pos+1 < len(s.text):
			escaped = true
			s.pos++
		case c == '"':
			text := s.text[start:s.pos]
			s.pos++
			if escaped {
				return s.unescape(start - 1)
			}
			return text, nil
		}
	}
	return "", s.want("the end of the string")
}

func (s *scanner) unescape(start int) (text string, err error) {
	if json.Unmarshal([]byte(s.text[start:s.pos]), &text) != nil {
		s.pos = start
		return "", s.want("a string with valid escapes")
	}
	// The decoder replaces half a surrogate pair.
	written := strings.ToLower(s.text[start:s.pos])
	if s.strict && strings.Count(text, "\ufffd") > strings.Count(written, "\ufffd")+strings.Count(written, `\ufffd`) {
		s.pos = start
		return "", s.want("a string without half a surrogate pair")
	}
	return text, nil
}

// list reads the items of an array or the members of an object, up to the character end.
func (s *scanner) list(end byte, depth int) ([]*Value, error) {
	if depth > schema.MaxDepth {
		return nil, fmt.Errorf("the text has more than %d levels", schema.MaxDepth)
	}
	first := len(s.open)
	for !s.take(end) {
		if len(s.open) > first && !s.take(',') {
			return nil, s.want("a comma or " + string(end))
		}
		key, err := s.key(end)
		if err != nil {
			return nil, err
		}
		item, err := s.value(depth + 1)
		if err != nil {
			return nil, err
		}
		item.Key = key
		s.open = append(s.open, item)
	}
	items := slices.Clone(s.open[first:])
	s.open = s.open[:first]
	return items, nil
}

// key reads the name of a member and its colon. The items of an array have none.
func (s *scanner) key(end byte) (string, error) {
	if end != '}' {
		return "", nil
	}
	if !s.take('"') {
		return "", s.want("a name in double quotes")
	}
	key, err := s.restOfString()
	if err == nil && !s.take(':') {
		err = s.want("a colon")
	}
	return key, err
}

// lastOfEachKey puts the last member with a name at the position of the first one.
func lastOfEachKey(members []*Value) []*Value {
	const few = 8 // Most objects have few members and no repeated name. They need no map.
	repeated := len(members) > few
	for i := 1; i < len(members) && !repeated; i++ {
		repeated = slices.ContainsFunc(members[:i], func(m *Value) bool { return m.Key == members[i].Key })
	}
	if !repeated {
		return members
	}
	position := make(map[string]int, len(members))
	kept := members[:0]
	for _, member := range members {
		if i, ok := position[member.Key]; ok {
			kept[i] = member
			continue
		}
		position[member.Key] = len(kept)
		kept = append(kept, member)
	}
	return kept
}

func repeatedKey(members []*Value) error {
	seen := map[string]bool{}
	for _, member := range members {
		if seen[member.Key] {
			return fmt.Errorf("an object has the field %.100q twice", member.Key)
		}
		seen[member.Key] = true
	}
	return nil
}

// ParseInput parses JSON that is to be encoded. It refuses what would be lost, such as a repeated name.
func ParseInput(text []byte) (*Value, error) {
	v, err := (&scanner{strict: true, limit: MaxInputValues}).all(string(text))
	if err != nil {
		return nil, schema.SyntaxError{Err: err}
	}
	return v, nil
}
