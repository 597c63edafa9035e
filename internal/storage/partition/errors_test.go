package partition

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"chronik/internal/raft/raftgroup"
)

// TestHideEngine: a request for another group gets errors of this package with the text that they had.
func TestHideEngine(t *testing.T) {
	for _, m := range engineErrors {
		err := fmt.Errorf("metadata: %w", m.engine)
		if got := HideEngine(err); !errors.Is(got, m.here) || errors.Is(got, m.engine) || got.Error() != err.Error() {
			t.Errorf("%v became %v", err, got)
		}
		if got := fromEngine(err); !errors.Is(got, m.here) {
			t.Errorf("%v of a partition is %v, want %v", err, got, m.here)
		}
	}
	refused := fmt.Errorf("refused: %w (%w)", raftgroup.ErrNotLeader, context.DeadlineExceeded)
	if got := HideEngine(refused); !errors.Is(got, ErrNotLeader) {
		t.Errorf("%v became %v", refused, got)
	}
	other := errors.New("a surprise")
	if got := HideEngine(other); !errors.Is(got, other) || HideEngine(nil) != nil {
		t.Errorf("%v became %v", other, got)
	}
}
