package wire

import (
	"math"
	"sync"
	"time"

	"chronik/internal/server/usage"
)

// clientLog bounds the log lines about the errors of clients, and finds the client that keeps making one.
type clientLog struct {
	clientErrors *usage.Tracker

	mu sync.Mutex
	// written has the address and the reason of each line since began. It has at most maxExplained.
	written map[string]bool
	began   time.Time
	omitted uint64
}

func newClientLog() *clientLog {
	return &clientLog{written: map[string]bool{}, clientErrors: usage.NewTracker(usage.Kind{
		Name: "log_lines", Noun: "errors", Named: "of the kind", Harmless: true, Rate: 1, Burst: math.Inf(1),
		Advice: func(usage.Holder) string {
			return "correct its settings; the node's log has the reason, once a minute; see " +
				"docs/reference/admission-control.md#log-lines"
		},
	})}
}

// allows reports whether a line is to be written.
func (l *clientLog) allows(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.began) >= explainEvery {
		clear(l.written)
		l.began = time.Now()
	}
	if l.written[key] || len(l.written) >= maxExplained {
		l.omitted++
		return false
	}
	l.written[key] = true
	return true
}

// NoteClientError counts an error of the client, and reports whether to log it. kind is a fixed text for operators.
func (r *Request) NoteClientError(kind string) (log bool) {
	if r.Conn == nil {
		return true
	}
	l := r.Conn.srv.clientLog
	l.clientErrors.Add(r.Sender(), kind, 1)
	return l.allows(r.Client().Addr.String() + " " + kind)
}

// logRefusal logs why a connection is closed.
func (s *Server) logRefusal(c *Conn, reason string) {
	s.mu.Lock()
	client := c.sender()
	s.mu.Unlock()
	s.clientLog.clientErrors.Add(client, "wrong security.protocol, TLS or request", 1)
	if s.clientLog.allows(client.Host.String() + " " + reason) {
		s.log.Warn("closed connection", "peer", c.remote, "reason", reason, "client_id", client.ID)
	}
}

// LogUsage reports the clients that keep making an error, and the lines that were left out.
func (s *Server) LogUsage() usage.Report {
	r := s.clientLog.clientErrors.Report()
	s.clientLog.mu.Lock()
	defer s.clientLog.mu.Unlock()
	r.Refused = s.clientLog.omitted
	return r
}
