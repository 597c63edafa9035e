package flow

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
)

// The Pacer relies on behaviour that go.etcd.io/raft does not document. Each test here names one such reliance, and
// runs against a bare RawNode with the product's configuration. If one fails after an update of the library, pacer.go
// must change before the update is merged.

// bareLeader is a leader without a Pacer, whose storage can return no entries and no error.
type bareLeader struct {
	*testLeader
	withhold bool
	inReady  bool
	reads    []storageRead
}

type storageRead struct {
	lo, maxSize uint64
	inReady     bool
}

type withholdingStorage struct {
	*etcdraft.Storage
	l *bareLeader
}

func (s withholdingStorage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	s.l.reads = append(s.l.reads, storageRead{lo, maxSize, s.l.inReady})
	if s.l.withhold {
		return nil, nil
	}
	return s.Storage.Entries(lo, hi, maxSize)
}

func newBareLeader(t *testing.T) *bareLeader {
	l := &bareLeader{testLeader: newTestLeader(t)}
	l.rn = testkit.Must(etcdraft.NewRawNode(testConfig, withholdingStorage{l.storage, l}))
	l.nextReady = func() (raft.Ready, bool) {
		l.inReady = true
		defer func() { l.inReady = false }()
		rd := l.rn.Ready()
		return rd, len(rd.Messages)+len(rd.ReadStates) > 0
	}
	l.sendAppend = func(_ *raftwire.Outbox, to ident.NodeID, m *pb.Message) {
		if to == 3 {
			l.sent = appendIndexes(l.sent, m)
		}
	}

	l.elect()
	return l
}

// newLaggingLeader has the entries 3 to 5 in its storage. Replica 3 replicates, and was sent none of them.
func newLaggingLeader(t *testing.T) *bareLeader {
	l := newBareLeader(t)
	l.propose(3)
	l.withhold = true
	l.rn.ReportUnreachable(3)
	l.receive(3, pb.MsgAppResp, 2)

	l.withhold = false
	l.sent = nil
	l.reads = nil
	return l
}

func (l *bareLeader) progress() tracker.Progress { return l.rn.Status().Progress[3] }

// raft.Storage promises at least one entry. An empty read is how the Pacer holds a follower, so raft must neither send
// a snapshot nor skip the entries.
func TestRaftAsksAgainForWithheldEntries(t *testing.T) {
	l := newLaggingLeader(t)
	l.withhold = true
	l.receive(3, pb.MsgHeartbeatResp, 0)
	if pr := l.progress(); len(l.reads) == 0 || len(l.sent) > 0 || pr.Next != 3 || pr.State != tracker.StateReplicate {
		t.Fatalf("after %d reads, %v were sent, and the progress is %v", len(l.reads), l.sent, &pr)
	}

	l.withhold = false
	l.receive(3, pb.MsgHeartbeatResp, 0)
	wantIndexes(t, "sent", l.sent, 3)
}

// An empty read is also how the Pacer delays apply. Commits must go on, and no entry may be skipped.
func TestRaftAppliesWithheldEntriesLater(t *testing.T) {
	l := newBareLeader(t)
	l.propose(2)
	l.withhold = true
	l.receive(2, pb.MsgAppResp, 4)
	wantIndexes(t, "applied", l.applied)
	if commit := l.rn.BasicStatus().GetCommit(); commit != 4 {
		t.Fatalf("the commit index is %d", commit)
	}

	l.withhold = false
	if !l.rn.HasReady() {
		t.Fatal("raft has forgotten the entries")
	}
	l.runPass()
	wantIndexes(t, "applied", l.applied, 3, 4)
}

// While apply waits, NextReady drops a Ready without messages. That must lose no HardState.
func TestRaftStoresEachHardStateByAMessage(t *testing.T) {
	l := newBareLeader(t)
	l.propose(1)
	l.withhold = true
	testkit.NoErr(t, l.rn.Step(&pb.Message{
		Type: pb.MsgAppResp.Enum(), From: new(uint64(2)), Term: new(uint64(2)), Index: new(uint64(3)),
	}))

	stores := func(m *pb.Message) bool { return m.GetType() == pb.MsgStorageAppend && m.GetCommit() == 3 }
	if !slices.ContainsFunc(l.rn.Ready().Messages, stores) {
		t.Error("no message has the new commit index")
	}
}

// The Pacer withholds only what the storage has. Raft must not fill up an empty read with newer entries from its
// memory.
func TestRaftLeavesNoGapAfterAnEmptyRead(t *testing.T) {
	l := newLaggingLeader(t)
	l.withhold = true
	l.propose(1)
	wantIndexes(t, "sent", l.sent)
}

// Raft does not say why it reads. The Pacer concludes it from the time, the size limit and the first index.
func TestRaftsReadsShowTheirPurpose(t *testing.T) {
	l := newLaggingLeader(t)
	l.receive(3, pb.MsgHeartbeatResp, 0)
	if want := (storageRead{lo: 3, maxSize: etcdraft.MaxSizePerMsg}); !slices.Equal(l.reads, []storageRead{want}) {
		t.Errorf("to send, raft reads %+v, want only %+v", l.reads, want)
	}

	// With the commit, raft also sends replica 3 its next entry, which is 4.
	l.reads = nil
	l.stallApply = true
	l.receive(2, pb.MsgAppResp, 5)
	for _, read := range l.reads {
		if toApply := read.lo == 3; read.inReady != toApply {
			t.Errorf("after a commit, raft reads %+v", read)
		}
	}

	// Before an election, it looks for membership changes that are not applied. It would panic after an empty read.
	l.reads = nil
	testkit.NoErr(t, l.rn.Step(&pb.Message{Type: pb.MsgTimeoutNow.Enum(), From: new(uint64(2)), Term: new(uint64(3))}))
	if len(l.reads) == 0 || l.reads[0].maxSize == etcdraft.MaxSizePerMsg {
		t.Errorf("before an election, raft reads %+v", l.reads)
	}
}

// Raft takes an append for sent that the Pacer has left out. To go back, the Pacer reports the follower unreachable and
// repeats its last acknowledgement. Raft must then send everything at once, and commit nothing.
func TestRaftRewindsOnARepeatedAcknowledgement(t *testing.T) {
	l := newBareLeader(t)
	l.propose(3)
	l.sent = nil

	l.rn.ReportUnreachable(3)
	l.receive(3, pb.MsgAppResp, 2)
	wantIndexes(t, "sent", l.sent, 3, 4, 5)
	if pr := l.progress(); pr.State != tracker.StateReplicate || pr.Match != 2 || l.rn.BasicStatus().GetCommit() != 2 {
		t.Errorf("the progress is %v, and the commit index %d", &pr, l.rn.BasicStatus().GetCommit())
	}
}

// A turn repeats responses to a heartbeat until its credit is used up. Each must move the follower on.
func TestRaftSendsOneAppendForEachHeartbeatResponse(t *testing.T) {
	l := newLaggingLeader(t)
	l.receive(3, pb.MsgHeartbeatResp, 0)
	l.receive(3, pb.MsgHeartbeatResp, 0)
	wantIndexes(t, "sent", l.sent, 3, 4)
	if next := l.progress().Next; next != 5 {
		t.Errorf("the next entry is %d", next)
	}
}

// A repeated response does not prove that the follower still follows. If it confirmed a read, a deposed leader could
// serve old data (correctness rule 26).
func TestRaftConfirmsNoReadByARepeatedResponse(t *testing.T) {
	l := newBareLeader(t)
	l.rn.ReadIndex([]byte("read"))
	var context []byte
	for _, m := range l.rn.Ready().Messages {
		context = m.GetContext()
	}

	l.rn.ReportUnreachable(3)
	l.receive(3, pb.MsgAppResp, 2)
	l.receive(3, pb.MsgHeartbeatResp, 0)
	if l.readStates > 0 {
		t.Fatal("a response without a context has confirmed the read")
	}

	testkit.NoErr(t, l.rn.Step(&pb.Message{
		Type: pb.MsgHeartbeatResp.Enum(), From: new(uint64(3)), Term: new(uint64(2)), Context: context,
	}))
	l.runPass()
	if l.readStates != 1 {
		t.Error("the real response has not confirmed it either")
	}
}
