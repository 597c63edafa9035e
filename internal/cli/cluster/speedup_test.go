//go:build integration

package cluster

import (
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/server/health"
)

func TestWaitingTellsOnceWhyAReturnIsSlow(t *testing.T) {
	h := &api.Health{Problems: []api.Problem{{Kind: health.Returning, Text: "it returns", Advice: "speed it up"}}}
	var out strings.Builder
	told := map[string]bool{}
	printProgress(&out, h, told)
	printProgress(&out, h, told)
	if want := "waiting: it returns\n  speed it up\nwaiting: it returns\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
