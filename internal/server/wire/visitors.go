package wire

import (
	"net/netip"
	"sync"
	"time"

	"chronik/internal/security/acl"
)

// maxVisitors limits the clients that a server remembers.
const maxVisitors = 1000

// Visitor is a client that sends requests without TLS or without a user.
type Visitor struct {
	Listener string
	Addr     netip.Addr
	User     string
	TLS      bool
	ClientID string // of its first request
}

// visitors has the time at which each one last began to send requests.
type visitors struct {
	mu   sync.Mutex
	last map[Visitor]time.Time
}

// note remembers the client of a connection at its first request, and again after a login. The requests of the login
// itself do not count, because a client has no user before. It only reads one pointer if it knows the client.
func (c *Conn) note(r *Request) {
	if r.client == nil || c.noted.Load() == r.client || belongsToLogin(r.Key) {
		return
	}
	c.noted.Store(r.client)
	v, ok := visitorOf(r.client)
	if !ok {
		return
	}
	v.ClientID = r.ClientID
	c.visitor.Store(&v)
	c.srv.visitors.add(v, r.Received)
}

// visitorOf returns false for a client with TLS and a user.
func visitorOf(c *acl.Client) (Visitor, bool) {
	return Visitor{Listener: c.Listener, Addr: c.Addr, User: c.User, TLS: c.TLS}, !c.Local && (!c.TLS || c.User == "")
}

func (vs *visitors) add(v Visitor, now time.Time) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if vs.last == nil {
		vs.last = map[Visitor]time.Time{}
	}
	if _, known := vs.last[v]; !known && len(vs.last) >= maxVisitors {
		var oldest Visitor
		first := now
		for other, at := range vs.last {
			if !at.After(first) {
				oldest, first = other, at
			}
		}
		delete(vs.last, oldest)
	}
	vs.last[v] = now
}

// Visitors returns the clients without TLS or without a user, with the time at which each was last connected.
func (s *Server) Visitors(now time.Time) map[Visitor]time.Time {
	s.mu.Lock()
	open := s.snapshot()
	s.mu.Unlock()
	for _, c := range open {
		if v := c.visitor.Load(); v != nil {
			s.visitors.add(*v, now)
		}
	}
	s.visitors.mu.Lock()
	defer s.visitors.mu.Unlock()
	all := make(map[Visitor]time.Time, len(s.visitors.last))
	for v, at := range s.visitors.last {
		all[v] = at
	}
	return all
}
