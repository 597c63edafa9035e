package etcdraft

import (
	"bytes"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftlog"
)

// SmallEntry is the largest data of an entry that a replica accepts on a full disk or without memory. A new leader's
// empty entry has none, one that frees space (a log start) has 17 bytes, and a membership change some tens. A batch of
// records has at least 70.
const SmallEntry = 64

// EntryOverhead is roughly the size that raft counts for an entry in addition to its data.
const EntryOverhead = 32

// EntryBuf is an entry with its fields beside it: one allocation for a run of entries instead of four for each.
type EntryBuf struct {
	e     pb.Entry
	term  uint64
	index uint64
	typ   pb.EntryType
}

// Set fills the buffer and returns its entry.
func (b *EntryBuf) Set(typ pb.EntryType, term, index uint64, data []byte) *pb.Entry {
	b.typ = typ
	b.term = term
	b.index = index

	b.e.Type = &b.typ
	b.e.Term = &b.term
	b.e.Index = &b.index
	if len(data) > 0 {
		b.e.Data = data
	}
	return &b.e
}

// SetProposal returns an entry without term and index, which raft gives it.
func (b *EntryBuf) SetProposal(typ pb.EntryType, data []byte) *pb.Entry {
	b.typ = typ
	b.e.Type = &b.typ
	b.e.Data = data
	return &b.e
}

func fromLog(es []raftlog.Entry) []*pb.Entry {
	bufs := make([]EntryBuf, len(es))
	out := make([]*pb.Entry, len(es))
	for i := range es {
		e := &es[i]
		out[i] = bufs[i].Set(pb.EntryType(e.Type), uint64(e.Term), uint64(e.Index), e.Data)
	}
	return out
}

// ToLog converts entries for the raftlog. They share their data.
func ToLog(es []*pb.Entry) []raftlog.Entry {
	out := make([]raftlog.Entry, len(es))
	for i, e := range es {
		out[i] = raftlog.Entry{
			Index: ident.Index(e.GetIndex()), Term: ident.Term(e.GetTerm()),
			Type: uint8(e.GetType()), Data: e.GetData(),
		}
	}
	return out
}

// DataBytes returns the size of the entries' data.
func DataBytes(es []*pb.Entry) (n int64) {
	for _, e := range es {
		n += int64(len(e.GetData()))
	}
	return n
}

// IsSmall reports whether a replica accepts entries on a full disk: without them no leader could begin, and no read
// would finish.
func IsSmall(es []*pb.Entry) bool {
	for _, e := range es {
		if e.GetType() == pb.EntryNormal && len(e.GetData()) > SmallEntry {
			return false
		}
	}
	return true
}

// neededContext marks an append that a follower should store although its disk is full. Raft ignores the context of an
// append, and so does a node that does not know this value.
var neededContext = []byte{2}

// MarkNeeded marks an append without which the group has no majority.
func MarkNeeded(m *pb.Message) { m.Context = neededContext }

// IsNeeded reports whether an append has that mark.
func IsNeeded(m *pb.Message) bool { return bytes.Equal(m.GetContext(), neededContext) }

// blank is never read or written, so it takes no memory.
var blank [MaxCommittedReady]byte

// ForgetData frees the data of applied entries. Raft needs only their size. An entry that is larger than blank keeps its
// data, but it is alone in its Ready.
func ForgetData(responses []*pb.Message) {
	for _, m := range responses {
		for _, e := range m.GetEntries() {
			if n := len(e.GetData()); n > 0 && n <= len(blank) && e.GetType() == pb.EntryNormal {
				e.Data = blank[:n]
			}
		}
	}
}
