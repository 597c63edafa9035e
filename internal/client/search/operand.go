package search

// This file reads the value on the right of an operator, and warns if the records have values of another kind.

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/param"
	"chronik/internal/base/rawjson"
)

const day = 24 * time.Hour

// The integers that look like seconds since 1970 are the years 2001 to 2096. As milliseconds they are early in 1970.
const leastSeconds, mostSeconds = 1e9, 4e9

// LooksLikeSeconds reports whether a number of milliseconds since 1970 is more likely one of seconds.
func LooksLikeSeconds(n int64) bool { return n >= leastSeconds && n < mostSeconds }

// timeParts matches the year, the month, the day, the hour with the minute, the second, its fraction, and the zone.
var timeParts = regexp.MustCompile(`^(\d{4})-(\d\d?)-(\d\d?)(?:([Tt ]\d\d?:\d\d)(:\d\d)?([.,]\d+)?)?(.*)$`)

func newOperand(text string, quoted bool, now time.Time) *operand {
	o := &operand{text: append([]byte{}, text...), quoted: quoted}
	o.number, o.isNumber = parseDecimal(o.text)
	age, isAge := strings.CutPrefix(text, "now-")
	switch parts := timeParts.FindStringSubmatch(text); {
	case parts != nil:
		o.setTime(fmt.Sprintf("%s-%02s-%02s", parts[1], parts[2], parts[3]), parts[4], parts[5]+parts[6], parts[7])
	case quoted:
	case isAge || text == "now":
		d, err := config.ParseDuration(age)
		o.time = now.Add(-d)
		o.isTime = err == nil || !isAge
	case slices.Contains([]string{"null", "true", "false"}, strings.ToLower(text)):
		o.word = strings.ToLower(text)
	}
	return o
}

// setTime reads a time from its parts. Its last part gives its span.
func (o *operand) setTime(date, clock, seconds, zone string) {
	o.lacksZone = clock != "" && zone == ""
	switch {
	case clock == "" && strings.HasPrefix(zone, "-") && !strings.Contains(zone, ":"):
		return // 2026-03-01-0001 is rather the number of an invoice than a day with a zone
	case clock == "":
		clock = " 00:00"
		o.span = day
	case seconds == "":
		o.span = time.Minute
	case len(seconds) == len(":00"):
		o.span = time.Second
	}
	o.time, o.isTime = param.ParseTime(date+clock+seconds+zone, time.UTC)
}

// compareTime is compare for a time. Each time within the span equals the operand.
func (o *operand) compareTime(t time.Time) int {
	if t.After(o.time) && t.Sub(o.time) < o.span {
		return 0
	}
	return t.Compare(o.time)
}

// equalsByTime reports whether = compares times. Quotes ask for the same text, unless a blank makes them necessary.
func (o *operand) equalsByTime() bool {
	return o.isTime && (!o.quoted || bytes.ContainsRune(o.text, ' '))
}

// forRecordTime makes a time of a number of seconds. Other numbers count milliseconds.
func (f *Filter) forRecordTime(o *operand) {
	n, _ := strconv.ParseFloat(string(o.text), 64)
	switch {
	case o.isNumber && n >= leastSeconds && n < mostSeconds:
		since, err := time.ParseDuration(string(o.text) + "s") // it keeps all digits of a fraction
		if err != nil {
			since = time.Duration(n * float64(time.Second))
		}
		o.time = time.Unix(0, 0).Add(since)
		o.isTime = true
		if !bytes.ContainsRune(o.text, '.') {
			o.span = time.Second
		}
	case o.isNumber && n > 0 && (n < leastSeconds || n >= 1e6*leastSeconds):
		f.warn("The time %s counts as milliseconds since 1970. A day looks like 2026-12-24.", o.text)
	case o.isTime && o.lacksZone:
		f.warn("The time %s has no zone, so it counts as UTC. Z or +01:00 at its end names one.", o.text)
	}
}

func (f *Filter) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(f.warnings, text) {
		f.warnings = append(f.warnings, text)
	}
}

// The kinds of values, in the words of a warning.
const (
	aText    = "a text"
	aNumber  = "a number"
	aTime    = "a time"
	aBoolean = "true or false"
)

func kindOfValue(text []byte, isString bool) string {
	if _, isNumber := parseDecimal(text); isNumber {
		return aNumber
	}
	if _, isTime := timeIn(text); isTime {
		return aTime
	}
	if isString {
		return aText
	}
	return aBoolean
}

// clash names the kinds of the operand and of a value if their comparison makes no sense. Otherwise it returns "".
func (o *operand) clash(text []byte, isString, isEquality bool) string {
	own, other := aText, kindOfValue(text, isString)
	switch {
	case o.isNumber:
		own = aNumber
	case o.word != "":
		own = aBoolean
	case o.isTime && (!isEquality || o.equalsByTime() || len(text) == len(o.text)):
		own = aTime
	}
	a, _ := strconv.ParseInt(string(o.text), 10, 64)
	b, notWhole := strconv.ParseInt(string(text), 10, 64)
	switch {
	case LooksLikeSeconds(min(a, b)) && LooksLikeSeconds(max(a, b)/1000):
		return "seconds with milliseconds, if these are times"
	case own == other, own == aTime && notWhole == nil, bytes.Equal(text, o.text):
		return ""
	case isEquality && isString && other != aTime: // a string can have any content
		return ""
	}
	return own + " with " + other
}

// kindProbes is the number of records in which a condition looks for a value of the kind of its operand.
const kindProbes = 1000

// kindCheck finds out whether a field has only values that a condition cannot compare.
type kindCheck struct {
	subject *subject
	// fitting accepts the values of the right kind, and sets warning for the others.
	fitting field
	warning string
	probes  int
}

// checkKind prepares the warnings about the operand of =, != or an operator such as <.
func (f *Filter) checkKind(s *subject, operator string, o *operand) {
	if !o.quoted && slices.Contains([]string{"None", "nil", "undefined"}, string(o.text)) {
		f.warn("%s counts as a text. For a field without a value, write null.", o.text)
	}
	if first := rawjson.FirstByte(o.text); !s.isField() || o.word == "null" || first == '{' || first == '[' {
		return
	}
	k := &kindCheck{subject: s, probes: kindProbes}
	k.fitting = field{path: s.path, accepts: func(text []byte, isString bool) bool {
		if isNull(text, isString) {
			return false
		}
		kinds := o.clash(text, isString, isEquality(operator))
		if kinds != "" && k.warning == "" { // It has no value of a record, so that all pages have the same sentence.
			k.warning = fmt.Sprintf("The condition %s %s %s compares %s.", s.text, operator, o.written(), kinds)
		}
		return kinds == ""
	}}
	s.kindCheck = k
	f.kinds = append(f.kinds, k)
}

func isEquality(operator string) bool { return operator == "=" || operator == "!=" }

func (o *operand) written() string {
	if o.quoted {
		return strconv.Quote(string(o.text))
	}
	return string(o.text)
}

// probe looks at a record, until one has a value of the right kind.
func (k *kindCheck) probe(c *candidate) {
	if k == nil || k.probes == 0 {
		return
	}
	k.probes--
	if k.subject.has(c, &k.fitting) {
		k.probes = 0
		k.warning = ""
	}
}
