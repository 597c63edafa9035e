package snapshot

import (
	"context"
	"fmt"

	"chronik/internal/base/codec"
	"chronik/internal/raft/checkpoint"
)

// A receiver that needs only a part of a snapshot tells the source, which gives the pin a slot of that size. Receivers
// of release 0.9 or older name the files that they omit, and the source does not hash these.

// omitRequest is a request of MethodOmit: 1 version, 8 pin, and one bit for each file in the order of MethodFiles, the
// lowest bit of a byte first.
type omitRequest struct {
	pin   uint64
	files []byte
}

func decodeOmitRequest(b []byte) (omitRequest, error) {
	d := codec.NewReader(b, checkpoint.ErrCorrupt)
	d.Version(reqVersion)
	r := omitRequest{pin: d.U64("pin")}
	r.files = d.Bytes(uint64(d.Len()), "files")
	if err := d.End(); err != nil {
		return omitRequest{}, fmt.Errorf("snapshot request: %w", err)
	}
	return r, nil
}

// omitReply records the files that the receiver of a pin does not fetch.
func (s *Server) omitReply(ctx context.Context, r omitRequest) []byte {
	p, refusal := s.turnOf(ctx, r.pin, onlyState)
	if p == nil {
		return refusal
	}
	defer s.release(p)
	if len(r.files) != (len(p.files)+7)/8 {
		return textReply(statusError, fmt.Sprintf("%d bytes cannot select among %d files", len(r.files), len(p.files)))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if p.omitted != nil {
		return []byte{byte(statusOK)} // the request is repeated
	}
	p.omitted = make([]bool, len(p.files))
	wanted := p.Bytes
	for i := range p.files {
		if p.omitted[i] = r.files[i/8]>>(i%8)&1 == 1; p.omitted[i] {
			wanted -= p.files[i].size
		}
	}
	s.narrowLocked(p, wanted, true)
	return []byte{byte(statusOK)}
}

// lacksReply records how many bytes of data files the receiver of a pin fetches at most. That number is the request's
// offset. Its length is 1 if they give a replica its vote.
func (s *Server) lacksReply(r request) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pins[r.pin]
	if p == nil {
		return goneReply(r.pin)
	}
	s.narrowLocked(p, p.files[0].size+r.offset, r.length == 1)
	return []byte{byte(statusOK)}
}

// narrowLocked lowers the size of a pin's transfer.
func (s *Server) narrowLocked(p *servedPin, wanted int64, givesVote bool) {
	wanted = min(wanted, p.wanted)
	if p.slot {
		s.slots += sharesOf(p.wanted) - sharesOf(wanted)
	}
	p.wanted, p.givesVote = wanted, givesVote
	s.grantLocked()
}

// outdated ends a pin whose receiver needs the hashes of a file that it has omitted in an earlier Fetch. The next offer
// has a new pin.
func (s *Server) outdated(p *servedPin) error {
	s.Unpin(p.ID)
	return ErrPinGone
}

// isOmitted reports whether the receiver of a pin has omitted file i.
func (s *Server) isOmitted(p *servedPin, i int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return p.omitted != nil && p.omitted[i]
}
