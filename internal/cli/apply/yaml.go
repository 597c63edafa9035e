package apply

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/printable"
	"chronik/internal/base/textfile"
	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
)

// inputErrors collects what is wrong with a file.
type inputErrors struct {
	path string
	list []inputError
}

type inputError struct {
	line int // 0: no line has the cause
	text string
}

func (m *inputErrors) add(line int, format string, args ...any) {
	m.list = append(m.list, inputError{line, fmt.Sprintf(format, args...)})
}

// check adds err with its advice, unless it is nil. It reports whether err is nil.
func (m *inputErrors) check(line int, err error) bool {
	if err != nil {
		m.add(line, "%s", strings.TrimSuffix(kafkaerr.Text(err)+"; "+hint.Of(err), "; "))
	}
	return err == nil
}

// err returns an error that lists the errors by line, or nil.
func (m *inputErrors) err() error {
	slices.SortStableFunc(m.list, func(a, b inputError) int { return a.line - b.line })
	var lines []string
	for _, one := range slices.Compact(m.list) {
		place := m.path + ui.Either(one.line > 0, ":"+strconv.Itoa(one.line), "")
		lines = append(lines, ui.Sprintf("%s: %s", place, one.text))
	}
	if len(lines) == 0 {
		return nil
	}
	return printable.MultilineError(fmt.Sprintf("nothing was changed, because of %s:\n%s",
		ui.Counted(len(lines), "error"), strings.Join(lines, "\n")))
}

// reader reads the nodes of YAML. After an error, a method returns a zero value, so that the others are found, too.
// It takes each scalar as it is written: YAML's types would make a number of the name 007.
type reader struct {
	inputErrors
	// room is what aliases may still expand to, in bytes.
	room int
}

// documents returns the top nodes of all documents. closed is true if the text ends with YAML's marker for the end.
func (r *reader) documents(data []byte) (tops []*yaml.Node, closed bool) {
	data, err := textfile.Decode(data)
	if at, ok := errors.AsType[*textfile.LineError](err); ok {
		r.add(at.Line, "%v: save the file as UTF-8", at.Err)
		return nil, false
	}
	// Files that were joined have a byte-order mark at the beginning of a line.
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data))
	text = strings.ReplaceAll(text, "\n\ufeff", "\n")
	r.room = 64*len(text) + 1<<16
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return tops, strings.HasSuffix(strings.TrimSpace(text), "\n"+endMarker)
		case err != nil && onlyTabs.MatchString(text): // YAML refuses them, although they look like empty lines
			return r.documents(onlyTabs.ReplaceAll([]byte(text), nil))
		case err != nil:
			r.syntax(text, err)
			return nil, false
		case !r.resolve(&document, 0):
			return nil, false
		case !isNull(document.Content[0]):
			tops = append(tops, document.Content[0])
		}
	}
}

// endMarker is the line that ends a document of YAML.
const endMarker = "..."

// resolve replaces the aliases below n by their nodes. It returns false if they make the document too large.
func (r *reader) resolve(n *yaml.Node, depth int) bool {
	r.room -= len(n.Value) + 16
	if r.room < 0 || depth > 500 {
		r.add(n.Line, "the file is nested too deeply, or its aliases repeat too much")
		return false
	}
	if strings.HasPrefix(n.Tag, "!") && !slices.Contains(plainTags, n.Tag) {
		r.add(n.Line, "the tag %s has no meaning here; a text that begins with ! needs quotes", n.Tag)
	}
	for i, child := range n.Content {
		if child.Kind == yaml.AliasNode {
			n.Content[i] = child.Alias
		}
		if !r.resolve(n.Content[i], depth+1) {
			return false
		}
	}
	return true
}

var plainTags = []string{"!!map", "!!seq", "!!str", "!!int", "!!float", "!!bool", "!!null", "!!timestamp", "!!merge"}

var (
	syntaxError = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)`)
	control     = regexp.MustCompile(`[\x00-\x08\x0b-\x1f\x7f-\x84\x86-\x9f\x{fffe}\x{ffff}]`)
	onlyTabs    = regexp.MustCompile(`(?m)^ *\t[ \t]*(#.*)?$`)
	tabIndent   = regexp.MustCompile(`(?m)^ *-? *\t[ \t]*[^\s#]`)
)

// syntax adds an error of the parser. That often names no line, or the one at which the enclosing block begins. So
// this function searches the first line with which the text has the error.
func (r *reader) syntax(text string, err error) {
	if at := control.FindStringIndex(text); at != nil {
		r.add(1+strings.Count(text[:at[0]], "\n"), "the control character %q is not allowed", text[at[0]:at[1]])
		return
	}
	lines := strings.SplitAfter(text, "\n")
	low, high := 0, len(lines)-1
	for low < high {
		middle := (low + high) / 2
		if other := firstError(strings.Join(lines[:middle+1], "")); other.Error() == err.Error() {
			high = middle
		} else {
			low = middle + 1
		}
	}
	cause := "this is not valid YAML: " + syntaxError.FindStringSubmatch(err.Error())[2]
	switch {
	case tabIndent.MatchString(lines[low]):
		cause = "the line is indented with a tab, and YAML allows only spaces"
	case strings.HasPrefix(lines[low], "```"):
		cause = "the line is a code fence of Markdown, which does not belong to the file"
	case strings.Contains(lines[low], "\u00a0"):
		cause += "; the line has a no-break space"
	case strings.Contains(cause, "alphabetic"):
		cause += `; a * needs quotes: "*"`
	}
	r.add(low+1, "%s", cause)
}

// firstError returns the first error of the parser, which is io.EOF for a valid text.
func firstError(text string) (err error) {
	for decoder := yaml.NewDecoder(strings.NewReader(text)); err == nil; {
		err = decoder.Decode(&yaml.Node{})
	}
	return err
}

func isNull(n *yaml.Node) bool { return n.Tag == "!!null" }

// isEmpty reports whether nothing is written in the place of a node.
func isEmpty(n *yaml.Node) bool { return isNull(n) && n.Value == "" }

// pair is an entry of a mapping.
type pair struct {
	name       string
	key, value *yaml.Node
}

// pairs returns the entries of a mapping in their order, and then those that the key << adds.
func (r *reader) pairs(n *yaml.Node, what string) (all []pair) {
	if n == nil {
		return nil
	}
	if strings.Contains(n.Value, "\u00a0") {
		r.add(n.Line, "%s: a no-break space is in the place of a space", what)
		return nil
	}
	if n.Kind != yaml.MappingNode {
		r.add(n.Line, "%s: want lines of the form 'name: value' below it, or {} for none", what)
		return nil
	}
	lines := map[string]int{}
	var merged []pair
	for two := range slices.Chunk(n.Content, 2) {
		switch key := two[0]; {
		case key.Kind != yaml.ScalarNode:
			r.add(key.Line, "%s: want a name before the colon", what)
		case key.Tag == "!!merge":
			for _, other := range oneOrMore(two[1]) {
				merged = append(merged, r.pairs(other, "<<")...)
			}
		case lines[key.Value] > 0:
			r.add(key.Line, "%q is there twice: first in line %d", key.Value, lines[key.Value])
		default:
			all, lines[key.Value] = append(all, pair{key.Value, key, two[1]}), key.Line
		}
	}
	for _, p := range merged {
		if lines[p.name] == 0 {
			all, lines[p.name] = append(all, p), p.key.Line
		}
	}
	return all
}

// fields returns the values of a mapping whose keys are among the known ones.
func (r *reader) fields(n *yaml.Node, what string, known ...string) map[string]*yaml.Node {
	found := map[string]*yaml.Node{}
	for _, p := range r.pairs(n, what) {
		if slices.Contains(known, p.name) {
			found[p.name] = p.value
		} else {
			r.unknown(p, what, known)
		}
	}
	return found
}

func (r *reader) unknown(p pair, what string, known []string) {
	advice := cmp.Or(config.DidYouMean(p.name, known), "; it has "+strings.Join(known, ", "))
	if strings.Contains(p.name, ".") && slices.Contains(known, "settings") { // no key has a dot
		advice = ui.Either(strings.HasSuffix(what, " settings"), "; indent settings more than the name above it",
			"; a setting belongs below the key settings")
	}
	r.add(p.key.Line, "%s has no key %q%s", what, p.name, advice)
}

// items returns the members of a list.
func (r *reader) items(n *yaml.Node, what string) []*yaml.Node {
	if n.Kind != yaml.SequenceNode {
		r.add(n.Line, "%s: want lines that begin with '- ' below it, or [] for none", what)
		return nil
	}
	return n.Content
}

// oneOrMore returns the members of a list, or else the node itself, which may be nil.
func oneOrMore(n *yaml.Node) []*yaml.Node {
	switch {
	case n == nil:
		return nil
	case n.Kind == yaml.SequenceNode:
		return n.Content
	}
	return []*yaml.Node{n}
}

// text returns a scalar as it is written, and "" for nil. It refuses what a word processor or a web page adds.
func (r *reader) text(n *yaml.Node, what string) string {
	odd := func(c rune) bool {
		return (!unicode.IsPrint(c) && c != '\n' && c != '\t') || strings.ContainsRune("‘“„", c)
	}
	switch {
	case n == nil:
	case n.Kind != yaml.ScalarNode || n.Value == "":
		r.add(n.Line, "%s: want one value", what)
	case n.Style == 0 && strings.ContainsFunc(n.Value, odd):
		r.add(n.Line, "%s: %+q has a curly quote or an invisible character; in quotes it is accepted", what, n.Value)
	default:
		return n.Value
	}
	return ""
}

// number returns a number from 1 to most, and 0 for nil.
func (r *reader) number(n *yaml.Node, what string, most int) int {
	text := r.text(n, what)
	number, err := strconv.Atoi(strings.TrimSpace(text))
	if text != "" && (err != nil || number < 1 || number > most) {
		r.add(n.Line, "%s: %q is not a number from 1 to %d", what, text, most)
		return 0
	}
	return number
}

// boolean returns false for nil.
func (r *reader) boolean(n *yaml.Node, what string) bool {
	text := strings.ToLower(r.text(n, what))
	if !slices.Contains([]string{"", "true", "false"}, text) {
		r.add(n.Line, "%s: want true or false, not %q", what, n.Value)
	}
	return text == "true"
}

// appendJSON appends a node as JSON. Keys keep their order. A number that JSON lacks, such as 007, stays text.
func (r *reader) appendJSON(b []byte, n *yaml.Node) []byte {
	switch {
	case n.Kind == yaml.MappingNode:
		b = append(b, '{')
		for _, p := range r.pairs(n, "JSON") {
			b = append(r.appendJSON(append(append(b, quoted(p.name)...), ':'), p.value), ',')
		}
		return append(bytes.TrimSuffix(b, []byte(",")), '}')
	case n.Kind == yaml.SequenceNode:
		b = append(b, '[')
		for _, item := range n.Content {
			b = append(r.appendJSON(b, item), ',')
		}
		return append(bytes.TrimSuffix(b, []byte(",")), ']')
	case isNull(n):
		return append(b, "null"...)
	case n.Tag == "!!bool" && json.Valid([]byte(strings.ToLower(n.Value))):
		return append(b, strings.ToLower(n.Value)...)
	case n.Style == 0 && json.Valid([]byte(n.Value)):
		return append(b, n.Value...)
	}
	return append(b, quoted(n.Value)...)
}

// quoted returns a text as a string of JSON.
func quoted(text string) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // each text can be written
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
