//go:build long

package schemas

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// A step is a request of a file in testdata/requests. A file has paragraphs of these lines:
//
//	# a comment
//	@name = TEXT                        later lines can use the text by its name
//	METHOD PATH [BODY] => STATUS BODY   behind another status than 200, BODY is only the error_code
//	differs: REASON                     why another registry answers the requests of this paragraph in another way
//
// An indented line continues the line before. Text in `backticks` becomes a JSON string, and @large is a string of
// 1.1 MB. In an answer, "*" matches any value. An unknown @name there matches a new id, and becomes its name.
type step struct {
	place           string
	request, answer string
	definition      bool // request is a name, and answer is its text
	differs         string
}

var (
	quoted   = regexp.MustCompile("`[^`]*`")
	variable = regexp.MustCompile(`@[a-zA-Z0-9]+`)
)

func parseScript(t *testing.T, name, text string) (steps []step) {
	t.Helper()
	lines := strings.Split(text, "\n")
	paragraph := 0 // its first step
	for n := 0; n < len(lines); n++ {
		place, line := fmt.Sprintf("%s:%d", name, n+1), lines[n]
		for ; n+1 < len(lines) && strings.HasPrefix(lines[n+1], " "); n++ {
			line += " " + strings.TrimSpace(lines[n+1])
		}
		request, answer, isRequest := strings.Cut(line, " => ")
		reason, differs := strings.CutPrefix(line, "differs: ")
		switch {
		case line == "":
			paragraph = len(steps)
		case line[0] == '#':
		case line[0] == '@':
			request, answer, _ = strings.Cut(line, " = ")
			steps = append(steps, step{place: place, request: request, answer: answer, definition: true})
		case differs:
			for i := paragraph; i < len(steps); i++ {
				steps[i].differs = reason
			}
		case isRequest:
			steps = append(steps, step{place: place, request: request, answer: answer})
		default:
			t.Fatalf("%s: want a request with ' => ' and its answer: %s", place, line)
		}
	}
	return steps
}

// names has the texts and ids of a file, by their names with the @.
type names map[string]string

// expand replaces the known names, and turns unknown ones into JSON strings.
func (known names) expand(text string) string {
	text = variable.ReplaceAllStringFunc(text, func(name string) string {
		if value, ok := known[name]; ok {
			return value
		}
		return strconv.Quote(name)
	})
	return quoted.ReplaceAllStringFunc(text, func(s string) string {
		return string(testkit.Must(json.Marshal(s[1 : len(s)-1])))
	})
}

// match compares decoded JSON, and learns the ids of unknown names. Without exact, an object can have
// further fields, and the text of a schema can have another layout.
func (known names) match(got, want any, exact bool) bool {
	switch want := want.(type) {
	case map[string]any:
		got, ok := got.(map[string]any)
		ok = ok && (!exact || len(got) == len(want))
		for field := range want {
			value, has := got[field]
			ok = has && known.match(value, want[field], exact) && ok
		}
		return ok
	case []any:
		got, ok := got.([]any)
		ok = ok && len(got) == len(want)
		for i := 0; ok && i < len(want); i++ {
			ok = known.match(got[i], want[i], exact)
		}
		return ok
	case string:
		if strings.HasPrefix(want, "@") {
			return known.learn(want, got)
		}
		return got == want || want == "*" || (!exact && sameJSON(got, want))
	}
	return got == want
}

func sameJSON(got any, want string) bool {
	text, _ := got.(string)
	var a, b any
	return json.Unmarshal([]byte(text), &a) == nil && json.Unmarshal([]byte(want), &b) == nil && reflect.DeepEqual(a, b)
}

func (known names) learn(name string, value any) bool {
	id, ok := value.(float64)
	text := strconv.Itoa(int(id))
	for _, other := range known {
		ok = ok && other != text
	}
	known[name] = text
	return ok
}
