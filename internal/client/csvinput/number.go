package csvinput

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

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
	return exponent > len(parts[1])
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
}

// read returns the JSON of a text that looks like a number.
func (n *numbers) read(text string) (string, error) {
	const advice = "--decimal-mark point or --decimal-mark comma tells how all numbers are written"
	withPoint, withComma := readNumber(pointForm, text), readNumber(commaForm, text)
	switch {
	case withPoint == withComma:
		return withPoint, nil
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
	number, err := r.numbers.read(text)
	if err == nil && f.kinds.Has(schema.KindInstant) && isEarlyTime(number) {
		return nil, hint.With(errors.New("would be a time before 1974: it may count days or seconds"),
			"format the column as a date, and save the file again; --column-type NAME=integer sends the number")
	}
	if err != nil || f.kinds.Has(schema.KindFloat|schema.KindDecimal) {
		return []byte(number), err
	}
	if _, power := jsontree.Decimal(number); power < 0 {
		return nil, errors.New("is not a whole number")
	}
	return []byte(jsontree.CanonicalNumber(number)), nil
}

// isEarlyTime reports whether a number is too small for the milliseconds of a recent time.
func isEarlyTime(number string) bool {
	ms, err := strconv.ParseFloat(number, 64)
	return err == nil && ms > 0 && ms < 1e11
}
