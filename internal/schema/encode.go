package schema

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
)

// Limits of the work for one value. A small schema can ask for any amount of it: with unions in unions, and with
// defaults that contain defaults.
const (
	maxInputValues = 1_000_000
	stepsBase      = 1_000_000
	stepsPerByte   = 24
	stepsPerValue  = 8
	bytesPerStep   = 64
)

// EncodeOptions has the choices that the JSON of a value does not make.
type EncodeOptions struct {
	// Message is a name of a Protobuf message. Without it, that of Original counts, or else the first one.
	Message string
	// Original is the payload whose JSON was edited, or nil. It decides between the branches of Avro's unions.
	Original []byte
	// OriginalSchema is the Avro schema of Original, if that is another one.
	OriginalSchema Schema
}

// SyntaxError means that the input of Encode is not JSON.
type SyntaxError struct{ error }

func parseInput(text []byte) (*jsonValue, error) {
	v, err := (&jsonScanner{strict: true, limit: maxInputValues}).all(string(text))
	if err != nil {
		return nil, SyntaxError{err}
	}
	return v, nil
}

var errTooMuchWork = errors.New("the schema needs too much work for this value")

// work is the number of steps that are left.
type work int

func workFor(text []byte) work { return work(stepsBase + stepsPerByte*len(text)) }

// spend takes the steps to look at a value, but not at its items.
func (w *work) spend(v *jsonValue, more int) error {
	*w -= work(stepsPerValue + more + len(v.items) + len(v.text)/bytesPerStep)
	if *w < 0 {
		return errTooMuchWork
	}
	return nil
}

// misfit is a place where a value does not fit its schema. Most of them only rule out a branch, so the text is made
// late.
type misfit struct {
	at   *trail
	text func() string
}

func (m *misfit) Error() string { return placed(m.at, m.text()) }

// placed puts the path of a field before a text.
func placed(at *trail, text string) string {
	if at == nil {
		return text
	}
	return strings.TrimPrefix(at.String(), ".") + ": " + text
}

func misfitf(at *trail, format string, args ...any) error {
	return &misfit{at, func() string { return fmt.Sprintf(format, args...) }}
}

// unwanted returns the error for a value in place of which another thing is wanted.
func unwanted(at *trail, want any, found *jsonValue) error {
	return misfitf(at, "want %s, found %s", want, found)
}

// depthOf returns the number of steps to the place of a misfit.
func depthOf(err error) (depth int) {
	if m, ok := errors.AsType[*misfit](err); ok {
		for at := m.at; at != nil; at = at.parent {
			depth++
		}
	}
	return depth
}

// later is a text that is made when it is printed.
type later func() string

func (l later) String() string { return l() }

// String describes a value for a message.
func (v *jsonValue) String() string {
	switch v.kind {
	case jsonObject:
		return "an object"
	case jsonArray:
		return "an array"
	case jsonString:
		return fmt.Sprintf("%.60q", v.text)
	default:
		return fmt.Sprintf("%.60s", v.text)
	}
}

// field returns the place of a member of an object. A name that could be misread is in quotes.
func (t *trail) field(name string) *trail {
	if name == "" || strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || !strconv.IsPrint(c) }) {
		name = strconv.Quote(name)
	}
	return t.to(".", name)
}

func (t *trail) index(i int) *trail { return t.to("[", strconv.Itoa(i)+"]") }

// orList joins the first few of some choices.
func orList(choices []string) string {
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

func unknownField(at *trail, name string, known func() []string) error {
	return misfitf(at.field(name), "the schema has no such field: want %s",
		later(func() string { return orList(known()) }))
}

// byKey returns the members of an object. It returns none for other values, and for nil.
func (v *jsonValue) byKey() map[string]*jsonValue {
	if !v.is(jsonObject) {
		return nil
	}
	members := make(map[string]*jsonValue, len(v.items))
	for _, member := range v.items {
		members[member.key] = member
	}
	return members
}

// canonical returns a text that equal values share.
func (v *jsonValue) canonical() string {
	return string(jsonStyle{sorted: true, number: jsonOneSpelling}.append(nil, v))
}

// floatOf returns a number, or one of the three that JSON writes as strings.
func floatOf(v *jsonValue, bits int) (f float64, ok bool) {
	if v.is(jsonString) {
		i := slices.Index([]string{"NaN", "Infinity", "-Infinity"}, v.text)
		return []float64{0, math.NaN(), math.Inf(1), math.Inf(-1)}[i+1], i >= 0
	}
	f, err := strconv.ParseFloat(v.text, bits)
	return f, err == nil && v.is(jsonNumber)
}

// bytesOf accepts both alphabets of base64, with or without padding.
func bytesOf(v *jsonValue) (b []byte, ok bool) {
	encoding := base64.RawStdEncoding
	if strings.ContainsAny(v.text, "-_") {
		encoding = base64.RawURLEncoding
	}
	b, err := encoding.Strict().DecodeString(strings.TrimRight(v.text, "="))
	return b, err == nil && v.is(jsonString)
}

// otherTime matches a time as databases and programming languages write it.
var otherTime = regexp.MustCompile(
	`^(?i)(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:[.,]\d{1,9})?)? ?(?:(Z|UTC)|([-+]\d\d)(?::?(\d\d))?)?$`)

// standardTime returns a date with a time in the spelling of RFC 3339, and other text as it is. It adds no zone.
func standardTime(text string) string {
	parts := otherTime.FindStringSubmatch(text)
	if parts == nil {
		return text
	}
	text = parts[1] + "T" + parts[2] + cmp.Or(parts[3], ":00")
	switch {
	case parts[4] != "":
		return text + "Z"
	case parts[5] != "":
		return text + parts[5] + ":" + cmp.Or(parts[6], "00")
	}
	return text
}

// SameJSON reports whether two texts are JSON with the same meaning. All digits of their numbers count.
func SameJSON(a, b []byte) bool {
	x, err1 := parseInput(a)
	y, err2 := parseInput(b)
	return err1 == nil && err2 == nil && x.canonical() == y.canonical()
}

// RoundedField returns the path of a number that has lost digits on its way from before to after. Programs such as jq
// do that, because they read each number as a float64.
func RoundedField(before, after []byte) (path string, found bool) {
	x, err1 := parseInput(before)
	y, err2 := parseInput(after)
	if err1 != nil || err2 != nil {
		return "", false
	}
	exact, rounded := map[string]bool{}, map[string]bool{}
	x.eachNumber(nil, func(text string, _ *trail) {
		exact[jsonOneSpelling(text)] = true
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			rounded[jsonOneSpelling(strconv.FormatFloat(f, 'e', -1, 64))] = true
			rounded[jsonOneSpelling(strconv.FormatFloat(f, 'e', 16, 64))] = true
		}
	})
	y.eachNumber(nil, func(text string, at *trail) {
		text = jsonOneSpelling(text)
		if !found && rounded[text] && !exact[text] {
			path, found = strings.TrimPrefix(at.String(), "."), true
		}
	})
	return path, found
}

func (v *jsonValue) eachNumber(at *trail, visit func(text string, at *trail)) {
	if v.is(jsonNumber) {
		visit(v.text, at)
	}
	for i, item := range v.items {
		item.eachNumber(v.placeOf(i, at), visit)
	}
}

// placeOf returns the place of an item of an array or object.
func (v *jsonValue) placeOf(i int, at *trail) *trail {
	if v.is(jsonObject) {
		return at.field(v.items[i].key)
	}
	return at.index(i)
}
