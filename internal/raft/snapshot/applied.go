package snapshot

import (
	"context"
	"fmt"

	"chronik/internal/base/ident"
)

// This file sends bytes without a pin and without hashes. Any replica that has applied them may send them, and their
// reader checks them. They share the rates and the throttles of snapshots.

// appliedReads limits the replies to MethodApplied in memory.
const appliedReads = 16

// AppliedFunc reads bytes of a data file that this node's replica of a group has applied. It may return fewer than
// len(p), and returns none if the replica does not have them.
type AppliedFunc func(group ident.RaftGroupID, name string, p []byte, off int64) (int, error)

// SetApplied makes the Server answer MethodApplied.
func (s *Server) SetApplied(read AppliedFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readApplied = read
}

// ReadApplied is the AppliedFunc of SetApplied.
func (s *Server) ReadApplied(group ident.RaftGroupID, name string, p []byte, off int64) (int, error) {
	if read := s.appliedFunc(); read != nil {
		return read(group, name, p, off)
	}
	return 0, nil
}

func (s *Server) appliedFunc() AppliedFunc {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.readApplied
}

// appliedReply sends a range of a file. Unlike namedReply it never sends bytes behind the applied ones: the raftlog
// may have put a valid batch there that is never committed.
func (s *Server) appliedReply(ctx context.Context, r request) []byte {
	read := s.appliedFunc()
	if read == nil || r.length == 0 {
		return textReply(statusError, "this node sends no such range")
	}

	// The wait comes first, so that a throttled group takes no buffer from the others.
	group := ident.RaftGroupID(r.pin)
	n := s.throttleFile(ctx, s.opt.Work, group, r.offset, r.length)
	if n < 0 || !takeToken(ctx, s.applied) {
		return waitReply(s.worked.Load())
	}
	defer func() { <-s.applied }()

	b := chunkReplies.Get().(*chunkReplyBuf)
	n, err := read(group, r.name, b[1:1+n], r.offset)
	if n > 0 {
		b[0] = byte(statusOK)
		s.bytesSent.Add(int64(n))
		s.worked.Add(1)
		return b[:1+n]
	}

	chunkReplies.Put(b)
	if err != nil {
		return textReply(statusError, fmt.Sprintf("file %s: %s", r.name, err))
	}
	return textReply(statusGone, fmt.Sprintf("byte %d of file %s is not here", r.offset, r.name))
}
