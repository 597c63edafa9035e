package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxJSONValues bounds the memory for one text. A usual schema of 1 MiB has 100,000 values.
const maxJSONValues = 200_000

// jsonKind is the type of a JSON value.
type jsonKind uint8

const (
	jsonNull jsonKind = iota
	jsonBool
	jsonNumber
	jsonString
	jsonArray
	jsonObject
)

// jsonValue is a part of the text of an Avro or JSON schema. Unlike the values of encoding/json, it keeps the order of
// an object's members, which the canonical texts need.
type jsonValue struct {
	kind  jsonKind
	key   string       // the name of a member of an object
	text  string       // the content of a string, or the spelling of a number, true, false or null
	items []*jsonValue // the items of an array, or the members of an object
}

// get returns a member of an object, or nil.
func (v *jsonValue) get(key string) *jsonValue {
	if !v.is(jsonObject) {
		return nil
	}
	for _, member := range v.items {
		if member.key == key {
			return member
		}
	}
	return nil
}

// is reports whether the value exists and has this kind.
func (v *jsonValue) is(kind jsonKind) bool { return v != nil && v.kind == kind }

// stringAt returns the content of a member that is a string.
func (v *jsonValue) stringAt(key string) (text string, ok bool) {
	if member := v.get(key); member.is(jsonString) {
		return member.text, true
	}
	return "", false
}

// isStrings reports whether the value is an array of strings.
func (v *jsonValue) isStrings() bool {
	return v.is(jsonArray) && !slices.ContainsFunc(v.items, func(item *jsonValue) bool { return !item.is(jsonString) })
}

// jsonScanner turns a text into values.
type jsonScanner struct {
	text     string
	pos      int
	comments bool         // Avro for Java allows comments, and files use them for their licence
	open     []*jsonValue // the items of the arrays and objects that have not ended yet
	free     []jsonValue  // values are allocated in blocks
	values   int
	limit    int  // of values
	strict   bool // what would be lost is an error: a repeated name, and half a surrogate pair
}

// parseJSONTree parses one JSON value. Of two members with one name, the last one counts, as in Java and Python.
func parseJSONTree(text string, comments bool) (*jsonValue, error) {
	return (&jsonScanner{comments: comments, limit: maxJSONValues}).all(text)
}

func (s *jsonScanner) all(text string) (*jsonValue, error) {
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

func (s *jsonScanner) want(thing string) error {
	before := s.text[:s.pos]
	column := 1 + utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:])
	found := "the end of the text"
	if s.pos < len(s.text) {
		found = fmt.Sprintf("%.12q", s.text[s.pos:])
	}
	return fmt.Errorf("invalid JSON in line %d, column %d: want %s, found %s", 1+strings.Count(before, "\n"), column,
		thing, found)
}

func (s *jsonScanner) skipSpace() {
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

func (s *jsonScanner) skipComment() bool {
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
func (s *jsonScanner) take(c byte) bool {
	s.skipSpace()
	if s.pos == len(s.text) || s.text[s.pos] != c {
		return false
	}
	s.pos++
	return true
}

func (s *jsonScanner) value(depth int) (v *jsonValue, err error) {
	s.values++
	if s.values > s.limit {
		return nil, fmt.Errorf("the text has more than %d JSON values", s.limit)
	}
	if len(s.free) == 0 {
		s.free = make([]jsonValue, min(256, 1+(len(s.text)-s.pos)/12))
	}
	v, s.free = &s.free[0], s.free[1:]
	switch {
	case s.take('"'):
		v.kind = jsonString
		v.text, err = s.restOfString()
	case s.take('{'):
		v.kind = jsonObject
		v.items, err = s.list('}', depth)
		if s.strict && err == nil {
			err = repeatedKey(v.items)
		}
		v.items = lastOfEachKey(v.items)
	case s.take('['):
		v.kind = jsonArray
		v.items, err = s.list(']', depth)
	default:
		err = s.literal(v)
	}
	return v, err
}

func (s *jsonScanner) literal(v *jsonValue) error {
	v.text = s.text[s.pos:]
	if end := strings.IndexAny(v.text, ",]} \t\r\n/\"[{:"); end >= 0 {
		v.text = v.text[:end]
	}
	switch {
	case v.text == "null":
		v.kind = jsonNull
	case v.text == "true" || v.text == "false":
		v.kind = jsonBool
	case json.Valid([]byte(v.text)):
		v.kind = jsonNumber
	default:
		return s.want("a value")
	}
	s.pos += len(v.text)
	return nil
}

// restOfString reads a string whose first quote was taken.
func (s *jsonScanner) restOfString() (string, error) {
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

func (s *jsonScanner) unescape(start int) (text string, err error) {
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
func (s *jsonScanner) list(end byte, depth int) ([]*jsonValue, error) {
	if depth > MaxDepth {
		return nil, fmt.Errorf("the text has more than %d levels", MaxDepth)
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
		item.key = key
		s.open = append(s.open, item)
	}
	items := slices.Clone(s.open[first:])
	s.open = s.open[:first]
	return items, nil
}

// key reads the name of a member and its colon. The items of an array have none.
func (s *jsonScanner) key(end byte) (string, error) {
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
func lastOfEachKey(members []*jsonValue) []*jsonValue {
	const few = 8 // Most objects have few members and no repeated name. They need no map.
	repeated := len(members) > few
	for i := 1; i < len(members) && !repeated; i++ {
		repeated = slices.ContainsFunc(members[:i], func(m *jsonValue) bool { return m.key == members[i].key })
	}
	if !repeated {
		return members
	}
	position := make(map[string]int, len(members))
	kept := members[:0]
	for _, member := range members {
		if i, ok := position[member.key]; ok {
			kept[i] = member
			continue
		}
		position[member.key] = len(kept)
		kept = append(kept, member)
	}
	return kept
}

func repeatedKey(members []*jsonValue) error {
	seen := map[string]bool{}
	for _, member := range members {
		if seen[member.key] {
			return fmt.Errorf("an object has the field %.100q twice", member.key)
		}
		seen[member.key] = true
	}
	return nil
}
