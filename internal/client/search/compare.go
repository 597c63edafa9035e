package search

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"chronik/internal/base/param"
	"chronik/internal/base/rawjson"
)

// subjectKind is the part of a record that a name means.
type subjectKind int

const (
	ofKey subjectKind = iota + PartKey
	ofValue
	ofHeader
	ofPartition
	ofOffset
	ofTime
)

// kindsByName has the names that mean a part of the record, and no field of its value.
var kindsByName = map[string]subjectKind{
	"key": ofKey, "value": ofValue, "header": ofHeader, "partition": ofPartition, "offset": ofOffset, "time": ofTime,
}

var meanings = [...]string{
	ofKey: "the record's key or a part of it", ofValue: "the record's value or a part of it", ofHeader: "a header",
	ofPartition: "the record's partition", ofOffset: "the record's offset", ofTime: "the record's time",
}

// subject is what a name in a condition or a column means.
type subject struct {
	// text is the name as it was written.
	text string
	kind subjectKind
	// path is the name of a header, or leads to a field. It is empty for a whole key or value.
	path string
	// fullPath is the path that the name would have if its first word were no part of the record.
	fullPath string
	// example is a value that one record has there, in quotes.
	example string
	// exists finds the field, whatever its value is.
	exists field
	// kindCheck is nil unless a condition compares the field with a value.
	kindCheck *kindCheck
}

func (s *subject) isField() bool { return s.kind <= ofValue && s.path != "" }

// in reports whether a record has the field or the header.
func (s *subject) in(c *candidate) bool {
	if s.isField() {
		return c.hasField(int(s.kind), s.exists.in)
	}
	return s.has(c, &field{})
}

// has reports whether the subject has a value in a record that a condition accepts.
func (s *subject) has(c *candidate, want *field) bool {
	switch {
	case s.isField():
		return c.hasField(int(s.kind), want.in)
	case s.kind == ofHeader:
		for _, h := range c.Headers {
			if h.Key == s.path && want.isWhole(h.Value) {
				return true
			}
		}
		return false
	case s.kind <= ofValue:
		got := c.contentOf(int(s.kind), false)
		c.noteProblem(got.problem)
		if got.schema != nil && string(got.text) == "null" {
			return want.isWhole(nil)
		}
		return want.isWhole(got.text)
	}
	return want.accepts(strconv.AppendInt(c.digits[:0], s.number(c), 10), false)
}

// number returns the partition, the offset, or the time in milliseconds.
func (s *subject) number(c *candidate) int64 {
	return [...]int64{ofPartition: int64(c.partition), ofOffset: c.Offset, ofTime: c.Timestamp}[s.kind]
}

// noteExample keeps a value of the subject for the case that no record meets the condition.
func (s *subject) noteExample(c *candidate) {
	switch {
	case s.example != "":
	case s.isField():
		got := c.contentOf(int(s.kind), true)
		s.example = exampleOf(s.exists.valuesIn(got.text, got.schema.Aliases()))
	case s.kind == ofHeader || s.kind == ofKey:
		s.has(c, &field{accepts: func(text []byte, _ bool) bool {
			s.example = exampleOf([][]byte{text})
			return true
		}})
	}
}

// isWhole reports whether the condition accepts a whole key, value or header. That can be a text, a string of JSON, or
// an integer as Kafka's serializers write it.
func (f *field) isWhole(b []byte) bool {
	switch {
	case f.accepts == nil:
		return true
	case b == nil:
		return f.accepts([]byte("null"), false)
	case f.accepts(b, true):
		return true
	case rawjson.FirstByte(b) == '"' && json.Valid(b):
		return f.accepts([]byte(rawjson.Unquote(string(bytes.TrimSpace(b)))), true)
	case len(b) == 4 && bytes.ContainsFunc(b, isNoText):
		return f.accepts(strconv.AppendInt(nil, int64(int32(binary.BigEndian.Uint32(b))), 10), false)
	case len(b) == longBytes && bytes.ContainsFunc(b, isNoText):
		return f.accepts(strconv.AppendInt(nil, int64(binary.BigEndian.Uint64(b)), 10), false)
	}
	return f.nested != nil && rawjson.Equal(b, f.nested)
}

// operand is the value on the right of an operator.
type operand struct {
	text             []byte
	quoted           bool
	number           decimal
	time             time.Time
	isNumber, isTime bool
	// span is the length of the day, the minute or the second that begins at time; 0 for an exact time.
	span time.Duration
	// lacksZone is set for a time of day without a zone.
	lacksZone bool
	// word is null, true or false, if the text is one of them in any case and without quotes.
	word string
}

// equality returns the condition that a field equals the operand. One in quotes is only a text.
func (o *operand) equality(path string) field {
	f := newField(reading{path, o.text})
	meansNull := string(o.text) == "null"
	byMeaning := o.equalsByTime() || (!o.quoted && o.isNumber && json.Valid(o.text))
	if byMeaning || (o.word != "" && o.word != string(o.text)) {
		f.needle = nil
	}
	f.accepts = func(text []byte, isString bool) bool {
		if bytes.Equal(text, o.text) {
			return !meansNull || isString == o.quoted
		}
		if o.word != "" {
			return !isString && string(text) == o.word
		}
		if !byMeaning || (o.isNumber && hasLeadingZero(text)) {
			return false
		}
		order, ok := o.compare(text, isString)
		return ok && order == 0
	}
	return f
}

// hasLeadingZero reports whether a text is a code such as 007, which is not the same as the number 7.
func hasLeadingZero(text []byte) bool {
	return len(text) > 1 && text[0] == '0' && text[1] >= '0' && text[1] <= '9'
}

// compare returns -1, 0 or 1 if a value is less than, equal to or greater than the operand. ok is false for a value of
// another kind. A number may be in a string, as those of Protobuf with 64 bits are.
func (o *operand) compare(text []byte, isString bool) (order int, ok bool) {
	switch {
	case o.isNumber:
		n, ok := parseDecimal(text)
		return n.compare(&o.number), ok
	case o.isTime:
		t, ok := timeIn(text)
		return o.compareTime(t), ok
	}
	return bytes.Compare(text, o.text), isString
}

// timeIn reads the time in a field. The size of an integer tells its unit, which is right for the years 1974 to 5000.
func timeIn(text []byte) (time.Time, bool) {
	if beginsWithDate(text) {
		return param.ParseTime(string(text), time.UTC)
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	switch size := max(n, -n); {
	case size < 1e11:
		return time.Unix(n, 0), err == nil
	case size < 1e14:
		return time.UnixMilli(n), true
	case size < 1e17:
		return time.UnixMicro(n), true
	}
	return time.Unix(0, n), err == nil
}

func beginsWithDate(text []byte) bool {
	return len(text) >= len(time.DateOnly) && text[4] == '-' && text[7] == '-'
}

// decimal is a number with all its digits: sign times 0.DIGITS times 10 to the power of magnitude. Its first digit is
// not 0.
type decimal struct {
	sign, magnitude int
	whole, fraction []byte
}

// parseDecimal reads a number such as -12.30 or 1e-7.
func parseDecimal(text []byte) (d decimal, ok bool) {
	digits := func() []byte {
		n := 0
		for n < len(text) && text[n] >= '0' && text[n] <= '9' {
			n++
		}
		found := text[:n]
		text = text[n:]
		return found
	}
	take := func(one, other byte) bool {
		found := len(text) > 0 && (text[0] == one || text[0] == other)
		if found {
			text = text[1:]
		}
		return found
	}
	d.sign = 1
	if take('-', '-') {
		d.sign = -1
	}
	d.whole = digits()
	if take('.', '.') {
		d.fraction = digits()
	}
	ok = len(d.whole)+len(d.fraction) > 0
	if ok && take('e', 'E') {
		exponent, err := strconv.ParseInt(string(text), 10, 30)
		d.magnitude = int(exponent)
		ok = err == nil
		text = nil
	}
	d.whole = bytes.TrimLeft(d.whole, "0")
	d.magnitude += len(d.whole)
	if len(d.whole) == 0 {
		rest := bytes.TrimLeft(d.fraction, "0")
		d.fraction, d.magnitude = rest, d.magnitude-len(d.fraction)+len(rest)
	}
	if len(d.whole)+len(d.fraction) == 0 {
		d.sign = 0
	}
	return d, ok && len(text) == 0
}

func (d *decimal) digit(i int) byte {
	switch {
	case i < len(d.whole):
		return d.whole[i]
	case i < len(d.whole)+len(d.fraction):
		return d.fraction[i-len(d.whole)]
	}
	return '0'
}

func (d *decimal) compare(e *decimal) int {
	if d.sign != e.sign || d.sign == 0 {
		return cmp.Compare(d.sign, e.sign)
	}
	order := cmp.Compare(d.magnitude, e.magnitude)
	for i := 0; order == 0 && i < max(len(d.whole)+len(d.fraction), len(e.whole)+len(e.fraction)); i++ {
		order = cmp.Compare(d.digit(i), e.digit(i))
	}
	return d.sign * order
}

// orders has the results of compare for which each operator holds.
var orders = map[string][]int{"<": {-1}, "<=": {-1, 0}, ">": {1}, ">=": {0, 1}, "=": {0}, "!=": {-1, 1}}

// ordering returns the condition of an operator such as <.
func (o *operand) ordering(path, operator string) field {
	wanted := orders[operator]
	return field{path: path, accepts: func(text []byte, isString bool) bool {
		order, ok := o.compare(text, isString)
		return ok && slices.Contains(wanted, order)
	}}
}
