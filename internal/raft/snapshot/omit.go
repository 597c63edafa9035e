package snapshot

import "chronik/internal/raft/fetch"

// A receiver that needs only a part of a snapshot tells the source, which gives the pin a slot of that size.

// lacksReply records how many bytes of data files the receiver of a pin fetches at most. That number is the request's
// offset. Its length is 1 if they give a replica its vote.
func (s *Server) lacksReply(r request) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pins[r.pin]
	if p == nil {
		return goneReply(r.pin)
	}

	wanted := min(p.files[0].size+r.offset, p.wanted)
	if p.slot {
		s.slots += fetch.SharesOf(p.wanted) - fetch.SharesOf(wanted)
	}
	p.wanted, p.givesVote = wanted, r.length == 1
	s.grantLocked()
	return []byte{byte(statusOK)}
}
