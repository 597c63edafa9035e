package search

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"regexp/syntax"
	"strings"
	"time"
	"unicode/utf8"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/rawjson"
)

// The time of a regular expression is proportional to its instructions times the length of the text.
const (
	maxInstructions = 5000
	// quickSteps is the highest such product for which an expression runs without a look at the clock.
	quickSteps = 4 << 20
	// maxFolded limits a literal of any case, because its search compares it at each place of the text.
	maxFolded = 16
)

// ErrSlowRegex is the error of a regular expression that needs too long for one record.
var ErrSlowRegex = errors.New("the regular expression needs too long")

// expression is a regular expression that can be interrupted.
type expression struct {
	*regexp.Regexp
	instructions int
	literal      literal
	// words are those of the literal. colon is the text after the name of a field of JSON, if the expression has one.
	words  []literal
	colon  string
	buffer []byte
}

// literal is a part of each match of an expression. A search for it is many times faster than the expression.
type literal struct {
	text []byte
	// anyCase: the text is ASCII, and the case of its letters does not matter.
	anyCase bool
}

func (l literal) in(text []byte) bool {
	if !l.anyCase {
		return bytes.Contains(text, l.text)
	}
	const lower = 'a' - 'A'
	first := l.text[0] | lower
	for i, c := range text[:max(0, len(text)-len(l.text)+1)] {
		if c|lower == first && bytes.EqualFold(text[i:i+len(l.text)], l.text) {
			return true
		}
	}
	return false
}

func newExpression(text string) (*expression, error) {
	tree, err := syntax.Parse(text, syntax.Perl)
	if bad, ok := errors.AsType[*syntax.Error](err); ok {
		err = fmt.Errorf("%s: `%s`", bad.Code, bad.Expr)
	}
	if err != nil {
		return nil, api.Errorf(api.ErrInput, "the regular expression is not valid: %v", err)
	}
	e := &expression{instructions: codec.RegexpSize(tree), literal: literalOf(tree)}
	e.words = wordsOf(e.literal)
	for _, colon := range []string{":", ": "} {
		if strings.Contains(text, `"`+colon) {
			e.colon = colon
		}
	}
	if e.instructions > maxInstructions {
		return nil, api.Errorf(api.ErrInput, "the regular expression is too large: use fewer or smaller repetitions")
	}
	if e.Regexp, err = regexp.Compile(text); err != nil {
		return nil, api.Errorf(api.ErrInput, "the regular expression is not valid: %v", err)
	}
	return e, nil
}

// literalOf returns the longest literal that it finds in an expression. Its text is empty if there is none.
func literalOf(tree *syntax.Regexp) (longest literal) {
	consider := func(l literal) {
		if len(l.text) > len(longest.text) {
			longest = l
		}
	}
	switch tree.Op {
	case syntax.OpLiteral:
		anyCase := tree.Flags&syntax.FoldCase != 0
		// The replacement character matches each byte that is not UTF-8. K and S have a third form outside of ASCII.
		isAmbiguous := func(r rune) bool {
			return r == utf8.RuneError || (anyCase && (r >= utf8.RuneSelf || strings.ContainsRune("KkSs", r)))
		}
		for text := range strings.FieldsFuncSeq(string(tree.Rune), isAmbiguous) {
			if anyCase {
				text = text[:min(len(text), maxFolded)]
			}
			consider(literal{[]byte(text), anyCase})
		}
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus:
		for _, sub := range tree.Sub {
			consider(literalOf(sub))
		}
	default:
	}
	return longest
}

// inAny reports whether one of the texts has a match, as it is or in the plain spelling of JSON. A nil text has none.
func (e *expression) inAny(ctx context.Context, texts [][]byte, m *matching) (bool, error) {
	for _, text := range texts {
		found, err := m.match(ctx, e, text)
		if !found && err == nil && e.mayMatchPlain(text) {
			e.buffer = appendPlain(e.buffer[:0], text, false, cmp.Or(e.colon, ":"))
			if !bytes.Equal(e.buffer, text) {
				found, err = m.match(ctx, e, e.buffer)
			}
		}
		if found || err != nil {
			return found, err
		}
	}
	return false, ctx.Err()
}

func (e *expression) mayMatchPlain(text []byte) bool {
	return (e.colon != "" || bytes.IndexByte(text, '\\') >= 0) && rawjson.LooksLikeJSON(text) && hasAll(text, e.words)
}

// matching counts the work of the expressions for one record.
type matching struct {
	regexTimeout time.Duration
	steps        int64
	slow         *interruptible
}

func (m *matching) match(ctx context.Context, e *expression, text []byte) (bool, error) {
	if text == nil || !e.literal.in(text) {
		return false, nil
	}
	m.steps += int64(len(text)+1) * int64(e.instructions)
	if m.steps <= quickSteps {
		return e.Match(text), nil
	}
	if m.slow == nil {
		m.slow = &interruptible{ctx: ctx, began: time.Now(), regexTimeout: m.regexTimeout}
	}
	m.slow.text = text
	// After an interruption, the expression has taken that place for the end of the text.
	found := e.MatchReader(m.slow)
	return found && m.slow.err == nil, m.slow.err
}

// interruptible gives a text to a regular expression. It ends the text early if the time is over.
type interruptible struct {
	ctx          context.Context
	began        time.Time
	regexTimeout time.Duration
	text         []byte
	calls        int
	err          error
}

// ReadRune implements io.RuneReader.
func (in *interruptible) ReadRune() (r rune, size int, err error) {
	if in.calls%256 == 0 {
		in.err = in.ctx.Err()
		if in.regexTimeout > 0 && time.Since(in.began) > in.regexTimeout {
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
