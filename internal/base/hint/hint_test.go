package hint

import (
	"errors"
	"fmt"
	"testing"
)

func TestError(t *testing.T) {
	cause := errors.New("disk full")
	for _, c := range []struct {
		name       string
		err        error
		text, hint string
	}{
		{"message only", &Error{Msg: "cannot start", Hint: "free space"}, "cannot start", "free space"},
		{
			"message and cause", &Error{Msg: "cannot start", Hint: "free space", Err: cause}, "cannot start: disk full",
			"free space",
		},
		{"added to an error", With(cause, "free space"), "disk full", "free space"},
		{"wrapped", fmt.Errorf("node 1: %w", With(cause, "free space")), "node 1: disk full", "free space"},
		{"the outermost counts", With(With(cause, "inner"), "outer"), "disk full", "outer"},
		{
			"an empty one does not count", &Error{Msg: "cannot start", Err: With(cause, "free space")},
			"cannot start: disk full", "free space",
		},
		{"one of several joined", errors.Join(cause, With(cause, "free space")), "disk full\ndisk full", "free space"},
		{"no hint", cause, "disk full", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := c.err.Error(); got != c.text {
				t.Errorf("text %q, want %q", got, c.text)
			}
			if got := Of(c.err); got != c.hint {
				t.Errorf("hint %q, want %q", got, c.hint)
			}
		})
	}
	if !errors.Is(With(cause, "free space"), cause) {
		t.Error("the cause is not found in the chain")
	}
}
