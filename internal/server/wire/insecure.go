package wire

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"chronik/internal/security/acl"
)

// maxInsecureClients limits the clients that a server remembers.
const maxInsecureClients = 1000

// InsecureClient is a client that sends requests without TLS or without a user.
type InsecureClient struct {
	Listener string
	Addr     netip.Addr
	User     string
	TLS      bool
	ClientID string // of its first request
}

// insecureClients has the time at which each one last began to send requests.
type insecureClients struct {
	mu   sync.Mutex
	last map[InsecureClient]time.Time
}

// note remembers the client of a connection at its first request, and again after a login. The requests of the login
// itself do not count, because a client has no user before. It only reads one pointer if it knows the client.
func (c *Conn) note(r *Request) {
	if r.client == nil || c.noted.Load() == r.client || belongsToLogin(r.Key) {
		return
	}
	c.noted.Store(r.client)
	v, ok := insecureClientOf(r.client)
	if !ok {
		return
	}
	v.ClientID = r.ClientID
	c.insecureClient.Store(&v)
	c.srv.insecureClients.add(v, r.Received)
}

// insecureClientOf returns false for a client with TLS and a user.
func insecureClientOf(c *acl.Client) (InsecureClient, bool) {
	return InsecureClient{Listener: c.Listener, Addr: c.Addr, User: c.User, TLS: c.TLS}, !c.Local &&
		(!c.TLS || c.User == "")
}

func (vs *insecureClients) add(v InsecureClient, now time.Time) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if vs.last == nil {
		vs.last = map[InsecureClient]time.Time{}
	}
	if _, known := vs.last[v]; !known && len(vs.last) >= maxInsecureClients {
		var oldest InsecureClient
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

// InsecureClients returns the clients without TLS or without a user, with the time at which each was last connected.
func (s *Server) InsecureClients(now time.Time) map[InsecureClient]time.Time {
	for _, c := range s.open() {
		if v := c.insecureClient.Load(); v != nil {
			s.insecureClients.add(*v, now)
		}
	}
	s.insecureClients.mu.Lock()
	defer s.insecureClients.mu.Unlock()
	return maps.Clone(s.insecureClients.last)
}
