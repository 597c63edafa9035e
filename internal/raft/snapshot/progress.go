package snapshot

import (
	"errors"
	"time"
)

// Fetched is the progress of a Fetch.
type Fetched struct {
	// Received bytes came over the network. Reused bytes were on this node already.
	Received, Reused int64
	Took             time.Duration
}

// failedFetch is the error of a Fetch that had begun. The fetched bytes stay in the staging directory.
type failedFetch struct {
	error
	got Fetched
}

func (f *failedFetch) Unwrap() error { return f.error }

// FetchedBefore returns the progress of the Fetch that failed with err, or with an error that err wraps. It
// is zero if the Fetch did not begin.
func FetchedBefore(err error) Fetched {
	if f := (*failedFetch)(nil); errors.As(err, &f) {
		return f.got
	}
	return Fetched{}
}

// Failed adds the progress of the Fetch that returned s to err. Callers that cannot use s return it.
func (s *Staged) Failed(err error) error {
	return &failedFetch{error: err, got: Fetched{Received: s.BytesReceived, Reused: s.BytesReused, Took: s.Took}}
}

// failed adds the progress of t to err.
func (t *transfer) failed(err error) error {
	s := t.status()
	return &failedFetch{err, Fetched{Received: s.BytesReceived, Reused: s.BytesReused, Took: time.Since(t.started)}}
}

// Attempt sets the number of the attempt that a pin serves, for status pages.
func (s *Server) Attempt(pin uint64, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.pins[pin]; p != nil {
		p.attempts = n
	}
}
