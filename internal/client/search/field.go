package search

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"chronik/internal/base/rawjson"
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
		return bytes.Equal(text, r.value) || (isNumber && !isString && rawjson.EqualNumbers(string(text), string(r.value)))
	}
	if c := rawjson.FirstByte(r.value); (c == '{' || c == '[') && json.Valid(r.value) {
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
	w := jsonWalk{rawjson.Scanner{Rest: bytes.TrimPrefix(text, []byte("\ufeff"))}, f, aliases}
	return w.find(f.path, 0)
}

// valuesIn returns the JSON of the values at the path of a field for which each value is right. A path that leads
// through an array can have several.
func (f field) valuesIn(text []byte, aliases map[string][]string) (values [][]byte) {
	f.collect = func(value []byte) { values = append(values, value) }
	f.in(text, aliases)
	return values
}

// jsonWalk looks for a field.
type jsonWalk struct {
	rawjson.Scanner
	want    *field
	aliases map[string][]string
}

// find reads one value, and reports whether it has the wanted field at the path. An empty path means the value itself.
func (w *jsonWalk) find(path string, depth int) bool {
	switch c := w.Peek(); {
	case c == 0:
		return false
	case path == "" && w.want.collect != nil:
		w.want.collect(w.Value())
		return false
	case path == "" && w.want.accepts == nil:
		return true
	case path == "" && w.want.objects && c == '{':
		return w.want.accepts(w.Value(), false)
	case path == "" && w.want.nested != nil && depth < maxNestedDepth && w.isNested():
		return true
	case c == '[' && depth < maxFieldDepth:
		return w.inArray(path, depth+1)
	case c == '{' && depth < maxFieldDepth && path != "":
		return w.inObject(path, depth+1)
	case c == '[' || c == '{' || path != "":
		w.Skip()
		return false
	case c == '"':
		return w.want.accepts(w.Text(), true)
	}
	word := w.Word()
	return len(word) > 0 && w.want.accepts(word, false)
}

// isNested reports whether the next value is the wanted object or array. It does not move on.
func (w *jsonWalk) isNested() bool {
	after := *w
	return rawjson.Equal(after.Value(), w.want.nested)
}

func (w *jsonWalk) inObject(path string, depth int) bool {
	w.Take('{')
	for w.Peek() == '"' {
		name := w.Text()
		below, ok := pathBelow(path, name)
		if !ok && w.aliases != nil {
			below, ok = pathBelowAny(path, w.aliases[string(name)])
		}
		w.Take(':')
		if !ok {
			w.Skip()
		} else if w.find(below, depth) {
			return true
		}
		w.Take(',')
	}
	if !w.Take('}') {
		w.Rest = nil
	}
	return false
}

func (w *jsonWalk) inArray(path string, depth int) bool {
	w.Take('[')
	first, below, _ := strings.Cut(path, ".")
	wanted := -1
	if first != "" && first[0] >= '0' && first[0] <= '9' {
		if n, err := strconv.Atoi(first); err == nil {
			wanted, path = n, below
		}
	}
	for i := 0; w.Peek() != ']'; i++ {
		if wanted >= 0 && i != wanted {
			w.Skip()
		} else if w.find(path, depth) {
			return true
		}
		if !w.Take(',') {
			break
		}
	}
	if !w.Take(']') {
		w.Rest = nil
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
