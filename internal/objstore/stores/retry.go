package stores

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/objstore/bucket"
)

// A server fails or asks for fewer requests while it scales, and some take only one write of a name in a second. All
// that is normal, so a call waits for such a server.

const (
	// retryFor is the time for which a call is repeated.
	retryFor = 20 * time.Second
	// The pause between two tries doubles from firstPause to maxPause. Up to as much is added at random, so that
	// writers take turns.
	firstPause = 250 * time.Millisecond
	maxPause   = time.Second
)

var (
	busyCodes = []string{
		"SlowDown", "SlowDownRead", "SlowDownWrite", "Throttling", "ThrottlingException", "RequestLimitExceeded",
		"RequestThrottled", "OperationAborted", "ServerBusy", "OperationTimedOut",
	}
	// temporaryCodes also come with a status below 500. S3 sends conflict if two writes of an object meet.
	temporaryCodes = []string{"InternalError", "RequestTimeout", conflict}
	// noCopyCodes also come with the status 500. Copy does not wait after them, because it has another way.
	noCopyCodes = []string{"CannotVerifyCopySource", "APINotImplemented"}
)

// IsTemporary reports whether a call that has failed may succeed later without an operator.
func IsTemporary(err error) bool {
	if noCredentials, ok := errors.AsType[*credentialError](err); ok {
		return noCredentials.temporary
	}
	r := refusalOf(err)
	switch {
	case errors.Is(err, bucket.ErrStalled), isDisconnect(err), isBusy(err), slices.Contains(temporaryCodes, r.code):
		return true
	case slices.Contains(noCopyCodes, r.code), isFull(err, r):
		return false
	}
	return isTemporaryStatus(r.status)
}

func isTemporaryStatus(status int) bool {
	ofServer := status >= http.StatusInternalServerError && status != http.StatusNotImplemented
	return ofServer || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
}

// isBusy reports whether the server has asked for fewer requests.
func isBusy(err error) bool {
	r := refusalOf(err)
	return r.status == http.StatusTooManyRequests || slices.Contains(busyCodes, r.code)
}

// isDisconnect reports whether a request has got no answer, or only a part of one.
func isDisconnect(err error) bool {
	if isUntrusted(err) || errors.Is(err, context.Canceled) || errors.Is(err, errWebPage) {
		return false
	}
	_, unanswered := errors.AsType[*url.Error](err)
	_, broken := errors.AsType[*net.OpError](err)
	return unanswered || broken || errors.Is(err, io.ErrUnexpectedEOF)
}

// isUntrusted reports whether the certificate of a server was refused.
func isUntrusted(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return untrusted
}

// retrier repeats the calls to one server.
type retrier struct {
	// reached is true if the server has answered, and no call has waited for it in vain since. Only then does a call
	// wait after a disconnect. So a wrong address and a long outage are reported at once.
	reached atomic.Bool
}

// repeat calls try again after temporary errors. It returns the last error.
func (r *retrier) repeat(ctx context.Context, try func() error) error {
	err := try()
	since := time.Now()
	for pause := firstPause; r.waitsAfter(err, time.Since(since)); pause = task.NextBackoff(pause, firstPause, maxPause) {
		last := err
		if task.Sleep(ctx, pause+rand.N(pause)) {
			err = try()
		}
		if err != nil && ctx.Err() != nil {
			return &interruptedError{last: last, cause: context.Cause(ctx)}
		}
	}
	return err
}

// waitsAfter takes the result of a try, and reports whether another one follows.
func (r *retrier) waitsAfter(err error, waited time.Duration) bool {
	switch {
	case errors.Is(err, bucket.ErrStalled): // it has waited long enough
		return false
	case isDisconnect(err):
		if waited >= retryFor {
			r.reached.Store(false)
		}
		return r.reached.Load()
	case err == nil || refusalOf(err).status != 0:
		r.reached.Store(true)
	}
	return IsTemporary(err) && waited < retryFor
}

// interruptedError is the error of a call whose context has ended after a temporary error. It matches both.
type interruptedError struct{ last, cause error }

func (e *interruptedError) Error() string        { return e.last.Error() + "; then: " + e.cause.Error() }
func (e *interruptedError) Unwrap() error        { return e.last }
func (e *interruptedError) Is(target error) bool { return errors.Is(e.cause, target) }
