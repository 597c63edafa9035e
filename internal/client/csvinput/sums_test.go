package csvinput

import (
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
)

func TestRowOfSums(t *testing.T) {
	const table = "name;city;count;price\na;x;1;1.000,1\nb;y;2;0,2\n"
	for last, isSums := range map[string]bool{
		"Total;;3;1.000,3":      true,
		"Grand Total;;;1000":    true,
		";SUMME:;3;":            true,
		";;3;1.000,3":           true,
		"Total 2026;;3;1000,30": true,
		"Summe;;3;1.000,30 €":   true,
		"Total;;3 items;":       true,
		"c;;3;1.000,3":          false,
		";;3;7":                 false,
		"Total Recall;;1990;":   false,
		"Total;Paris;3;1.000,3": false,
		"Total;;;":              false,
	} {
		got := read(table+last, Options{})
		if sent := strings.Count(got, "{"); (sent == 2) != isSums || strings.Contains(got, "sums") != isSums {
			t.Errorf("%s: %s", last, got)
		}
	}

	const short = "Name,n\na,1\nTotal,1"
	testkit.Golden(t, "refused", read(short, Options{}))
	testkit.Golden(t, "skipped", read(short, Options{Types: map[string]schema.Kinds{"name": Skip}}))
	testkit.Golden(t, "confirmed", read(short, Options{Types: map[string]schema.Kinds{"name": schema.KindText}}))
}
