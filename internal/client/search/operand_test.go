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
	for text, want := range map[string]string{
		"paid != yes":               "compares a text with true or false",
		"paid != 1":                 "compares a number with true or false",
		`total != "990,50"`:         "compares a text with a number",
		`at < "24.12.2020"`:         "compares a text with a time",
		`at != "2020-12-24"`:        "compares a text with a time",
		"not at > 1608832800":       "compares a number with a time",
		"not status > 2020-12-24":   "compares a time with a text",
		"millis > 1608832900":       "compares seconds with milliseconds",
		"status != None":            "write null",
		"time < 1608832800000000":   "counts as milliseconds",
		`time > "2020-12-24 18:00"`: "counts as UTC",

		"status != 5 and long < 0 and note != 1 and total != null and millis < now and tags = []": "",
	} {
		f := testkit.Must(ParseConditions(Conditions{Where: text}))
		testkit.Must(f.Matches(t.Context(), 0, &anOrder, nil))
		if got := strings.Join(f.Warnings(), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %s", text, got, want)
		}
	}
}
