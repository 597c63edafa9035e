package raftwire

import (
	"encoding/binary"
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/raft/snapshot"
)

// The header of a frame.
const (
	// Magic is the first byte of every frame, so that they can share a stream with other frames.
	Magic byte = 0xC7
	// HeaderBytes is the size of a frame without items.
	HeaderBytes = 30

	frameVersion byte = 1
)

// ErrBadFrame reports that a frame does not decode.
var ErrBadFrame = errors.New("bad raft frame")

// Kind says which fields an Item has.
type Kind byte

// The kinds of items.
const (
	KindMessage Kind = 1
	KindOffer   Kind = 2
	KindStatus  Kind = 3
	KindQuiesce Kind = 4
)

// Code is the meaning of a status. The numbers are part of the format.
type Code byte

// A receiver reports these about the snapshot at the status's index.
const (
	TransferAlive   Code = 0 // it is queued or moving
	TransferFailed  Code = 1
	TransferDone    Code = 2
	TransferCorrupt Code = 3 // it has failed, because the leader's own files are corrupt
	// SealWanted asks for a snapshot whose last file is sealed, so that it can be omitted. The transfer goes on.
	SealWanted Code = 15
)

// Replicas of a group send each other these.
const (
	WakeRequest    Code = 4  // the sender is awake, and asks the receiver to wake
	ReplicaHalted  Code = 6  // the sender is halted, or waits for its replacement
	FileMissing    Code = 8  // the sender's Apply waits for a file or for space, or may have to at an entry in its log
	FilePresent    Code = 9  // this wait is over
	ReplicaCorrupt Code = 10 // the sender has corrupt files, and repairs them
	LeaderResigned Code = 11 // the sender's leadership of the term has ended; it precedes a ResignationsEnd
	LogFull        Code = 13 // the sender is halted, and its log is full
	NotNeeded      Code = 14 // the group has a majority without the receiver, whose log is full
	UnsurePreVote  Code = 16 // the sender grants its PreVote for the term, but its log may have lost entries
	UnsureVote     Code = 17 // the same for its vote
)

// Nodes send each other these. They use the fields for term and index for other numbers.
const (
	// NodeHeartbeat has the sender's epoch, and the receiver's epoch that it last heard.
	NodeHeartbeat Code = 5
	// NodeFull follows the heartbeats of a node that refuses records, because its disk is full.
	NodeFull Code = 7
	// ResignationsEnd ends a list in the frame of a heartbeat. It has the sender's epoch, and the one before the list.
	ResignationsEnd Code = 12
	// CreditRequest has a mark of flow control. CreditGrant has that mark and the credit.
	CreditRequest Code = 32
	CreditGrant   Code = 33
)

// Item is a decoded piece of a frame.
type Item struct {
	Kind   Kind
	Group  ident.RaftGroupID
	From   ident.ReplicaID
	To     ident.ReplicaID
	Source *Source

	// Message is set for KindMessage.
	Message *pb.Message

	// The other kinds have a term, and some of the other fields.
	Term  ident.Term
	Index ident.Index
	Code  Code
	Epoch uint64
	Offer []byte

	// EntryBytes is the size of the data of the message's entries.
	EntryBytes int
}

// Source is the sender of a frame. Its items share it.
type Source struct {
	Node        ident.NodeID
	DirectoryID ident.DirectoryID
	LSN         uint64
}

// Offer is the body of an offer item: uvarint FirstIndex of the sender's log, then package snapshot's offer.
type Offer struct {
	First    ident.Index
	Snapshot snapshot.Offer
}

// Encode returns the body of an item.
func (m Offer) Encode() []byte {
	return m.Snapshot.Append(binary.AppendUvarint(nil, uint64(m.First)))
}

// DecodeOffer decodes Item.Offer.
func DecodeOffer(b []byte) (Offer, error) {
	r := codec.NewReader(b, ErrBadFrame)
	m := Offer{First: ident.Index(r.Uvarint("first index"))}
	if err := r.Err(); err != nil {
		return m, fmt.Errorf("offer: %w", err)
	}
	var err error
	m.Snapshot, err = snapshot.DecodeOffer(b[r.Offset():])
	return m, err
}

// Bits of a message's present byte.
const (
	hasLogTerm = 1 << iota
	hasIndex
	hasCommit
	hasReject
	hasRejectHint
	hasContext
	hasEntries
)

// IsSendable reports whether a message type travels between nodes. MsgSnap does not: an offer takes its place.
// Proposals do not: only leaders accept them.
func IsSendable(t pb.MessageType) bool {
	switch t { //nolint:exhaustive // the others are local
	case pb.MsgApp, pb.MsgAppResp, pb.MsgVote, pb.MsgVoteResp, pb.MsgPreVote, pb.MsgPreVoteResp,
		pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgTimeoutNow, pb.MsgReadIndex, pb.MsgReadIndexResp:
		return true
	}
	return false
}
