package walk

// This file has what the encoders of the three formats share.

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/schema/jsontree"
)

// Limits of the work for one value. A small schema can ask for any amount of it: with unions in unions, and with
// defaults that contain defaults.
const (
	StepsBase     = 1_000_000
	stepsPerByte  = 24
	StepsPerValue = 8
	BytesPerStep  = 64
)

// MaxWarnings limits the warnings of one kind about a schema or a value.
const MaxWarnings = 10

// ErrTooMuchWork means that a Budget is used up.
var ErrTooMuchWork = errors.New("the schema needs too much work for this value")

// Budget is the number of steps that are left.
type Budget int

// BudgetFor returns the budget for a JSON text.
func BudgetFor(text []byte) Budget { return Budget(StepsBase + stepsPerByte*len(text)) }

// Spend takes the steps to look at a value, but not at its items.
func (w *Budget) Spend(v *jsontree.Value, more int) error {
	*w -= Budget(StepsPerValue + more + len(v.Items) + len(v.Text)/BytesPerStep)
	if *w < 0 {
		return ErrTooMuchWork
	}
	return nil
}

// Mismatch is a place where a value does not fit its schema. Most of them only rule out a branch, so the text is made
// late.
type Mismatch struct {
	at   *jsontree.Path
	text func() string
	// Found is the value in place of which the schema wants another one. It is nil for other faults.
	Found *jsontree.Value
	rule  string
}

// WithRule notes the keyword that has caused a Mismatch, unless an inner one is noted. It returns err.
func WithRule(err error, keyword string) error {
	if m, ok := errors.AsType[*Mismatch](err); ok && m.rule == "" {
		m.rule = keyword
	}
	return err
}

// AsViolation returns a Mismatch as a *Violation, and other errors as they are.
func AsViolation(err error) error {
	m, ok := errors.AsType[*Mismatch](err)
	if !ok {
		return err
	}
	return &Violation{Field: strings.TrimPrefix(m.at.Redacted().String(), "."), Rule: m.rule, Err: err}
}

func (m *Mismatch) Error() string { return WithPath(m.at, m.text()) }

// WithPath puts the path of a field before a text.
func WithPath(at *jsontree.Path, text string) string {
	if at == nil {
		return text
	}
	return strings.TrimPrefix(at.String(), ".") + ": " + text
}

// Mismatchf returns a Mismatch. It formats the arguments only when its text is needed.
func Mismatchf(at *jsontree.Path, format string, args ...any) error {
	return &Mismatch{at: at, text: func() string { return fmt.Sprintf(format, args...) }}
}

// Unexpected returns the error for a value in place of which another thing is wanted.
func Unexpected(at *jsontree.Path, want any, found *jsontree.Value) error {
	return &Mismatch{at: at, text: func() string { return fmt.Sprintf("want %s, found %s", want, found) }, Found: found}
}

// DepthOf returns the number of steps to the place of a Mismatch.
func DepthOf(err error) (depth int) {
	if m, ok := errors.AsType[*Mismatch](err); ok {
		for at := m.at; at != nil; at = at.Parent {
			depth++
		}
	}
	return depth
}

// Lazy is a text that is made when it is printed.
type Lazy func() string

func (l Lazy) String() string { return l() }

// OrList joins the first few of some choices.
func OrList(choices []string) string {
	const most = 12
	switch n := len(choices); {
	case n == 0:
		return "nothing"
	case n == 1:
		return choices[0]
	case n > most:
		return fmt.Sprintf("%s or one of %d others", strings.Join(choices[:most-1], ", "), n-most+1)
	default:
		return strings.Join(choices[:n-1], ", ") + " or " + choices[n-1]
	}
}

// UnknownField returns the error for a field that the schema lacks.
func UnknownField(at *jsontree.Path, name string, known func() []string) error {
	return Mismatchf(at.Field(name), "the schema has no such field: want %s",
		Lazy(func() string { return OrList(known()) }))
}

// FloatOf returns a number, or one of the three that JSON writes as strings.
func FloatOf(v *jsontree.Value, bits int) (f float64, ok bool) {
	if v.Is(jsontree.String) {
		i := slices.Index([]string{"NaN", "Infinity", "-Infinity"}, v.Text)
		return []float64{0, math.NaN(), math.Inf(1), math.Inf(-1)}[i+1], i >= 0
	}
	f, err := strconv.ParseFloat(v.Text, bits)
	return f, err == nil && v.Is(jsontree.Number)
}

// BytesOf accepts both alphabets of base64, with or without padding.
func BytesOf(v *jsontree.Value) (b []byte, ok bool) {
	encoding := base64.RawStdEncoding
	if strings.ContainsAny(v.Text, "-_") {
		encoding = base64.RawURLEncoding
	}
	b, err := encoding.Strict().DecodeString(strings.TrimRight(v.Text, "="))
	return b, err == nil && v.Is(jsontree.String)
}

// otherTime matches a time as databases and programming languages write it.
var otherTime = regexp.MustCompile(
	`^(?i)(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:[.,]\d{1,9})?)? ?(?:(Z|UTC)|([-+]\d\d)(?::?(\d\d))?)?$`)

// StandardTime returns a date with a time in the spelling of RFC 3339, and other text as it is. It adds no zone.
// It does not parse the time: that would change the digits of the fraction and +00:00, which are a record's content.
func StandardTime(text string) string {
	parts := otherTime.FindStringSubmatch(text)
	if parts == nil {
		return text
	}
	seconds := strings.Replace(cmp.Or(parts[3], ":00"), ",", ".", 1) // RFC 3339 has no decimal comma
	text = parts[1] + "T" + parts[2] + seconds
	switch {
	case parts[4] != "":
		return text + "Z"
	case parts[5] != "":
		return text + parts[5] + ":" + cmp.Or(parts[6], "00")
	}
	return text
}

// UUIDForm matches the text of a UUID.
var UUIDForm = regexp.MustCompile(`^(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
