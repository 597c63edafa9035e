package dev

import (
	"context"
	"fmt"
	"time"
)

// demoPatience is the time without progress after which the demo gives up.
const demoPatience = time.Minute

var errStalled = fmt.Errorf("nothing has moved for %.0f s", demoPatience.Seconds())

// untilStalled returns a context that ends with errStalled if moved is not called for demoPatience. Progress is a step
// that has ended, a record of a bulk write, or a byte of a transfer. The producers in the background do not count,
// because they go on beside a rejoin that is stuck.
func untilStalled(parent context.Context) (_ context.Context, moved, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	timer := time.AfterFunc(demoPatience, func() { cancel(errStalled) })
	return ctx, func() { timer.Reset(demoPatience) }, func() {
		timer.Stop()
		cancel(nil)
	}
}

// say reports a step that has ended.
func (d *demo) say(format string, args ...any) {
	d.moved()
	d.view.say(format, args...)
}
