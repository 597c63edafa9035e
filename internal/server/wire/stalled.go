package wire

import "time"

// closeStalledReceivers closes connections that hold room, and whose clients do not take their response. It is called
// while the node is short of room.
func (s *Server) closeStalledReceivers(now time.Time) {
	since := func(c *Conn) int64 {
		if c.room.Load() == 0 {
			return 0
		}
		return c.writing.Load()
	}
	s.closeStalled(now, &s.receiversChecked, since, "closed connections that take no response",
		"no memory for other responses", s.opt.Responses.limit())
}

// closeStalledSenders closes connections whose clients do not send the rest of a request. It is called while others
// wait for request memory. A connection holds memory for its whole frame from the start.
func (s *Server) closeStalledSenders(now time.Time) {
	s.closeStalled(now, &s.sendersChecked, func(c *Conn) int64 { return c.reading.Load() },
		"closed connections that do not send their request",
		"no memory for other requests", s.opt.Memory.limit)
}

// closeStalled closes the connections without progress for stallTimeout. since returns the time of the last progress,
// or 0 if none is expected. The connections are checked at most once in stallCheckInterval.
func (s *Server) closeStalled(
	now time.Time, last *time.Time, since func(*Conn) int64, event, reason string, limit int64,
) {
	s.mu.Lock()
	if now.Sub(*last) < stallCheckInterval {
		s.mu.Unlock()
		return
	}
	*last = now
	var stalled []*Conn
	for c := range s.conns {
		if began := since(c); began != 0 && now.UnixNano()-began > int64(stallTimeout) {
			stalled = append(stalled, c)
		}
	}
	s.mu.Unlock()
	if len(stalled) == 0 {
		return
	}
	// Count and log first: when a client sees the closed connection, the reason is in the log.
	s.stalledConnsGone.Add(uint64(len(stalled)))
	s.log.Warn(event, "reason", reason, "connections", len(stalled), "peer", stalled[0].remote, "limit", limit)
	for _, c := range stalled {
		c.Close()
	}
}
