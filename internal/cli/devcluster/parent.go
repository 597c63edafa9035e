package devcluster

import (
	"context"
	"errors"
	"os"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/task"
)

// ErrParentEnded is the cause with which a context of WithParent ends.
var ErrParentEnded = hint.With(errors.New("the process that started this fixture has ended"),
	"a cluster on fixed ports runs until it is stopped: 'chronik dev --ephemeral'")

// WithParent returns a context that ends with the parent process. It asks for the parent's pid again and again. Linux
// could send a signal instead, but it does that when the parent's thread ends, and macOS has no such signal.
func WithParent(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	parent := os.Getppid()
	if adopted(parent) {
		cancel(ErrParentEnded)
	}
	go func() {
		for range task.Every(ctx, 100*time.Millisecond) {
			if os.Getppid() != parent {
				cancel(ErrParentEnded)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
