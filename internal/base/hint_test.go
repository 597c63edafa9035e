package base_test

import (
	"errors"
	"fmt"
	"testing"

	"chronik/internal/base/hint"
)

func TestError(t *testing.T) {
	cause := errors.New("disk full")
	for _, c := range []struct {
		name       string
		err        error
		text, hint string
	}{
		{"message only", &hint.Error{Msg: "cannot start", Hint: "free space"}, "cannot start", "free space"},
		{
			"message and cause", &hint.Error{Msg: "cannot start", Hint: "free space", Err: cause}, "cannot start: disk full",
			"free space",
		},
		{"added to an error", hint.With(cause, "free space"), "disk full", "free space"},
		{"wrapped", fmt.Errorf("node 1: %w", hint.With(cause, "free space")), "node 1: disk full", "free space"},
		{"the outermost counts", hint.With(hint.With(cause, "inner"), "outer"), "disk full", "outer"},
		{
			"an empty one does not count", &hint.Error{Msg: "cannot start", Err: hint.With(cause, "free space")},
			"cannot start: disk full", "free space",
		},
		{"one of several joined", errors.Join(cause, hint.With(cause, "free space")), "disk full\ndisk full", "free space"},
		{"no hint", cause, "disk full", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := c.err.Error(); got != c.text {
				t.Errorf("text %q, want %q", got, c.text)
			}
			if got := hint.Of(c.err); got != c.hint {
				t.Errorf("hint %q, want %q", got, c.hint)
			}
		})
	}
	if !errors.Is(hint.With(cause, "free space"), cause) {
		t.Error("the cause is not found in the chain")
	}
}
