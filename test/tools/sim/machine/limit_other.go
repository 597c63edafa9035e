//go:build !linux

package machine

import "time"

// limit does nothing, because only Linux sets the limits of another process. Ctrl-C ends a run that hangs.
func limit(int, time.Duration) error { return nil }
