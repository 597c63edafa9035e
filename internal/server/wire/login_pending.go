package wire

import (
	"container/list"
	"sync"
	"time"
)

// Limits of connections that must log in and have not done so yet.
const (
	// loginTime is how long a client has for the TLS handshake and the login, without the waits after failures.
	loginTime = 10 * time.Second
	// maxLoginFrame is the size of the largest request before the login. A token with many groups takes some KiB.
	maxLoginFrame = 64 << 10
	// firstBeforeLogin is the memory that a frame gets for its length alone before the login.
	firstBeforeLogin = 1 << 10
	// pendingLoginsShare is the part of Options.MaxConns for these connections.
	pendingLoginsShare = 4
)

// pendingLogins are the connections that must log in and have not done so yet. If there are too many, the oldest one is
// closed: a real client needs little time for its login.
type pendingLogins struct {
	mu     sync.Mutex
	oldest list.List // of *Conn
	of     map[*Conn]*pendingLogin
}

type pendingLogin struct {
	place *list.Element
	timer *time.Timer // closes the connection
	until time.Time
}

// add begins the time that a connection has for its login, unless it has begun. limit is the most connections; 0:
// unlimited.
func (s *pendingLogins) add(c *Conn, limit int) {
	s.mu.Lock()
	if s.of[c] != nil { // since the TLS handshake
		s.mu.Unlock()
		return
	}
	var last *Conn
	if limit > 0 && len(s.of) >= limit {
		last = s.oldest.Front().Value.(*Conn)
		s.forget(last) // now, so that the next connection closes another one
	}
	if s.of == nil {
		s.of = map[*Conn]*pendingLogin{}
	}
	s.of[c] = &pendingLogin{
		place: s.oldest.PushBack(c), until: time.Now().Add(loginTime),
		timer: time.AfterFunc(loginTime, func() {
			c.srv.log.Debug("closed connection", "peer", c.remote, "reason", "no authentication in time",
				"took", loginTime)
			c.Close()
		}),
	}
	s.mu.Unlock()
	if last != nil {
		last.srv.log.Debug("closed connection", "peer", last.remote, "reason", "too many unauthenticated connections",
			"limit", limit)
		last.Close()
	}
	if c.ctx.Err() != nil { // Close has not found it
		s.remove(c)
	}
}

// extend gives a connection more time.
func (s *pendingLogins) extend(c *Conn, by time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.of[c]; one != nil {
		one.until = one.until.Add(by)
		one.timer.Reset(time.Until(one.until))
	}
}

// remove ends the limits for a connection that has logged in or ended.
func (s *pendingLogins) remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(c)
}

// forget is remove with s.mu held.
func (s *pendingLogins) forget(c *Conn) {
	if one := s.of[c]; one != nil {
		one.timer.Stop()
		s.oldest.Remove(one.place)
		delete(s.of, c)
	}
}
