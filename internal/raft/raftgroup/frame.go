package raftgroup

import (
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
)

// A frame is one message between two nodes. It holds items of many groups.
//
//	offset  size  field
//	0       1     magic 0xC7 (FrameMagic)
//	1       1     version 1
//	2       4     sender's node id, little endian
//	6       16    sender's directory id
//	22      8     sender's durable LSN, little endian (correctness rule 18)
//	30            items until the end
//
// An item starts with one byte, its kind, and three uvarints: group, from replica, to replica. Then, by kind:
//
//	1 message   type u8, present u8, term, and each present field as uvarint:
//	            logTerm, index, commit, rejectHint, context (length, bytes),
//	            entries (count; for each: type u8, term, index, length; then all
//	            payloads one behind the other)
//	2 offer     term, length, bytes (an offerMsg)
//	3 status    term, snapshot index, transfer state u8
//	4 quiesce   term, last index, epoch: a leader's request to quiesce (quiesce.go)
//
// A status with state 4 asks a replica to wake. One with state 5, between group 0's replicas 0, is the node's own
// (contact.go): its epoch in the place of the term, and in the place of the index the receiver's epoch that it last
// heard. One with state 6 reports that a follower is halted. One with state 7, between group 0's replicas 0, follows
// the node heartbeats of a node that refuses records, because its disk is full. One with state 8 reports that a
// follower waits for a file, or may have to, and one with state 9 that it does not any more. One with state 11 reports
// that the sender's leadership of the term has ended. These come in the frame of a node heartbeat, followed by one with
// state 12 between group 0's replicas 0. It has the node's epoch in the place of the term, and the epoch before these
// resignations in the place of the index. The states 13 and 14 are for a halted follower whose log is full
// (haltedlog.go). The states 32 and 33 are for flow control (flow.go).
//
// Programs that do not know these states drop them.
const (
	// FrameMagic is the first byte of every raft frame, so that they can share a stream with other frames.
	FrameMagic   byte = 0xC7
	frameVersion byte = 1
	frameHeader       = 30
)

type itemKind byte

const (
	itemMessage itemKind = 1
	itemOffer   itemKind = 2
	itemStatus  itemKind = 3
	itemQuiesce itemKind = 4
)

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

// inlinePayload is the length up to which a payload is copied into the frame's
// buffer; longer ones travel as buffers of their own.
const inlinePayload = 512

// transferState is a receiver's report to the leader about a snapshot.
type transferState byte

const (
	transferAlive transferState = iota // queued or moving
	transferFailed
	transferDone
	transferDamaged // failed, because the leader's own files are damaged
	wakeAsked       // not of a transfer: the sender is awake and asks the receiver to wake
	heartbeatPart   // not of a transfer: a node heartbeat
	haltedHere      // not of a transfer: the sender is halted, or waits for its replacement
	nodeFull        // not of a transfer: the node refuses records
	fileMissing     // not of a transfer: the sender's Apply waits for a file, or may have to at an entry in its log
	fileHere        // not of a transfer: this wait is over
	damagedHere     // not of a transfer: the sender has damaged files, and repairs them
	leaderResigned  // not of a transfer: the sender has lost its leadership
	listPart        // not of a transfer: the end of a list of resignations
	logFullHere     // not of a transfer: the sender is halted, and its log is full
	notNeeded       // not of a transfer: the group has a majority without the receiver, whose log is full
)

// item is a decoded piece of a frame.
type item struct {
	kind  itemKind
	group ident.RaftGroupID
	from  ident.ReplicaID
	to    ident.ReplicaID
	src   *frameSource
	msg   *pb.Message
	// term, index and state of an offer, a status or a quiesce.
	term  ident.Term
	index ident.Index
	state transferState
	epoch uint64
	offer []byte
	size  int // bytes of payload, for the inbox's bound
}

// frameSource is the sender of a frame. Its items share it.
type frameSource struct {
	node  ident.NodeID
	dirID ident.DirectoryID
	lsn   uint64
}

// frameBuilder collects the items for one (node, class).
type frameBuilder struct {
	bufs [][]byte
	// cur is the buffer being appended to; cur[mark:] is not yet in bufs.
	cur  []byte
	mark int
	size int // bytes of own buffers, without cur
}

func (f *frameBuilder) begin(src frameSource) {
	f.cur = make([]byte, frameHeader, 512)
	f.cur[0], f.cur[1] = FrameMagic, frameVersion
	binary.LittleEndian.PutUint32(f.cur[2:], uint32(src.node))
	copy(f.cur[6:], src.dirID[:])
	binary.LittleEndian.PutUint64(f.cur[22:], src.lsn)
}

func (f *frameBuilder) len() int { return f.size + len(f.cur) }

// cut moves the bytes appended so far to bufs. Later appends may move cur elsewhere; the bytes handed out stay.
func (f *frameBuilder) cut() {
	if len(f.cur) > f.mark {
		f.bufs = append(f.bufs, f.cur[f.mark:len(f.cur):len(f.cur)])
		f.mark = len(f.cur)
	}
}

func (f *frameBuilder) item(k itemKind, g ident.RaftGroupID, from, to ident.ReplicaID) {
	b := append(f.cur, byte(k))
	b = binary.AppendUvarint(b, uint64(g))
	b = binary.AppendUvarint(b, uint64(from))
	f.cur = binary.AppendUvarint(b, uint64(to))
}

// message appends a raft message. Only small payloads are copied.
func (f *frameBuilder) message(g ident.RaftGroupID, m *pb.Message) {
	f.item(itemMessage, g, ident.ReplicaID(m.GetFrom()), ident.ReplicaID(m.GetTo()))
	var present byte
	set := func(ok bool, bit byte) {
		if ok {
			present |= bit
		}
	}
	set(m.GetLogTerm() != 0, hasLogTerm)
	set(m.GetIndex() != 0, hasIndex)
	set(m.GetCommit() != 0, hasCommit)
	set(m.GetReject(), hasReject)
	set(m.GetRejectHint() != 0, hasRejectHint)
	set(len(m.GetContext()) > 0, hasContext)
	set(len(m.GetEntries()) > 0, hasEntries)
	b := append(f.cur, byte(m.GetType()), present)
	b = binary.AppendUvarint(b, m.GetTerm())
	for _, v := range []struct {
		bit byte
		v   uint64
	}{
		{hasLogTerm, m.GetLogTerm()}, {hasIndex, m.GetIndex()}, {hasCommit, m.GetCommit()}, {
			hasRejectHint,
			m.GetRejectHint(),
		},
	} {
		if present&v.bit != 0 {
			b = binary.AppendUvarint(b, v.v)
		}
	}
	if present&hasContext != 0 {
		b = binary.AppendUvarint(b, uint64(len(m.GetContext())))
		b = append(b, m.GetContext()...)
	}
	f.cur = b
	if present&hasEntries != 0 {
		f.entries(m.GetEntries())
	}
}

func (f *frameBuilder) entries(es []*pb.Entry) {
	b := binary.AppendUvarint(f.cur, uint64(len(es)))
	for _, e := range es {
		b = append(b, byte(e.GetType()))
		b = binary.AppendUvarint(b, e.GetTerm())
		b = binary.AppendUvarint(b, e.GetIndex())
		b = binary.AppendUvarint(b, uint64(len(e.GetData())))
	}
	f.cur = b
	for _, e := range es {
		if d := e.GetData(); len(d) <= inlinePayload {
			f.cur = append(f.cur, d...)
		} else {
			f.cut()
			f.bufs = append(f.bufs, d)
			f.size += len(d)
		}
	}
}

func (f *frameBuilder) offer(g ident.RaftGroupID, from, to ident.ReplicaID, term ident.Term, body []byte) {
	f.item(itemOffer, g, from, to)
	f.cur = binary.AppendUvarint(f.cur, uint64(term))
	f.cur = binary.AppendUvarint(f.cur, uint64(len(body)))
	f.cur = append(f.cur, body...)
}

func (f *frameBuilder) status(
	g ident.RaftGroupID, from, to ident.ReplicaID, term ident.Term, index ident.Index, st transferState,
) {
	f.item(itemStatus, g, from, to)
	f.cur = binary.AppendUvarint(f.cur, uint64(term))
	f.cur = binary.AppendUvarint(f.cur, uint64(index))
	f.cur = append(f.cur, byte(st))
}

func (f *frameBuilder) quiesce(
	g ident.RaftGroupID, from, to ident.ReplicaID, term ident.Term, last ident.Index, epoch uint64,
) {
	f.item(itemQuiesce, g, from, to)
	f.cur = binary.AppendUvarint(f.cur, uint64(term))
	f.cur = binary.AppendUvarint(f.cur, uint64(last))
	f.cur = binary.AppendUvarint(f.cur, epoch)
}

func (f *frameBuilder) heartbeat(epoch, echo uint64) {
	f.status(0, 0, 0, ident.Term(epoch), ident.Index(echo), heartbeatPart)
}

func (f *frameBuilder) resignations(b nodeHeartbeat) {
	for _, r := range b.resigned {
		f.status(r.group, r.from, r.to, r.term, 0, leaderResigned)
	}
	f.status(0, 0, 0, ident.Term(b.epoch), ident.Index(b.before), listPart)
}

func (f *frameBuilder) full() { f.status(0, 0, 0, 0, 0, nodeFull) }

// take returns the frame's buffers.
func (f *frameBuilder) take() [][]byte {
	f.cut()
	return f.bufs
}

// decodeFrame calls fn for each item. Payloads alias the frame. Items before a
// bad one have been delivered when it returns ErrBadFrame.
func decodeFrame(frame []byte, fn func(item)) (*frameSource, error) {
	if len(frame) < frameHeader || frame[0] != FrameMagic || frame[1] != frameVersion {
		return nil, fmt.Errorf("%w: no header of version %d in %d bytes", ErrBadFrame, frameVersion, len(frame))
	}
	src := &frameSource{node: ident.NodeID(binary.LittleEndian.Uint32(frame[2:]))}
	copy(src.dirID[:], frame[6:])
	src.lsn = binary.LittleEndian.Uint64(frame[22:])
	r := codec.NewReader(frame[frameHeader:], ErrBadFrame)
	for r.Len() > 0 {
		at := frameHeader + r.Offset()
		it := item{kind: itemKind(r.U8("kind")), src: src}
		it.group = ident.RaftGroupID(r.Uvarint("group"))
		it.from = ident.ReplicaID(r.Uvarint("sender"))
		it.to = ident.ReplicaID(r.Uvarint("receiver"))
		switch it.kind {
		case itemMessage:
			decodeMessage(&r, &it)
		case itemOffer:
			it.term = ident.Term(r.Uvarint("term"))
			it.offer = r.Bytes(r.Uvarint("offer size"), "offer")
		case itemStatus:
			it.term = ident.Term(r.Uvarint("term"))
			it.index = ident.Index(r.Uvarint("index"))
			it.state = transferState(r.U8("state"))
		case itemQuiesce:
			it.term = ident.Term(r.Uvarint("term"))
			it.index = ident.Index(r.Uvarint("index"))
			it.epoch = r.Uvarint("epoch")
		default:
			r.Fail(r.Offset(), "item of kind %d", it.kind)
		}
		if err := r.Err(); err != nil {
			return src, fmt.Errorf("item at byte %d of %d: %w", at, len(frame), err)
		}
		fn(it)
	}
	return src, nil
}

// msgBuf is a message with its fields beside it: one allocation instead of nine.
type msgBuf struct {
	m                                             pb.Message
	typ                                           pb.MessageType
	to, from, term, logTerm, index, commit, rhint uint64
	reject                                        bool
}

func decodeMessage(r *codec.Reader, it *item) {
	buf := &msgBuf{typ: pb.MessageType(r.U8("message type")), to: uint64(it.to), from: uint64(it.from)}
	present := r.U8("fields present")
	buf.term = r.Uvarint("term")
	m := &buf.m
	m.Type = &buf.typ
	m.To = &buf.to
	m.From = &buf.from
	m.Term = &buf.term
	m.LogTerm = &buf.logTerm
	m.Index = &buf.index
	m.Commit = &buf.commit
	m.RejectHint = &buf.rhint
	m.Reject = &buf.reject
	buf.reject = present&hasReject != 0
	for _, v := range []struct {
		bit byte
		p   *uint64
	}{{hasLogTerm, &buf.logTerm}, {hasIndex, &buf.index}, {hasCommit, &buf.commit}, {hasRejectHint, &buf.rhint}} {
		if present&v.bit != 0 {
			*v.p = r.Uvarint("message field")
		}
	}
	if present&hasContext != 0 {
		m.Context = r.Bytes(r.Uvarint("context size"), "context")
	}
	if present&hasEntries != 0 {
		m.Entries, it.size = decodeEntries(r)
	}
	if !sendable(buf.typ) || it.from == 0 || it.to == 0 {
		r.Fail(r.Offset(), "message of type %d from replica %d to replica %d", buf.typ, it.from, it.to)
	}
	it.msg = m
}

// decodeEntries reads a run of entries. An entry takes at least four bytes, so the frame's length bounds the
// allocation.
func decodeEntries(r *codec.Reader) ([]*pb.Entry, int) {
	n := r.CountUvarint(4, "entries")
	if r.Failed() {
		return nil, 0
	}
	bufs := make([]etcdraft.EntryBuf, n)
	sizes := make([]uint64, 0, 32) // on the stack
	out := make([]*pb.Entry, n)
	for i := range out {
		typ := pb.EntryType(r.U8("entry type"))
		if typ > pb.EntryConfChangeV2 {
			r.Fail(r.Offset(), "entry of type %d", typ)
		}
		term, index := r.Uvarint("entry term"), r.Uvarint("entry index")
		out[i] = bufs[i].Set(typ, term, index, nil)
		sizes = append(sizes, r.Uvarint("entry size"))
	}
	from := r.Offset()
	for i, e := range out {
		if d := r.Bytes(sizes[i], "entry"); len(d) > 0 {
			e.Data = d
		}
	}
	return out, r.Offset() - from
}

// sendable reports whether a message type travels between nodes. MsgSnap does not: an offer takes its place.
// Proposals do not: only leaders accept them.
func sendable(t pb.MessageType) bool {
	switch t { //nolint:exhaustive // the others are local
	case pb.MsgApp, pb.MsgAppResp, pb.MsgVote, pb.MsgVoteResp, pb.MsgPreVote, pb.MsgPreVoteResp,
		pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgTimeoutNow, pb.MsgReadIndex, pb.MsgReadIndexResp:
		return true
	}
	return false
}
