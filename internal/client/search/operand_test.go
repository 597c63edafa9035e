package search

import (
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestOperands: a day or a second is its whole span, and the words of JSON have any case.
func TestOperands(t *testing.T) {
	r := anOrder
	r.Timestamp += 250
	for want, all := range map[bool][]string{
		true: {
			"at = 2020-12-24", "at <= 2020-12-24", "at >= 2020-12-24", "millis = 2020-12-24", "time = 2020-12-24",
			`time = "2020-12-24 18:00:00"`, `at = "2020-12-24 18:00:00"`, "at = 2020-12-24T19:00+01:00",
			"time <= 2020-12-24T18:00:00Z", "time > 2020-12-24T18:00:00.000Z", "time > 2020-12-24T18:00Z",
			"time = 1608832800", "time < 1608832800.5", "time > 5", `at > "2020-2-5"`,
			"note = NULL", "paid = True", "paid != FALSE", "word != NULL", "time = 2020-12-25+09:00",
		},
		false: {
			"at > 2020-12-24", "at < 2020-12-24", "at != 2020-12-24", "at = 2020-12-23", "time != 2020-12-24",
			"seconds = 2020-12-24T17:59:59Z", "time > 1608832801", "note != NULL", "paid != True", `note = "NULL"`,
			"at = 2020-12-24-0001",
		},
	} {
		for _, text := range all {
			if finds(t, Conditions{Where: text}, &r) != want {
				t.Errorf("%s: want %v", text, want)
			}
		}
	}
}

func TestOperandsOfAnotherKind(t *testing.T) {
	const fitting = "status != 5 and long < 0 and note != 1 and total != null and millis < now and tags = []"
	for _, text := range []string{
		"paid != yes",
		"paid != 1",
		`total != "990,50"`,
		`at < "24.12.2020"`,
		`at != "2020-12-24"`,
		"not at > 1608832800",
		"not status > 2020-12-24",
		"millis > 1608832900",
		"status != None",
		"time < 1608832800000000",
		`time > "2020-12-24 18:00"`,
		fitting,
	} {
		f := testkit.Must(ParseConditions(Conditions{Where: text}))
		testkit.Must(f.Matches(t.Context(), 0, &anOrder, nil))
		if got := strings.Join(f.Warnings(), "\n"); (got == "") != (text == fitting) {
			t.Errorf("%s: warnings %q", text, got)
		} else if got != "" {
			testkit.Golden(t, text, got)
		}
	}
}
