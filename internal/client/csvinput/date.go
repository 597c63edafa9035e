package csvinput

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/param"
	"chronik/internal/schema/walk"
)

// The orders of a date that ends with its year.
const (
	DayFirst   = "dmy"
	MonthFirst = "mdy"
)

// localDate matches the three numbers of a date with the first mark between them, and a time without a zone.
var localDate = regexp.MustCompile(
	`^(\d{1,4})([-./])(\d\d?)[-./](\d{1,4})(?:(?:T|,? +)(\d\d?:\d\d(?::\d\d(?:[.,]\d{1,9})?)?(?: [AP]M)?))?$`)

// date returns a date or a time in the spelling of RFC 3339. A text in another form is left to the schema.
func (o *Options) date(text string, needsZone bool) (string, error) {
	parts := localDate.FindStringSubmatch(strings.ToUpper(text))
	if parts == nil {
		return walk.StandardTime(text), nil
	}
	year, month, day := parts[1], parts[3], parts[4]
	switch {
	case len(year) == 4:
	case len(day) != 4:
		return "", errors.New("needs a year with four digits")
	case o.DateOrder == MonthFirst:
		month, day, year = parts[1], parts[3], parts[4]
	case o.DateOrder == DayFirst, parts[2] == ".":
		day, year = parts[1], parts[4]
	default:
		return "", hint.With(errors.New("has a form in which the day or the month may come first"),
			"--date-order dmy or --date-order mdy tells which")
	}

	switch local, ok := param.ParseDateTime(fmt.Sprintf("%s-%02s-%02s %s", year, month, day, parts[5]), time.UTC); {
	case !ok:
		return "", errors.New("is not in the calendar")
	case needsZone:
		return o.inZone(local)
	case parts[5] == "":
		return local.Format(time.DateOnly), nil
	default:
		return local.Format("2006-01-02T15:04:05.999999999"), nil
	}
}

// inZone returns the only instant at which the clocks of the zone show a time.
func (o *Options) inZone(local time.Time) (string, error) {
	if o.Zone == nil {
		return "", hint.With(errors.New("has no time zone"), "--time-zone gives it one, such as UTC or Europe/Berlin")
	}
	found := ""
	for _, days := range []int{-1, 1} { // the offsets before and after a change of the clocks
		_, offset := local.AddDate(0, 0, days).In(o.Zone).Zone()
		instant := local.Add(-time.Duration(offset) * time.Second)
		if _, actual := instant.In(o.Zone).Zone(); actual != offset {
			continue
		}
		text := instant.Format(time.RFC3339Nano)
		if found != "" && found != text {
			return "", errors.New("occurs twice, because the clocks change: write it as 2026-10-25T02:30:00+02:00")
		}
		found = text
	}
	if found == "" {
		return "", errors.New("does not occur, because the clocks change")
	}
	return found, nil
}
