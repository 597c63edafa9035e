package csvinput

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
)

// numberForm matches a sign, the digits before the decimal mark, those after it, and an exponent.
func numberForm(decimal, thousands string) *regexp.Regexp {
	grouped := `[1-9]\d{0,2}(?:[` + thousands + `'’ \x{a0}\x{202f}]\d{3})+`
	return regexp.MustCompile(`^([-+−]?)(\d*|` + grouped + `)(?:[` + decimal + `](\d+))?([eE][-+]?\d{1,3})?$`)
}

var (
	pointForm = numberForm(".", ",")
	commaForm = numberForm(",", ".")
	// shortened is the form in which a spreadsheet saves a number that is too long for its column.
	shortened = regexp.MustCompile(`^-?\d(?:[.,](\d+))?[eE]\+(\d{2,3})$`)
)

const shortenedWarning = "a number such as 1.23E+11, of which a spreadsheet may have dropped digits"

// isShortened reports whether a number has an exponent in place of its last digits.
func isShortened(text string) bool {
	parts := shortened.FindStringSubmatch(text)
	if parts == nil {
		return false
	}
	exponent, _ := strconv.Atoi(parts[2]) // it has only digits

	// R writes 1e+05 where that is shorter and loses nothing, up to 15 digits. Spreadsheets write a capital E.
	isExact := strings.Contains(text, "e") && exponent < 15 && len(strings.TrimPrefix(text, "-")) <= exponent
	return exponent > len(parts[1]) && !isExact
}

// readNumber returns the JSON of a number in a form, or "".
func readNumber(form *regexp.Regexp, text string) string {
	parts := form.FindStringSubmatch(text)
	if parts == nil || parts[2]+parts[3] == "" {
		return ""
	}
	groups := strings.FieldsFunc(parts[2], func(r rune) bool { return r < '0' || r > '9' })
	number := cmp.Or(strings.TrimLeft(strings.Join(groups, ""), "0"), "0")
	if parts[1] != "" && parts[1] != "+" {
		number = "-" + number
	}
	if parts[3] != "" {
		number += "." + parts[3]
	}
	return number + parts[4]
}

func looksLikeNumber(text string) bool {
	return readNumber(pointForm, text) != "" || readNumber(commaForm, text) != ""
}

// numbers reads the numbers of a file. All have the same decimal mark.
type numbers struct {
	// mark is 0 until a flag or a number has shown it.
	mark byte
	// pointByDefault: the delimiter is a comma, so 1.234 has its standard meaning.
	pointByDefault bool
	// shown: a flag or a number with only one meaning has given the mark.
	shown bool
}

// read returns the JSON of a text that looks like a number.
func (n *numbers) read(text string, whole bool) (string, error) {
	const advice = "--decimal-mark point or --decimal-mark comma tells how all numbers are written"
	withPoint, withComma := readNumber(pointForm, text), readNumber(commaForm, text)
	n.shown = n.shown || withPoint == "" || withComma == ""
	switch {
	case withPoint == withComma:
		return withPoint, nil
	case whole && !n.shown && strings.HasSuffix(withPoint, ".000"): // a count is rarely written with three decimals
		return "", hint.With(fmt.Errorf("may mean %s or %s", strings.TrimSuffix(withPoint, ".000"), withComma), advice)
	case n.mark != 0:
	case withPoint == "":
		n.mark = ','
	case withComma == "", n.pointByDefault && strings.Contains(text, "."):
		n.mark = '.'
	default:
		return "", hint.With(fmt.Errorf("may mean %s or %s", withPoint, withComma), advice)
	}
	number := withPoint
	if n.mark == ',' {
		number = withComma
	}
	if number == "" {
		return "", hint.With(fmt.Errorf("does not fit the decimal mark %q of the other numbers", n.mark), advice)
	}
	return number, nil
}

func (r *Reader) number(f *field, text string) ([]byte, error) {
	if isShortened(text) {
		if !f.kinds.Has(schema.KindFloat) {
			return nil, hint.With(errors.New("lacks its last digits"),
				"spreadsheets shorten long numbers: format the column as text or as a number, and save the file again")
		}
		r.warn(f.column, shortenedWarning)
	}
	whole := !f.kinds.Has(schema.KindFloat | schema.KindDecimal)
	number, err := r.numbers.read(text, whole)
	if err == nil && f.kinds.Has(schema.KindInstant) {
		err = checkEpoch(number, cmp.Or(f.unit, time.Millisecond))
	}
	if err != nil || !whole {
		return []byte(number), err
	}

	if _, power := jsontree.Decimal(number); power < 0 {
		return nil, errors.New("is not a whole number")
	}
	if value, _ := strconv.ParseFloat(number, 64); math.Abs(value) >= 1<<53 && isPrintedFloat(number) {
		return nil, hint.With(errors.New("is a floating-point number, which may have lost its last digits"),
			"export the column as integers; in pandas, one with missing values needs the dtype Int64")
	}
	return []byte(jsontree.CanonicalNumber(number)), nil
}

// isPrintedFloat reports whether a whole number has the form in which Python prints a float.
func isPrintedFloat(number string) bool {
	return strings.HasSuffix(number, ".0") || strings.Contains(number, "e")
}

// nonFinite has the spellings of PostgreSQL, pandas, polars and R.
var nonFinite = map[string]string{
	"NaN": "NaN", "nan": "NaN", "Infinity": "Infinity", "Inf": "Infinity", "inf": "Infinity",
	"-Infinity": "-Infinity", "-Inf": "-Infinity", "-inf": "-Infinity",
}

// The seconds since 1970 that are plausible for a number in a field for an instant. A recent time in another unit is
// off by a factor of 1000, and so outside of them.
const (
	earliestEpoch = 1e8             // in 1973
	latestEpoch   = 7_258_118_400   // the year 2200
	yearOne       = -62_135_596_800 // the earliest time of most databases
	lastDay       = 253_402_128_000 // 9999-12-30, since the last day often stands for "never"
	year10000     = 253_402_387_200 // with a day for time zones
)

var unitNames = map[time.Duration]string{
	time.Millisecond: "milliseconds", time.Microsecond: "microseconds", time.Nanosecond: "nanoseconds",
}

// checkEpoch returns an error if a number probably does not count this unit since 1970.
func checkEpoch(number string, unit time.Duration) error {
	count, _ := strconv.ParseFloat(number, 64) // infinite if it is too large
	seconds := count * unit.Seconds()
	compact, err := time.Parse("20060102150405"[:min(max(len(number), 12), 14)], number)

	var problem string
	switch {
	case number == "-9223372036854775808":
		return hint.With(errors.New("is how pandas writes NaT as an integer"), nullHint(number))
	case err == nil && compact.Year() >= 1900 && compact.Year() < 2100:
		problem = "may be the digits of " + compact.Format(time.DateTime)
	case seconds > 0 && seconds < earliestEpoch:
		problem = "would be a time before 1974: it may count days or a larger unit"
	case seconds >= latestEpoch && (seconds < lastDay || seconds > year10000), seconds < yearOne:
		problem = "would be a time centuries away: it may count a smaller unit"
	default:
		return nil
	}
	return hint.With(fmt.Errorf("%s, but the field counts %s since 1970", problem, unitNames[unit]),
		"export the column as a time, such as 2026-12-24T18:00:00Z; --column-type NAME=integer sends the number")
}
