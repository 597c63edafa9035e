package search

import (
	"bytes"
	"regexp"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/rawjson"
)

// reading is one way to read a condition for a field or a header. Its value is nil if each value is right.
type reading struct {
	name  string
	value []byte
}

// member is a name and a value as JSON or a header of HTTP has them: "status": "PAID", or status: PAID.
var member = regexp.MustCompile(`^\s*(?:("[^"]+")\s*:|([^\s":=]+): )\s*(\S.*?),?\s*$`)

// parseCondition returns the readings of "name=value", or of only a name. A record must meet one of them. The first one
// is the text as it is, because names and values may have any characters. The last one is the more likely meaning: it
// lacks the blanks and quotes that people know from other languages. plainName simplifies its name further.
func parseCondition(text, kind, example string, plainName func(string) string) ([]reading, error) {
	literal := reading{name: text}
	name, value, hasValue := strings.Cut(text, "=")
	if hasValue {
		literal = reading{name, append([]byte{}, value...)}
	}
	if parts := member.FindStringSubmatch(text); parts != nil {
		name, value, hasValue = parts[1]+parts[2], parts[3], true
	}
	name = strings.TrimSpace(name)
	if compares(name, hasValue) {
		return nil,
			api.Errorf(api.ErrInput, "%s %q: only = is possible, as in %s; a regular expression can find other values",
				kind, text, example)
	}
	likely := reading{plainName(rawjson.Unquote(name)), literal.value}
	if hasValue && strings.Trim(value, "= ") != "" {
		likely.value = append([]byte{}, rawjson.Unquote(strings.TrimSpace(strings.TrimPrefix(value, "=")))...)
	}
	if likely.name == "" || (likely.name == literal.name && bytes.Equal(likely.value, literal.value)) {
		return []reading{literal}, nil
	}
	return []reading{literal, likely}, nil
}

// compares reports whether a condition has an operator such as > or !=. name is its part before the first =. A name in
// quotes has none.
func compares(name string, hasValue bool) bool {
	switch {
	case name == "" || rawjson.Unquote(name) != name || strings.HasSuffix(name, `"]`):
		return false
	case hasValue:
		return strings.ContainsAny(name[len(name)-1:], "<>!~")
	}
	return strings.ContainsAny(name, "<>")
}

var (
	pathRoot    = regexp.MustCompile(`^\$([.\[])`)
	pathBracket = regexp.MustCompile(`\.?\[(?:(\d+)|"([^"]+)"|'([^']+)')\]`)
	pathEach    = regexp.MustCompile(`\[\*?\]`)
)

// plainPath turns a path of JSONPath or jq, such as $.items[0].sku, into names with dots between them.
func plainPath(path string) string {
	path = pathEach.ReplaceAllString(pathRoot.ReplaceAllString(path, "$1"), "")
	return strings.TrimPrefix(pathBracket.ReplaceAllString(path, ".$1$2$3"), ".")
}
