package operate

import (
	"bytes"
	"context"
	"errors"
	"io"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"chronik/internal/record"
)

// Conditions select records by their content. A record must meet all of them. An empty one is no condition.
type Conditions struct {
	// Contains is a text in the key, the value or the value of a header. Regex is a regular expression for the same.
	Contains, Regex string
	// Fields are those of a value that is JSON or has a schema: "customer.name=Ada", or only the path of a field that
	// must exist.
	Fields []string
	// Headers are "name=value", or only the name.
	Headers []string
}

// Limits of conditions. The time of a regular expression is proportional to its instructions times the text's length.
const (
	maxConditions     = 20
	maxConditionBytes = 4096
	maxInstructions   = 5000
	// quickSteps is the highest such product for which an expression runs without a look at the clock.
	quickSteps = 4 << 20
)

// ErrSlowRegex is the error of a regular expression that needs too long for one record.
var ErrSlowRegex = errors.New("the regular expression needs too long")

// Filter checks Conditions. The web console and 'chronik consume' both use it, so they find the same records.
type Filter struct {
	// Patience limits the time of the regular expression for one record. 0: only the context limits it.
	Patience time.Duration

	contains []byte
	regex    *expression
	fields   []field
	headers  []header
}

// header is a condition. Its value is nil if each value is right.
type header struct {
	name  string
	value []byte
}

// ParseConditions returns the filter of the conditions; nil if there is none.
func ParseConditions(c Conditions) (*Filter, error) {
	all := slices.DeleteFunc(slices.Concat([]string{c.Contains, c.Regex}, c.Fields, c.Headers),
		func(text string) bool { return text == "" })
	switch {
	case len(all) == 0:
		return nil, nil
	case len(all) > maxConditions:
		return nil, Errorf(ErrInput, "there are %d conditions, and at most %d are allowed", len(all), maxConditions)
	case slices.ContainsFunc(all, func(text string) bool { return len(text) > maxConditionBytes }):
		return nil, Errorf(ErrInput, "a condition is longer than %d bytes", maxConditionBytes)
	}
	f := &Filter{contains: []byte(c.Contains)}
	for _, text := range c.Fields {
		if strings.HasPrefix(text, "=") {
			return nil, Errorf(ErrInput, "field %q: want a path and a value, such as customer.name=Ada", text)
		}
		if text != "" {
			f.fields = append(f.fields, newField(text))
		}
	}
	for _, text := range c.Headers {
		if text != "" {
			name, value := nameAndValue(text)
			f.headers = append(f.headers, header{name, value})
		}
	}
	var err error
	if c.Regex != "" {
		f.regex, err = newExpression(c.Regex)
	}
	return f, err
}

// nameAndValue returns the parts of "name=value". Without "=", the value is nil.
func nameAndValue(text string) (string, []byte) {
	if name, value, ok := strings.Cut(text, "="); ok {
		return name, append([]byte{}, value...)
	}
	return text, nil
}

// Matches reports whether a record meets the conditions. A key or value that the decoder knows counts as its JSON, and
// each other one as its bytes. The error is ErrSlowRegex or that of the context.
func (f *Filter) Matches(ctx context.Context, r *record.Record, d *Decoder) (bool, error) {
	for _, want := range f.headers {
		if !slices.ContainsFunc(r.Headers, want.is) {
			return false, nil
		}
	}
	hasText := len(f.contains) > 0 || f.regex != nil
	if !hasText && len(f.fields) == 0 {
		return true, nil
	}
	value := d.textOf(ctx, partValue, r.Value)
	for i := range f.fields {
		if !f.fields[i].in(value) {
			return false, ctx.Err()
		}
	}
	if !hasText {
		return true, nil
	}
	texts := append(make([][]byte, 0, 8), value, d.textOf(ctx, partKey, r.Key))
	for _, h := range r.Headers {
		texts = append(texts, h.Value)
	}
	if !slices.ContainsFunc(texts, func(text []byte) bool { return bytes.Contains(text, f.contains) }) {
		return false, ctx.Err()
	}
	if f.regex == nil {
		return true, nil
	}
	return f.regex.inAny(ctx, texts, f.Patience)
}

func (h header) is(got record.HeaderField) bool {
	return got.Key == h.name && (h.value == nil || got.Value != nil && bytes.Equal(got.Value, h.value))
}

// expression is a regular expression that can be interrupted.
type expression struct {
	*regexp.Regexp
	instructions int
	// literal is a part of each match. A search for it is many times faster than the expression.
	literal []byte
}

func newExpression(text string) (*expression, error) {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, Errorf(ErrInput, "the regular expression is not valid: %s",
			strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	}
	e := &expression{instructions: instructionsOf(tree), literal: literalOf(tree)}
	if e.instructions > maxInstructions {
		return nil, Errorf(ErrInput, "the regular expression is too large: use fewer or smaller repetitions")
	}
	if e.Regexp, err = regexp.Compile(text); err != nil {
		return nil, Errorf(ErrInput, "the regular expression is not valid: %v", err)
	}
	return e, nil
}

// instructionsOf estimates the size of an expression's program before it is made. The parser limits the depth of the
// tree, and the product of nested repetitions.
func instructionsOf(tree *syntax.Regexp) int {
	n := 1
	if tree.Op == syntax.OpLiteral {
		n = len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		n += instructionsOf(sub)
	}
	if tree.Op == syntax.OpRepeat {
		n *= max(1, tree.Min, tree.Max)
	}
	return n
}

// literalOf returns the longest text that it finds in each match of an expression; nil if it finds none.
func literalOf(tree *syntax.Regexp) []byte {
	var longest []byte
	switch tree.Op {
	case syntax.OpLiteral:
		// The replacement character also matches each byte that is not UTF-8.
		if text := string(tree.Rune); tree.Flags&syntax.FoldCase == 0 && !strings.ContainsRune(text, utf8.RuneError) {
			return []byte(text)
		}
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus:
		for _, sub := range tree.Sub {
			if text := literalOf(sub); len(text) > len(longest) {
				longest = text
			}
		}
	default:
	}
	return longest
}

// inAny reports whether one of the texts has a match. A nil text has none.
func (e *expression) inAny(ctx context.Context, texts [][]byte, patience time.Duration) (bool, error) {
	var slow *interruptible
	steps := int64(0)
	for _, text := range texts {
		if text == nil || !bytes.Contains(text, e.literal) {
			continue
		}
		steps += int64(len(text)+1) * int64(e.instructions)
		if steps <= quickSteps {
			if e.Match(text) {
				return true, nil
			}
			continue
		}
		if slow == nil {
			slow = &interruptible{ctx: ctx, began: time.Now(), patience: patience}
		}
		slow.text = text
		// After an interruption, the expression has taken that place for the end of the text.
		if found := e.MatchReader(slow); found || slow.err != nil {
			return slow.err == nil, slow.err
		}
	}
	return false, ctx.Err()
}

// interruptible gives a text to a regular expression. It ends the text early if the time is over.
type interruptible struct {
	ctx      context.Context
	began    time.Time
	patience time.Duration
	text     []byte
	calls    int
	err      error
}

// ReadRune implements io.RuneReader.
func (in *interruptible) ReadRune() (r rune, size int, err error) {
	if in.calls%256 == 0 {
		in.err = in.ctx.Err()
		if in.patience > 0 && time.Since(in.began) > in.patience {
			in.err = ErrSlowRegex
		}
	}
	if in.err != nil {
		return 0, 0, in.err
	}
	in.calls++
	if len(in.text) == 0 {
		return 0, 0, io.EOF
	}
	r, size = utf8.DecodeRune(in.text)
	in.text = in.text[size:]
	return r, size, nil
}
