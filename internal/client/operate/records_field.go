package operate

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
)

// maxFieldDepth limits the levels of JSON in which a field is found.
const maxFieldDepth = 1000

// maxNestedDepth is the same for a field whose value is an object or an array, which is read again at each level.
const maxNestedDepth = 20

// field is a condition for a field of JSON. The path has names with dots between them, and a name may have dots itself.
// In an array, the path continues with a position, or else in each element.
type field struct {
	path string
	// accepts gets the content of a string, or the text of a number, true, false or null. If it is nil, each value is
	// right.
	accepts func(text []byte, isString bool) bool
	// objects: accepts also gets the JSON of an object.
	objects bool
	// nested is the wanted object or array, if there is one.
	nested []byte
	// needle is in each text that has the field and no escape.
	needle []byte
	// collect gets the JSON of each value at the path. The walk then finds nothing.
	collect func(value []byte)
}

// newField returns the condition that a field exists, or that it has the value of the reading.
func newField(r reading) field {
	f := field{path: r.name}
	if r.value == nil {
		if name := f.path[strings.LastIndexByte(f.path, '.')+1:]; strings.Trim(name, "0123456789") != "" {
			f.needle = []byte(name)
		}
		return f
	}
	_, isNumber := parseDecimal(r.value)
	isNumber = isNumber && json.Valid(r.value)
	f.accepts = func(text []byte, isString bool) bool {
		return bytes.Equal(text, r.value) || isNumber && !isString && sameNumber(string(text), string(r.value))
	}
	if c := firstByte(r.value); (c == '{' || c == '[') && json.Valid(r.value) {
		f.nested = r.value
	} else if !isNumber {
		f.needle = r.value
	}
	return f
}

// in reports whether a text has the field. It makes one pass and does not validate the JSON, because package json is
// too slow for a search. aliases has further names for the names in the text.
func (f *field) in(text []byte, aliases map[string][]string) bool {
	mayBeAlias := f.accepts == nil && len(aliases) > 0
	if !mayBeAlias && !bytes.Contains(text, f.needle) && bytes.IndexByte(text, '\\') < 0 {
		return false
	}
	w := jsonWalk{f, bytes.TrimPrefix(text, []byte("\ufeff")), aliases}
	return w.find(f.path, 0)
}

// valuesIn returns the JSON of the values at the path of a field for which each value is right. A path that leads
// through an array can have several.
func (f field) valuesIn(text []byte, aliases map[string][]string) (values [][]byte) {
	f.collect = func(value []byte) { values = append(values, value) }
	f.in(text, aliases)
	return values
}

// jsonWalk looks for a field. After a fault in the text, rest is empty.
type jsonWalk struct {
	want    *field
	rest    []byte
	aliases map[string][]string
}

// peek returns the next byte that is no space; 0 at the end.
func (w *jsonWalk) peek() byte {
	for len(w.rest) > 0 {
		if c := w.rest[0]; c > ' ' {
			return c
		}
		w.rest = w.rest[1:]
	}
	return 0
}

// take skips the next byte if it is c.
func (w *jsonWalk) take(c byte) bool {
	if w.peek() != c {
		return false
	}
	w.rest = w.rest[1:]
	return true
}

// find reads one value, and reports whether it has the wanted field at the path. An empty path means the value itself.
func (w *jsonWalk) find(path string, depth int) bool {
	switch c := w.peek(); {
	case c == 0:
		return false
	case path == "" && w.want.collect != nil:
		w.want.collect(w.value())
		return false
	case path == "" && w.want.accepts == nil:
		return true
	case path == "" && w.want.objects && c == '{':
		return w.want.accepts(w.value(), false)
	case path == "" && w.want.nested != nil && depth < maxNestedDepth && w.isNested():
		return true
	case c == '[' && depth < maxFieldDepth:
		return w.inArray(path, depth+1)
	case c == '{' && depth < maxFieldDepth && path != "":
		return w.inObject(path, depth+1)
	case c == '[' || c == '{' || path != "":
		w.skip()
		return false
	case c == '"':
		return w.want.accepts(w.text(), true)
	}
	word := w.word()
	return len(word) > 0 && w.want.accepts(word, false)
}

// value reads one value and returns its JSON.
func (w *jsonWalk) value() []byte {
	before := w.rest
	w.skip()
	return before[:len(before)-len(w.rest)]
}

// isNested reports whether the next value is the wanted object or array. It does not move on.
func (w *jsonWalk) isNested() bool {
	after := *w
	return sameJSON(after.value(), w.want.nested)
}

func (w *jsonWalk) inObject(path string, depth int) bool {
	w.take('{')
	for w.peek() == '"' {
		name := w.text()
		below, ok := pathBelow(path, name)
		if !ok && w.aliases != nil {
			below, ok = pathBelowAny(path, w.aliases[string(name)])
		}
		w.take(':')
		if !ok {
			w.skip()
		} else if w.find(below, depth) {
			return true
		}
		w.take(',')
	}
	if !w.take('}') {
		w.rest = nil
	}
	return false
}

func (w *jsonWalk) inArray(path string, depth int) bool {
	w.take('[')
	first, below, _ := strings.Cut(path, ".")
	wanted := -1
	if first != "" && first[0] >= '0' && first[0] <= '9' {
		if n, err := strconv.Atoi(first); err == nil {
			wanted, path = n, below
		}
	}
	for i := 0; w.peek() != ']'; i++ {
		if wanted >= 0 && i != wanted {
			w.skip()
		} else if w.find(path, depth) {
			return true
		}
		if !w.take(',') {
			break
		}
	}
	if !w.take(']') {
		w.rest = nil
	}
	return false
}

// pathBelow returns the rest of a path that begins with the name.
func pathBelow(path string, name []byte) (rest string, ok bool) {
	n := len(name)
	if n > len(path) || path[:n] != string(name) {
		return "", false
	}
	if n == len(path) {
		return "", true
	}
	return path[n+1:], path[n] == '.'
}

func pathBelowAny(path string, names []string) (rest string, ok bool) {
	for _, name := range names {
		if rest, ok := pathBelow(path, []byte(name)); ok {
			return rest, true
		}
	}
	return "", false
}

// quoted reads a string with its quotes.
func (w *jsonWalk) quoted() (text []byte, escaped bool) {
	// IndexByte is many times faster than the loop, which is left for strings with escapes.
	if n := bytes.IndexByte(w.rest[1:], '"'); n >= 0 && bytes.IndexByte(w.rest[1:n+1], '\\') < 0 {
		text, w.rest = w.rest[:n+2], w.rest[n+2:]
		return text, false
	}
	for i := 1; i < len(w.rest); i++ {
		switch w.rest[i] {
		case '\\':
			escaped = true
			i++
		case '"':
			text, w.rest = w.rest[:i+1], w.rest[i+1:]
			return text, escaped
		}
	}
	w.rest = nil
	return nil, true
}

// text reads a string and returns its content.
func (w *jsonWalk) text() []byte {
	text, escaped := w.quoted()
	if !escaped {
		return text[1 : len(text)-1]
	}
	var content string
	if json.Unmarshal(text, &content) != nil {
		w.rest = nil
		return []byte{0xff} // no string has this content
	}
	return []byte(content)
}

// word reads a number, true, false or null.
func (w *jsonWalk) word() []byte {
	n := 0
	for n < len(w.rest) && !endsWord(w.rest[n]) {
		n++
	}
	word := w.rest[:n]
	w.rest = w.rest[n:]
	return word
}

func endsWord(c byte) bool { return c <= ' ' || c == ',' || c == '}' || c == ']' }

// skip reads one value.
func (w *jsonWalk) skip() {
	if c := w.peek(); c != '"' && c != '{' && c != '[' {
		w.word()
		return
	}
	for open := 0; len(w.rest) > 0; {
		switch w.rest[0] {
		case '"':
			w.quoted()
		case '{', '[':
			open++
			w.rest = w.rest[1:]
		case '}', ']':
			open--
			w.rest = w.rest[1:]
		default:
			w.rest = w.rest[1:]
		}
		if open == 0 {
			return
		}
	}
}
