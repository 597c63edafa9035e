package task

import (
	"math"
	"testing"
	"time"
)

func TestPausesDoubleUpToTheLongest(t *testing.T) {
	for failures, want := range []time.Duration{0, 3, 6, 12, 24, 25, 25} {
		if got := BackoffAfter(failures, 3, 25); got != want {
			t.Errorf("after %d failures: %d, want %d", failures, got, want)
		}
	}
	if got := BackoffAfter(math.MaxInt, 1, math.MaxInt64); got != math.MaxInt64 {
		t.Errorf("the pause has overflowed: %d", got)
	}
}
