package flow

import (
	"log/slog"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
)

// entryBytes is large enough that an append has only one entry.
const entryBytes = etcdraft.MaxSizePerMsg * 2 / 3

// memoryLog has the entries from index 2 on, as a founder's log.
type memoryLog struct {
	entries []raftlog.Entry
	// lost cannot be read.
	lost ident.Index
}

func (l *memoryLog) Bytes() (n int64) {
	for _, e := range l.entries {
		n += int64(len(e.Data))
	}
	return n
}

func (l *memoryLog) LastIndex() ident.Index { return ident.Index(len(l.entries) + 1) }

func (l *memoryLog) Term(i ident.Index) (ident.Term, error) {
	if i > l.LastIndex() {
		return 0, raftlog.ErrUnavailable
	}
	return l.entries[i-2].Term, nil
}

func (l *memoryLog) Entries(lo, hi ident.Index, maxBytes int64) ([]raftlog.Entry, error) {
	es := l.entries[lo-2 : hi-2]
	if lo == l.lost {
		return nil, &raftlog.LostError{First: lo, Last: lo, Term: es[0].Term}
	}
	for i := range es {
		if maxBytes -= int64(len(es[i].Data)); i > 0 && maxBytes < 0 {
			return es[:i], nil
		}
	}
	return es, nil
}

// testLeader is replica 1 of three, around a bare RawNode. The test plays the followers. Replica n is on node n.
type testLeader struct {
	t       *testing.T
	log     memoryLog
	storage *etcdraft.Storage
	rn      *raft.RawNode
	// nextReady and sendAppend are a Pacer's, or go around it.
	nextReady  func() (raft.Ready, bool)
	sendAppend func(*raftwire.Outbox, ident.NodeID, *pb.Message)
	outbox     *raftwire.Outbox
	tasks      []func(*raftwire.Outbox)

	// applied has the indexes of the entries that were applied, and sent those that replica 3 was sent.
	applied, sent []uint64
	readStates    int
	// stallApply leaves committed entries unapplied.
	stallApply bool
	light      bool
}

var testConfig = etcdraft.Config{
	Replica: 1, Applied: 1, ElectionTicks: 10, MaxInflightBytes: 64 << 20, Logger: slog.New(slog.DiscardHandler),
}

func newTestLeader(t *testing.T) *testLeader {
	l := &testLeader{t: t}
	members := etcdraft.NewMembership([]etcdraft.Member{{Replica: 1}, {Replica: 2}, {Replica: 3}})
	l.storage = etcdraft.NewStorage(&l.log, 2, 1, raftlog.HardState{Term: 1, Commit: 1}, members,
		func() (*pb.Snapshot, error) {
			t.Error("raft wants to send a snapshot")
			return nil, raft.ErrSnapshotTemporarilyUnavailable
		})
	return l
}

// elect makes it the leader of term 2. All replicas then have its empty entry, at index 2.
func (l *testLeader) elect() {
	testkit.NoErr(l.t, l.rn.Campaign())
	l.HandleReady(l.outbox)
	l.receive(2, pb.MsgPreVoteResp, 0)
	l.receive(2, pb.MsgVoteResp, 0)
	l.receive(2, pb.MsgAppResp, 2)
	l.receive(3, pb.MsgAppResp, 2)

	l.applied = nil
	l.sent = nil
}

func (l *testLeader) propose(entries int) {
	for range entries {
		testkit.NoErr(l.t, l.rn.Propose(make([]byte, entryBytes)))
		l.runPass()
	}
}

func (l *testLeader) receive(from uint64, typ pb.MessageType, index uint64) {
	testkit.NoErr(l.t, l.rn.Step(&pb.Message{
		Type: typ.Enum(), From: &from, To: new(uint64(1)), Term: new(uint64(2)), Index: &index,
	}))
	l.runPass()
}

// runPass is the work of the raft worker.
func (l *testLeader) runPass() {
	l.HandleReady(l.outbox)
	for i := 0; i < len(l.tasks) && i < 100; i++ {
		l.tasks[i](l.outbox)
	}
	l.tasks = nil
	if l.outbox != nil {
		l.outbox.Flush()
	}
}

func (l *testLeader) HandleReady(o *raftwire.Outbox) {
	for range 100 {
		rd, ok := l.nextReady()
		if !ok {
			return
		}
		l.readStates += len(rd.ReadStates)
		for _, m := range rd.Messages {
			l.handleMessage(o, m)
		}
	}
	l.t.Fatal("raft's results do not end")
}

func (l *testLeader) handleMessage(o *raftwire.Outbox, m *pb.Message) {
	switch m.GetType() {
	case pb.MsgStorageAppend:
		l.log.entries = append(l.log.entries, etcdraft.ToLog(m.Entries)...)
	case pb.MsgStorageApply:
		if l.stallApply {
			return
		}
		l.applied = appendIndexes(l.applied, m)
	case pb.MsgApp:
		l.sendAppend(o, ident.NodeID(m.GetTo()), m)
	default:
	}

	for _, response := range m.Responses {
		if response.GetTo() == 1 {
			testkit.NoErr(l.t, l.rn.Step(response))
		}
	}
}

func appendIndexes(to []uint64, m *pb.Message) []uint64 {
	for _, e := range m.GetEntries() {
		to = append(to, e.GetIndex())
	}
	return to
}

func (l *testLeader) RunOnWorker(fn func(*raftwire.Outbox))   { l.tasks = append(l.tasks, fn) }
func (*testLeader) Ended() bool                               { return false }
func (*testLeader) NodeOf(id uint64) ident.NodeID             { return ident.NodeID(id) }
func (*testLeader) UrgentEntries() (ident.Index, ident.Index) { return 2, 0 }
func (l *testLeader) IsLight() bool                           { return l.light }
func (*testLeader) EntriesLost(*raftlog.LostError)            {}
func (*testLeader) InHurry() bool                             { return false }

func (l *testLeader) State() etcdraft.State {
	return etcdraft.State{Role: raft.StateLeader, Lead: 1, Term: 2, Last: l.log.LastIndex()}
}

func wantIndexes(t *testing.T, what string, got []uint64, want ...uint64) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s: entries %v, want %v", what, got, want)
	}
}
