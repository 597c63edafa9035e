// Package raftmsg reads the Raft messages in the frames between nodes, so that tests can compare what a node promises
// with its disk. It shares no code with the product.
package raftmsg

import (
	"encoding/binary"
	"fmt"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

// Raft's numbers of the messages that make a promise.
const (
	App         = 3
	AppResp     = 4
	VoteResp    = 6
	Heartbeat   = 8
	PreVoteResp = 18
)

// Message is a Raft message.
type Message struct {
	Kind                byte
	From, To            ident.ReplicaID
	Term, Index, Commit uint64
	Reject              bool
}

// header is the length of a frame's header, and dirIDAt the place of the sender's data directory in it
// (internal/raft/raftgroup/raftwire/doc.go draws both, and the items after them).
const (
	header  = 30
	dirIDAt = 6
)

// DirectoryID returns the sender's data directory.
func DirectoryID(frame []byte) (s ident.DirectoryID) {
	copy(s[:], frame[dirIDAt:])
	return s
}

// Messages returns the Raft messages of a frame.
func Messages(frame []byte) (ms []Message, err error) {
	if len(frame) < header || frame[0] != raftgroup.FrameMagic {
		return nil, fmt.Errorf("no raft frame of %d bytes", len(frame))
	}
	r := fields{b: frame[header:]}
	for len(r.b) > 0 && !r.bad {
		kind := r.byte()
		r.uvarint() // the group
		m := Message{From: ident.ReplicaID(r.uvarint()), To: ident.ReplicaID(r.uvarint())}
		switch kind {
		case 1:
			r.message(&m)
			ms = append(ms, m)
		case 2: // an offer
			r.uvarint()
			r.skip(r.uvarint())
		case 3: // a status
			r.uvarint()
			r.uvarint()
			r.byte()
		case 4: // a leader's request to become idle
			r.uvarint()
			r.uvarint()
			r.uvarint()
		default:
			r.bad = true
		}
	}
	if r.bad {
		return nil, fmt.Errorf("an item of a frame of %d bytes is not readable: %x", len(frame), frame)
	}
	return ms, nil
}

// fields reads numbers from a frame.
type fields struct {
	b   []byte
	bad bool
}

func (r *fields) message(m *Message) {
	m.Kind = r.byte()
	present := r.byte()
	m.Term = r.uvarint()
	optional := func(bit byte) (v uint64) {
		if present&bit != 0 {
			v = r.uvarint()
		}
		return v
	}
	optional(1) // the log term
	m.Index = optional(2)
	m.Commit = optional(4)
	m.Reject = present&8 != 0
	optional(16) // a hint
	r.skip(optional(32))
	if present&64 == 0 {
		return
	}
	size := uint64(0)
	for range r.uvarint() {
		r.byte()
		r.uvarint()
		r.uvarint()
		size += r.uvarint()
		if r.bad {
			return
		}
	}
	r.skip(size)
}

func (r *fields) skip(n uint64) {
	if n > uint64(len(r.b)) {
		r.b, r.bad = nil, true
		return
	}
	r.b = r.b[n:]
}

func (r *fields) byte() byte {
	if len(r.b) == 0 {
		r.bad = true
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

func (r *fields) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}
