package wire

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
)

const (
	// heardPrecision is how exact the times of Heard are. Within it, requests only read shared memory.
	heardPrecision = 100 * time.Millisecond
	// steadyGap is the pause that ends a steady flow of requests.
	steadyGap = 3 * time.Second
)

// Heard says when requests have arrived at a listener. Those through the local socket do not count.
type Heard struct {
	// Any is the time of the last request, or else the time at which the listener began to serve.
	Any time.Time
	// Records is the same for requests that write or read records, without those of probes.
	Records time.Time
	// Steady is how long such requests had kept coming by then.
	Steady time.Duration
}

// hearing notes the requests of one listener. Its times are nanoseconds after began.
type hearing struct {
	began                    time.Time
	any, records, steadyFrom atomic.Int64
}

// hearingOf returns the hearing of a listener. s.mu is held.
func (s *Server) hearingOf(l *Listener) *hearing {
	if s.hearings[l.Name] == nil {
		s.hearings[l.Name] = &hearing{began: time.Now()}
	}
	return s.hearings[l.Name]
}

func (h *hearing) note(r *Request) {
	if r.client.Local {
		return
	}
	now := int64(r.Received.Sub(h.began))
	if now-h.any.Load() >= int64(heardPrecision) {
		h.any.Store(now)
	}
	last := h.records.Load()
	if now-last < int64(heardPrecision) || !movesRecords(kmsg.Key(r.Key)) || r.ClientID == api.ProbeClientID {
		return
	}
	if last == 0 || now-last >= int64(steadyGap) {
		h.steadyFrom.Store(now)
	}
	h.records.Store(now)
}

func movesRecords(key kmsg.Key) bool {
	return key == kmsg.Produce || key == kmsg.Fetch || key == kmsg.ShareFetch
}

// Heard returns when the listener with this name has had requests. ok is false if it does not serve.
func (s *Server) Heard(listener string) (_ Heard, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.hearings[listener]
	if h == nil || s.closed {
		return Heard{}, false
	}
	records := h.records.Load()
	return Heard{
		Any:     h.began.Add(time.Duration(h.any.Load())),
		Records: h.began.Add(time.Duration(records)),
		Steady:  time.Duration(records - h.steadyFrom.Load()),
	}, true
}
