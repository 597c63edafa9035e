package cluster

import (
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
)

func TestWaitingTellsOnceWhyAReturnIsSlow(t *testing.T) {
	h := &api.Health{Problems: []api.Problem{{Kind: finding.Returning.Name, Text: "it returns", Advice: "speed it up"}}}
	var out strings.Builder
	told := map[string]bool{}
	printProgress(&out, h, told)
	printProgress(&out, h, told)
	if got := out.String(); strings.Count(got, "it returns") != 2 || strings.Count(got, "speed it up") != 1 {
		t.Errorf("got %q", got)
	}
	testkit.Golden(t, "output", out.String())
}
