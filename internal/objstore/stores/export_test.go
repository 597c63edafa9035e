package stores

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// SetTaskHost makes buckets ask a server of the test for the credentials of an ECS task.
func SetTaskHost(t *testing.T, url string) {
	before := taskHost
	taskHost = url
	t.Cleanup(func() { taskHost = before })
}

// ServedBy returns options with which a handler answers all requests without a network, so also in virtual time.
func ServedBy(h http.Handler) Options { return Options{transport: direct{h}} }

// StatusNoAnswer is the status with which the handler of ServedBy lets the connection fail.
const StatusNoAnswer = 999

type direct struct{ http.Handler }

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	// A server gets the names of headers in their canonical form.
	sent := r.Header
	r.Header = http.Header{}
	for name, values := range sent {
		r.Header[http.CanonicalHeaderKey(name)] = values
	}
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r)
	if w.Code == StatusNoAnswer {
		return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	}
	answer := w.Result()
	answer.Request = r
	return answer, nil
}

// Silent returns options with which no request gets an answer.
func Silent() Options { return Options{transport: silent{}} }

type silent struct{}

func (silent) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}
