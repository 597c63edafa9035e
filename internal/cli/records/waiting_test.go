package records

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestWaiting checks that each interruption gives two lines, however many errors there are.
func TestWaiting(t *testing.T) {
	var out strings.Builder
	w := waiting{w: &out}
	w.goesOn()
	w.stopped(errors.New("no broker answers"))
	w.stopped(errors.New("no leader"))
	w.answered() // too early
	w.last = time.Now().Add(-time.Minute)
	w.answered()
	w.goesOn()
	if strings.Count(out.String(), "\n") != 2 {
		t.Errorf("%q", out.String())
	}
	testkit.Golden(t, "output", out.String())
}
