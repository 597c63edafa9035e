package wire

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/server/usage"
)

// Only the first request tells whose a connection is. So near a limit, a new connection waits among a few undecided
// ones until then. It is admitted, or becomes one of a few connections of operators, or is refused.

// operatorID is the client id of Chronik's commands. It gives no permission.
const operatorID = "chronik-cli"

// The reasons of a refusal.
const (
	tooMany          = "too many connections (kafka.max_connections)"
	tooManyOfAddress = "too many connections from this address (kafka.max_connections_per_ip)"
	tooManyOfClient  = "this client has too many connections, and few are left (kafka.max_connections)"
)

// holder is an address with a pattern of client ids. The pattern is empty before the first request.
type holder struct {
	addr netip.Addr
	id   string
}

// holding counts the connections of a holder. peak is their highest number.
type holding struct{ now, peak int }

// seat is the place of a connection among the limits. It is guarded by Server.mu.
type seat struct {
	holder
	clientID string
	// admitted: it counts against the limits.
	admitted bool
	// timer closes an undecided connection that sends nothing.
	timer *time.Timer
}

// admission counts the connections of a Server. It is guarded by Server.mu.
type admission struct {
	total     int
	byAddress map[netip.Addr]int
	byHolder  map[holder]holding
	// undecided and operators have the oldest first. A refused connection stays in undecided until it is closed.
	undecided, operators []*Conn
	// growth counts each new peak of a holder. It finds a leak that is still far from the limits.
	growth *usage.Tracker

	refusals uint64
	// fullAt is the time of the last refusal for MaxConns, and addressFullAt that for the limit of fullAddress.
	fullAt, addressFullAt time.Time
	fullAddress           netip.Addr
}

func (a *admission) enter(c *Conn) {
	c.seat.admitted = true
	a.total++
	a.byAddress[c.seat.addr]++
	h := a.byHolder[c.seat.holder]
	h.now++
	if h.now > max(h.peak, fewConns) {
		h.peak = h.now
		a.growth.Add(c.sender(), "", 1)
	}
	a.byHolder[c.seat.holder] = h
}

// leave frees the place of a connection, whichever it has.
func (a *admission) leave(c *Conn) {
	if !c.seat.admitted {
		same := func(other *Conn) bool { return other == c }
		a.undecided = slices.DeleteFunc(a.undecided, same)
		a.operators = slices.DeleteFunc(a.operators, same)
		if c.seat.timer != nil {
			c.seat.timer.Stop()
		}
		return
	}
	c.seat.admitted = false
	a.total--
	if a.byAddress[c.seat.addr]--; a.byAddress[c.seat.addr] == 0 {
		delete(a.byAddress, c.seat.addr)
	}
	h := a.byHolder[c.seat.holder]
	h.now--
	a.byHolder[c.seat.holder] = h
	if h.now == 0 {
		delete(a.byHolder, c.seat.holder)
	}
}

// sender returns the client of a connection. Server.mu is held.
func (c *Conn) sender() usage.Client {
	return usage.Client{User: c.client.Load().User, Host: c.seat.addr, ID: c.seat.clientID}
}

func (s *Server) addressIsFull(addr netip.Addr) bool {
	if limit, ok := s.opt.MaxConnsOf[addr]; ok {
		return s.admission.byAddress[addr] >= limit
	}
	return s.opt.MaxConnsPerIP > 0 && s.admission.byAddress[addr] >= s.opt.MaxConnsPerIP
}

// nearlyFull reports whether at most a tenth of MaxConns is left.
func (s *Server) nearlyFull() bool {
	return s.opt.MaxConns > 0 && s.admission.total >= s.opt.MaxConns-s.opt.MaxConns/10
}

// place gives a new connection its place. It returns a connection that has lost its place, or nil. s.mu is held.
func (s *Server) place(c *Conn) (displaced *Conn) {
	a, client := &s.admission, c.client.Load()
	c.seat.addr = client.Addr
	if client.Local {
		return nil
	}
	if !s.nearlyFull() && !s.addressIsFull(client.Addr) {
		a.enter(c)
		return nil
	}
	if len(a.undecided) == maxUndecided {
		displaced = oldestOfBusiest(a.undecided)
		a.leave(displaced)
	}
	a.undecided = append(a.undecided, c)
	c.seat.timer = time.AfterFunc(firstRequestTime, func() { s.turnAway(c) })
	return displaced
}

// oldestOfBusiest returns a connection that is refused already, or else the oldest of the address with the most.
func oldestOfBusiest(conns []*Conn) *Conn {
	counts := map[netip.Addr]int{}
	for _, c := range conns {
		if c.refused.Load() {
			return c
		}
		counts[c.seat.addr]++
	}
	return slices.MaxFunc(conns, func(a, b *Conn) int { return counts[a.seat.addr] - counts[b.seat.addr] })
}

// introduce learns the client id from the first request. It reports whether the connection may stay.
func (c *Conn) introduce(clientID string) bool {
	c.introduced = true
	stays, displaced := c.srv.decide(c, clientID)
	if displaced != nil {
		c.srv.turnAway(displaced)
	}
	if !stays {
		c.srv.noteRefusal(c)
	}
	return stays
}

// decide reports whether a connection may stay. It also returns a connection that has lost its place, or nil.
func (s *Server) decide(c *Conn, clientID string) (stays bool, displaced *Conn) {
	named := holder{c.client.Load().Addr, usage.Pattern(clientID)}
	s.mu.Lock()
	defer s.mu.Unlock()
	a := &s.admission
	c.seat.clientID = usage.Shortened(clientID)
	if !c.seat.admitted && !slices.Contains(a.undecided, c) {
		return true, nil // it is local, or is being closed
	}
	if c.seat.admitted || s.hasRoomFor(named) {
		a.leave(c)
		c.seat.holder = named
		a.enter(c)
		return true, nil
	}
	if clientID != operatorID && clientID != api.ProbeClientID { // 'chronik health' uses both
		return false, nil
	}
	a.leave(c)
	if len(a.operators) == maxOperators {
		displaced = oldestOfBusiest(a.operators)
		a.leave(displaced)
	}
	a.operators = append(a.operators, c)
	return true, displaced
}

// hasRoomFor keeps the last tenth of MaxConns for holders that have less than a hundredth.
func (s *Server) hasRoomFor(h holder) bool {
	switch {
	case s.addressIsFull(h.addr):
		return false
	case !s.nearlyFull():
		return true
	}
	isSmall := s.admission.byHolder[h].now < max(s.opt.MaxConns/100, fewConns)
	return isSmall && s.admission.total < s.opt.MaxConns
}

// turnAway closes a connection for which there is no room.
func (s *Server) turnAway(c *Conn) {
	s.noteRefusal(c)
	c.Close()
}

// noteRefusal counts and logs a refused connection, once.
func (s *Server) noteRefusal(c *Conn) {
	if c.refused.Swap(true) {
		return
	}
	s.mu.Lock()
	a, reason := &s.admission, tooMany
	a.refusals++
	switch {
	case s.addressIsFull(c.seat.addr):
		reason = tooManyOfAddress
		a.addressFullAt, a.fullAddress = time.Now(), c.seat.addr
	case s.nearlyFull():
		a.fullAt = time.Now()
		if a.total < s.opt.MaxConns {
			reason = tooManyOfClient
		}
	}
	facts := []any{"client_id", c.seat.clientID, "of_address", a.byAddress[c.seat.addr], "limit", s.opt.MaxConns}
	s.mu.Unlock()
	s.logRefused(c.nc, reason, facts...)
}

// refuseSlowly delays the end of a refused connection, because clients connect again at once.
func (c *Conn) refuseSlowly() error {
	task.Sleep(c.ctx, refusalDelay)
	return net.ErrClosed
}
