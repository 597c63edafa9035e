package raftwire

import (
	"encoding/binary"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
)

// inlinePayload is the length up to which a payload is copied into the frame's
// buffer; longer ones travel as buffers of their own.
const inlinePayload = 512

// Builder builds one frame. Begin comes first.
type Builder struct {
	bufs [][]byte
	// cur is the buffer being appended to; cur[mark:] is not yet in bufs.
	cur  []byte
	mark int
	size int // bytes of own buffers, without cur
}

// Begin writes the header.
func (f *Builder) Begin(src Source) {
	f.cur = make([]byte, HeaderBytes, 512)
	f.cur[0] = Magic
	f.cur[1] = frameVersion
	binary.LittleEndian.PutUint32(f.cur[2:], uint32(src.Node))
	copy(f.cur[6:], src.DirectoryID[:])
	binary.LittleEndian.PutUint64(f.cur[22:], src.LSN)
}

func (f *Builder) len() int { return f.size + len(f.cur) }

// cutBuffer moves the bytes appended so far to bufs. Later appends may move cur elsewhere; the bytes handed out stay.
func (f *Builder) cutBuffer() {
	if len(f.cur) > f.mark {
		f.bufs = append(f.bufs, f.cur[f.mark:len(f.cur):len(f.cur)])
		f.mark = len(f.cur)
	}
}

func (f *Builder) itemHeader(k Kind, g ident.RaftGroupID, from, to ident.ReplicaID) {
	b := append(f.cur, byte(k))
	b = binary.AppendUvarint(b, uint64(g))
	b = binary.AppendUvarint(b, uint64(from))
	f.cur = binary.AppendUvarint(b, uint64(to))
}

// Message appends a raft message. Only small payloads are copied.
func (f *Builder) Message(g ident.RaftGroupID, m *pb.Message) {
	f.itemHeader(KindMessage, g, ident.ReplicaID(m.GetFrom()), ident.ReplicaID(m.GetTo()))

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
		{hasLogTerm, m.GetLogTerm()},
		{hasIndex, m.GetIndex()},
		{hasCommit, m.GetCommit()},
		{hasRejectHint, m.GetRejectHint()},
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

func (f *Builder) entries(es []*pb.Entry) {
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
			f.cutBuffer()
			f.bufs = append(f.bufs, d)
			f.size += len(d)
		}
	}
}

// Offer appends an encoded Offer.
func (f *Builder) Offer(g ident.RaftGroupID, from, to ident.ReplicaID, term ident.Term, body []byte) {
	f.itemHeader(KindOffer, g, from, to)
	f.cur = binary.AppendUvarint(f.cur, uint64(term))
	f.cur = binary.AppendUvarint(f.cur, uint64(len(body)))
	f.cur = append(f.cur, body...)
}

// Status appends a status.
func (f *Builder) Status(
	g ident.RaftGroupID, from, to ident.ReplicaID, term ident.Term, index ident.Index, code Code,
) {
	f.itemHeader(KindStatus, g, from, to)
	f.cur = binary.AppendUvarint(f.cur, uint64(term))
	f.cur = binary.AppendUvarint(f.cur, uint64(index))
	f.cur = append(f.cur, byte(code))
}

// Quiesce appends a leader's request to become idle. epoch is that of its node.
func (f *Builder) Quiesce(
	g ident.RaftGroupID, from, to ident.ReplicaID, term ident.Term, last ident.Index, epoch uint64,
) {
	f.itemHeader(KindQuiesce, g, from, to)
	f.cur = binary.AppendUvarint(f.cur, uint64(term))
	f.cur = binary.AppendUvarint(f.cur, uint64(last))
	f.cur = binary.AppendUvarint(f.cur, epoch)
}

// Heartbeat appends a NodeHeartbeat.
func (f *Builder) Heartbeat(epoch, echo uint64) {
	f.Status(0, 0, 0, ident.Term(epoch), ident.Index(echo), NodeHeartbeat)
}

// DiskFull appends a NodeFull.
func (f *Builder) DiskFull() { f.Status(0, 0, 0, 0, 0, NodeFull) }

// Take returns the frame's buffers.
func (f *Builder) Take() [][]byte {
	f.cutBuffer()
	return f.bufs
}
