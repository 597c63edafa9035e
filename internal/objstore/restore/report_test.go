//go:build integration

package restore

import (
	"slices"
	"strings"
	"testing"
)

func TestManyLeftOutPartitionsShareANote(t *testing.T) {
	var r Report
	r.noteLeftOut(nil, "none")
	r.noteLeftOut([]string{"a-0", "a-1"}, "few")
	r.noteLeftOut(slices.Repeat([]string{"b-0"}, 2000), "many")
	if len(r.Notes) != 3 || r.Notes[1] != "left out: a-1: few" ||
		!strings.HasSuffix(r.Notes[2], "b-0 and 1995 more partitions; for each: many") {
		t.Errorf("%q", r.Notes)
	}
}
