package stores

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file renews the credentials of S3 and Azure. With their libraries alone, calls would wait for each renewal, and
// fail with it although the old credentials are still valid.

const (
	// renewAgain is the time after which a failed renewal of valid credentials is repeated.
	renewAgain = 30 * time.Second
	// renewalTimeout limits the requests of one renewal.
	renewalTimeout = 10 * time.Second
	// expiryMargin is how long before their expiry credentials are no longer used. A request takes time, and the
	// server's clock may be ahead. It is at most a tenth of their life.
	expiryMargin = time.Minute
)

// renewer has credentials, and renews them after half of their life.
type renewer[T any] struct {
	// fetch gets new credentials. Those without an expiry are fetched again for each request.
	fetch func(context.Context) (_ T, expires time.Time, _ error)

	mu               sync.Mutex
	value            T
	renewAt, expires time.Time
	// err is the error of the last renewal.
	err error
	// running is closed at the end of the renewal in flight. It is nil if there is none.
	running chan struct{}
}

// get returns valid credentials. The old ones serve until they are renewed or expire, so only a call without any waits.
func (r *renewer[T]) get(ctx context.Context) (none T, _ error) {
	if done := r.renewIfExpired(); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
			return none, context.Cause(ctx)
		}
	}
	return r.latest()
}

// renewIfExpired returns the end of a renewal, or nil if the credentials are valid.
func (r *renewer[T]) renewIfExpired() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().Before(r.expires) {
		return nil
	}
	r.startRenewal()
	return r.running
}

// latest is get without the wait: it returns valid credentials, or else the result of the last renewal.
func (r *renewer[T]) latest() (none T, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	switch valid := now.Before(r.expires); {
	case valid && now.After(r.renewAt):
		r.startRenewal()
	case !valid && r.err != nil:
		return none, r.err
	}
	return r.value, nil
}

// startRenewal starts a renewal, unless one is in flight. r.mu is held.
func (r *renewer[T]) startRenewal() {
	if r.running == nil {
		r.running = make(chan struct{})
		go r.renew()
	}
}

func (r *renewer[T]) renew() {
	// The renewal serves all calls, so it does not end with the one that has started it.
	ctx, cancel := context.WithTimeout(context.Background(), renewalTimeout)
	defer cancel()
	value, expires, err := r.fetch(ctx)

	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.running)
	r.running, r.err = nil, err
	now := time.Now()
	if err != nil {
		r.renewAt = now.Add(renewAgain)
		return
	}

	// The expiry is in wall-clock time, because the monotonic clock stands still while a machine is suspended.
	life := max(0, expires.Sub(now))
	r.value, r.renewAt, r.expires = value, now.Add(life/2), expires.Round(0).Add(-min(expiryMargin, life/10))
}

// identitySource describes a source of credentials in errors.
type identitySource struct {
	// lack begins each error.
	lack string
	// service is what the nodes must reach.
	service string
	// updateStatuses are further statuses that are temporary with this source.
	updateStatuses []int
}

// credentialError is the reason why a source has given no credentials.
type credentialError struct {
	source    identitySource
	text      string
	temporary bool
}

func (e *credentialError) Error() string { return e.source.lack + ": " + e.text }

func (e *credentialError) explain() (reason, advice string) {
	if e.temporary {
		return "the identity service of the object store fails: " + shorten(e.Error()),
			"check that the nodes reach " + e.source.service
	}
	return "the object store refuses access: " + shorten(e.Error()),
		"check the identity that the environment of the nodes names"
}

// temporaryIdentityCodes come with the status 400 from Amazon's STS and from Microsoft Entra ID.
var temporaryIdentityCodes = []string{"IDPCommunicationError", "temporarily_unavailable"}

// identityTransport sends a library's requests for one renewal, and notes why they fail. The libraries' own errors
// lack the status, and do not say whether they are temporary.
type identityTransport struct {
	source identitySource
	next   http.RoundTripper
	// failure is the error of the last request.
	failure *credentialError
}

// RoundTrip implements http.RoundTripper.
func (t *identityTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	var body []byte
	resp, err := t.next.RoundTrip(req)
	if err == nil {
		body, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes))
		_ = resp.Body.Close() // only read
	}
	if err != nil {
		t.failure = &credentialError{t.source, req.URL.Host + ": " + err.Error(), !isUntrusted(err)}
		return nil, err
	}

	switch {
	case resp.StatusCode == http.StatusOK:
		t.failure = nil
	case t.failure != nil && t.failure.temporary:
		// Keep the cause. After a timeout of its session, minio-go asks an instance without one, and is refused.
	default:
		t.failure = t.refusal(resp.StatusCode, body)
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

// refusal returns the error in an answer. STS answers in XML, and the other services in JSON or with a status alone.
func (t *identityTransport) refusal(status int, body []byte) *credentialError {
	var answer struct {
		Code, Message string
		NestedCode    string `json:"error" xml:"Error>Code"`
		NestedMessage string `json:"error_description" xml:"Error>Message"`
	}
	if json.Unmarshal(body, &answer) != nil {
		_ = xml.Unmarshal(body, &answer) // the status is enough
	}
	code := cmp.Or(answer.NestedCode, answer.Code)
	// What follows the trace id differs for each request.
	message, _, _ := strings.Cut(cmp.Or(answer.NestedMessage, answer.Message), "Trace ID:")

	text := fmt.Sprint("status ", status)
	for _, part := range []string{code, message} {
		if part != "" {
			text += ": " + shorten(part)
		}
	}
	temporary := IsTemporary(refusal{status: status, code: code}) ||
		slices.Contains(temporaryIdentityCodes, code) || slices.Contains(t.source.updateStatuses, status)
	return &credentialError{t.source, text, temporary}
}

// errorOr returns the failure of the last request. If there is none, it returns an error with the text.
func (t *identityTransport) errorOr(ctx context.Context, text string) error {
	return cmp.Or(t.failure, &credentialError{t.source, text, ctx.Err() != nil})
}
