package bucket

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"chronik/internal/base/task"
)

// A server asks for fewer requests while it scales, and some take only one write of a name in a second. Both are
// normal, so a call waits for such a server much longer than for one that fails.

const (
	// busyFor is the time for which a call is repeated.
	busyFor = 20 * time.Second
	// busyPause is the least pause between two tries. Up to as much is added at random, so that writers take turns.
	busyPause = time.Second
)

var busyCodes = []string{
	"SlowDown", "SlowDownRead", "SlowDownWrite", "Throttling", "ThrottlingException", "RequestLimitExceeded",
	"RequestThrottled", "OperationAborted", "ServerBusy",
}

// isBusy reports whether the server has asked for fewer requests.
func isBusy(err error) bool {
	r := refusalOf(err)
	return r.status == http.StatusTooManyRequests || slices.Contains(busyCodes, r.code)
}

// whileBusy calls try again while the server is busy. It returns the last error.
func whileBusy(ctx context.Context, try func() error) error {
	var since time.Time
	for {
		err := try()
		if since.IsZero() {
			since = time.Now()
		}
		if !isBusy(err) || time.Since(since) >= busyFor {
			return err
		}
		if !task.Sleep(ctx, busyPause+rand.N(busyPause)) {
			return errors.Join(err, context.Cause(ctx))
		}
	}
}
