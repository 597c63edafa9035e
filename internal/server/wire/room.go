package wire

import "time"

// Room reserves memory for about want bytes of records in the response. It returns how many
// bytes the response may have, at most want. Options.Responses limits the records of all responses
// of the node from the read until they are written: clients that fetch much and read
// nothing would otherwise fill the memory. A response without records waits for room. A response
// with records gets 0 instead, because two responses that both hold room could wait for each other.
//
// short reports that little room is left: the response should be sent now and not wait for more records. Settle must
// follow with the bytes that were used. Only one goroutine may call Room, Settle and Hold, before the reply.
func (r *Request) Room(want int) (n int, short bool) {
	if r.p == nil {
		return want, false
	}
	return r.RoomUntil(want, r.p.c.ctx.Done())
}

// RoomUntil is Room for a handler that goes on after Serve has returned. It waits until stop is closed, which must
// happen in time: the responses to later requests of its connection may hold the room.
func (r *Request) RoomUntil(want int, stop <-chan struct{}) (n int, short bool) {
	if r.p == nil || want <= 0 || r.p.c.srv.opt.Responses == nil {
		return want, false
	}
	s := r.p.c.srv
	got, short := s.opt.Responses.share(int64(want))
	if short {
		s.closeStalledReceivers(time.Now())
	}
	if got == 0 && r.p.room == 0 {
		least := int64(min(want, minRoom))
		if s.opt.Responses.acquireNudging(least, stop, func() { s.closeStalledReceivers(time.Now()) }) {
			got = least
		}
	}
	r.p.room += got
	return int(got), short
}

// Settle replaces the given bytes that Room has reserved by the used ones. used may be more than given:
// the first batch of a response is sent whole, however large it is.
func (r *Request) Settle(given, used int) {
	if r.p == nil || given == used {
		return
	}
	q := r.p.c.srv.opt.Responses
	r.p.room += int64(used - given)
	if used > given {
		q.add(int64(used - given))
	} else {
		q.release(int64(given - used))
	}
}

// Hold passes on b, a buffer of package bytepool that contains records of the response. It goes
// back to the pool after the response is written. The garbage collector gets the buffer of a
// response that is never written.
func (r *Request) Hold(b []byte) {
	if r.p != nil && b != nil {
		r.p.buffers = append(r.p.buffers, b)
	}
}

// share takes up to want bytes, at most a part of the free ones. It returns 0 if there are too few.
func (q *Budget) share(want int64) (n int64, short bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	free := q.limit - q.used
	if free < min(want, minRoom) || len(q.waiters) > 0 {
		return 0, true
	}
	n = min(want, max(free/shareOfRoom, minRoom))
	q.used += n
	return n, free < q.limit/4
}

// closeStalledReceivers closes connections whose clients do not take their response. It is called while
// the node is short of room for responses, which these connections hold.
func (s *Server) closeStalledReceivers(now time.Time) {
	s.closeStalled(now, &s.receiversChecked, func(c *Conn) int64 { return c.writing.Load() },
		"closed connections that take no response",
		"no memory for other responses", s.opt.Responses)
}

// closeStalledSenders closes connections whose clients do not send the rest of a request. It is called while others
// wait for request memory. A connection holds memory for its whole frame from the start.
func (s *Server) closeStalledSenders(now time.Time) {
	s.closeStalled(now, &s.sendersChecked, func(c *Conn) int64 { return c.reading.Load() },
		"closed connections that do not send their request",
		"no memory for other requests", s.opt.Memory)
}

// closeStalled closes the connections without progress for stallTimeout. since returns the time of the last progress,
// or 0 if none is expected. The connections are checked at most once in stallCheckInterval.
func (s *Server) closeStalled(
	now time.Time, last *time.Time, since func(*Conn) int64, event, reason string, q *Budget,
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
	s.log.Warn(event, "reason", reason, "connections", len(stalled), "peer", stalled[0].remote, "limit", q.limit)
	for _, c := range stalled {
		c.Close()
	}
}
