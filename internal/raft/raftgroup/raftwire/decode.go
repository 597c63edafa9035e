package raftwire

import (
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
)

// Decode calls fn for each item. Payloads alias the frame. Items before a
// bad one have been delivered when it returns ErrBadFrame.
func Decode(frame []byte, fn func(Item)) (*Source, error) {
	if len(frame) < HeaderBytes || frame[0] != Magic || frame[1] != frameVersion {
		return nil, fmt.Errorf("%w: no header of version %d in %d bytes", ErrBadFrame, frameVersion, len(frame))
	}

	src := &Source{Node: ident.NodeID(binary.LittleEndian.Uint32(frame[2:]))}
	copy(src.DirectoryID[:], frame[6:])
	src.LSN = binary.LittleEndian.Uint64(frame[22:])

	r := codec.NewReader(frame[HeaderBytes:], ErrBadFrame)
	for r.Len() > 0 {
		at := HeaderBytes + r.Offset()
		it := Item{Kind: Kind(r.U8("kind")), Source: src}
		it.Group = ident.RaftGroupID(r.Uvarint("group"))
		it.From = ident.ReplicaID(r.Uvarint("sender"))
		it.To = ident.ReplicaID(r.Uvarint("receiver"))

		switch it.Kind {
		case KindMessage:
			decodeMessage(&r, &it)
		case KindOffer:
			it.Term = ident.Term(r.Uvarint("term"))
			it.Offer = r.Bytes(r.Uvarint("offer size"), "offer")
		case KindStatus:
			it.Term = ident.Term(r.Uvarint("term"))
			it.Index = ident.Index(r.Uvarint("index"))
			it.Code = Code(r.U8("state"))
		case KindQuiesce:
			it.Term = ident.Term(r.Uvarint("term"))
			it.Index = ident.Index(r.Uvarint("index"))
			it.Epoch = r.Uvarint("epoch")
		default:
			r.Fail(r.Offset(), "item of kind %d", it.Kind)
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

func decodeMessage(r *codec.Reader, it *Item) {
	buf := &msgBuf{typ: pb.MessageType(r.U8("message type")), to: uint64(it.To), from: uint64(it.From)}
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
		m.Entries, it.EntryBytes = decodeEntries(r)
	}

	if !IsSendable(buf.typ) || it.From == 0 || it.To == 0 {
		r.Fail(r.Offset(), "message of type %d from replica %d to replica %d", buf.typ, it.From, it.To)
	}
	it.Message = m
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
