package avro

// This file has the rules of Avro's logical types: which declarations are valid, and which values they have.

import (
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// Warnings returns a sentence for each declaration of a schema that readers ignore. It does not look into imports.
func Warnings(s schema.Schema) []string {
	if avro, ok := s.(*parsedSchema); ok {
		return slices.Clone(avro.warnings)
	}
	return nil
}

func (p *parser) warn(at *jsontree.Path, format string, args ...any) {
	if !p.imported && len(p.warnings) < walk.MaxWarnings {
		p.warnings = append(p.warnings, at.Errorf(format, args...).Error())
	}
}

// declared returns the logical type that the text of a type names, whether or not it is valid.
func (t *node) declared() string {
	name, _ := (&jsontree.Value{Kind: jsontree.Object, Items: t.props}).StringAt("logicalType")
	return name
}

// checkLogicalType warns of a logical type that is not valid. The specification says to ignore it.
func (p *parser) checkLogicalType(t *node, at *jsontree.Path) {
	name, reason := t.declared(), ""
	times, isTime := timeTypes[name]
	switch {
	case name == "":
	case t.logical == "decimal":
		if t.kind == kindFixed && float64(t.precision()) > math.Log10(2)*float64(8*t.size-1) {
			reason = fmt.Sprintf("%d bytes are too few for its precision", t.size)
		}
	case t.form() != "":
	case isTime:
		reason = "it needs the type " + times.kind.String()
	case requirements[name] != "":
		reason = "it needs " + requirements[name]
	default:
		reason = "Avro does not define it"
	}
	if reason != "" {
		p.warn(at, "readers ignore the logical type %.100q and see only %s, because %s", name, t, reason)
	}
}

// requirements describes the valid declarations of the logical types that are no times.
var requirements = map[string]string{
	"decimal": `the type bytes or fixed, a "precision" from 1, and a "scale" from 0 to the precision; both are ` +
		"numbers without quotes and without a point",
	"big-decimal": "the type bytes",
	"uuid":        "the type string, or fixed with the size 16",
	"duration":    "the type fixed with the size 12",
}

// holdsNumber reports whether an int or a long has this value.
func (t *node) holdsNumber(n int64) bool {
	if form := t.form(); strings.HasPrefix(form, "time-") {
		return n >= 0 && n < int64(24*time.Hour/timeTypes[form].unit)
	}
	return t.kind == kindLong || n == int64(int32(n))
}

// holdsBytes reports whether a type of bytes or a fixed type has this value.
func (t *node) holdsBytes(b []byte) bool {
	switch {
	case t.kind == kindFixed:
		return len(b) == t.size
	case t.logical == "big-decimal":
		return isBigDecimal(b)
	}
	return len(b) > 0 || t.logical != "decimal"
}

// isBigDecimal reports whether b has the digits of a number as Avro's bytes, and then its scale as an int.
func isBigDecimal(b []byte) bool {
	d := decoder{in: b}
	size, err := d.long()
	if err != nil || size < 1 || size > int64(len(d.in)) {
		return false
	}
	d.in = d.in[size:]
	scale, err := d.long()
	return err == nil && scale == int64(int32(scale)) && len(d.in) == 0
}

// bigDecimalOf returns the bytes for a number. Its scale keeps the zeros at the end, as Java's BigDecimal does.
func bigDecimalOf(number string) (b []byte, ok bool) {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(number), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	_, power := jsontree.Decimal("1e" + exponent)
	scale := int64(len(fraction)) - power
	if len(mantissa) > maxDecimal || scale != int64(int32(scale)) {
		return nil, false
	}
	digits := twosComplement(whole+fraction, 0)
	b = append(binary.AppendVarint(nil, int64(len(digits))), digits...)
	return binary.AppendVarint(b, scale), true
}

var plainDecimal = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?$`)

// isDecimal reports whether a value is a number, with or without quotes.
func isDecimal(v *jsontree.Value) bool {
	return v.Is(jsontree.Number) ||
		(v.Is(jsontree.String) && len(v.Text) <= maxDecimal && plainDecimal.MatchString(v.Text))
}

// isOtherSpelling reports whether a logical type can take a value only in a form that Decode does not print.
func (t *node) isOtherSpelling(v *jsontree.Value) bool {
	switch form := t.form(); form {
	case "decimal":
		return v.Is(jsontree.String)
	case "big-decimal":
		return isDecimal(v)
	default:
		return strings.Contains(form, "timestamp") && walk.StandardTime(v.Text) != v.Text
	}
}

// timeOf returns the time that is n units after the beginning of 1970.
func timeOf(n int64, unit time.Duration) time.Time {
	if perSecond := int64(time.Second / unit); perSecond > 0 {
		return time.Unix(n/perSecond, n%perSecond*int64(unit)).UTC()
	}
	return time.Unix(n*int64(unit/time.Second), 0).UTC()
}

var unitNames = map[time.Duration]string{
	24 * time.Hour: "days", time.Millisecond: "milliseconds", time.Microsecond: "microseconds",
	time.Nanosecond: "nanoseconds",
}

// leastSeconds is the smallest number that looks like the seconds since 1970. It is a time in 1973.
const leastSeconds = 1e8

// oddity returns a warning for a value that fits a type, but is hardly what its author has meant; otherwise "".
func (t *node) oddity(v *jsontree.Value) string {
	form := t.form()
	switch {
	case t.invalidDecimal:
		return "the text is read as base64, because the decimal of the schema is not valid"
	case form != "date" && !strings.Contains(form, "timestamp"):
		return ""
	}
	n, _ := integerOf(form, v)
	unit, when := timeTypes[form].unit, ""
	switch year := timeOf(n, unit).Year(); {
	case year < 1 || year > 9999:
		when = "outside the years 1 to 9999, which many consumers cannot read"
	case year == 1970 && n >= leastSeconds && v.Is(jsontree.Number):
		when = "in the year 1970"
	default:
		return ""
	}
	return fmt.Sprintf("the %s is %s: a number counts %s since 1970", form, when, unitNames[unit])
}

// otherUnit reports whether two types are dates or times whose numbers count different units.
func (t *node) otherUnit(other *node) bool {
	a, b := timeTypes[t.form()].unit, timeTypes[other.form()].unit
	return a != 0 && b != 0 && a != b
}
