package restore

import (
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestManyLeftOutPartitionsShareANote(t *testing.T) {
	var r Report
	r.noteLeftOut(nil, "none")
	r.noteLeftOut([]string{"a-0", "a-1"}, "few")
	r.noteLeftOut(slices.Repeat([]string{"b-0"}, 2000), "many")
	testkit.Golden(t, "notes", strings.Join(r.Notes, "\n"))
}
