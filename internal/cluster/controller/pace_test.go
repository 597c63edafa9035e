package controller

import (
	"testing"
	"time"

	"chronik/internal/base/ident"
)

// TestPaceOfMoves: few moves begin together, and a slow cluster begins them less often.
func TestPaceOfMoves(t *testing.T) {
	may := []ident.RaftGroupID{5, 6, 7, 8, 9, 10}
	for _, c := range []struct{ atOnce, want int }{{1, 1}, {2, 1}, {10, 2}, {16, 4}, {100, 6}} {
		if got := beginNow(may, c.atOnce); len(got) != c.want || got[0] != 5 {
			t.Errorf("at most %d under way: %v begin, want the first %d", c.atOnce, got, c.want)
		}
	}
	if got := beginNow(nil, 10); len(got) != 0 {
		t.Errorf("%v begin of none", got)
	}
	for _, c := range []struct{ stored, want time.Duration }{
		{time.Millisecond, movePause}, {20 * time.Millisecond, 400 * time.Millisecond}, {time.Minute, restMost},
	} {
		if got := restAfter(c.stored); got != c.want {
			t.Errorf("stored in %v: the mover rests for %v, want %v", c.stored, got, c.want)
		}
	}
}
