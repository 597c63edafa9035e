package raftgroup

import (
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup/etcdraft"
)

func TestSettingKnowsTheLeastInflightBytes(t *testing.T) {
	if config.LeastInflightBytes != etcdraft.MaxSizePerMsg {
		t.Errorf("a node warns below %d bytes, but raises values below %d", config.LeastInflightBytes, etcdraft.MaxSizePerMsg)
	}
}

// pausedLeader is a bare raft leader whose storage can return no entries and no error, as pacedStorage does.
type pausedLeader struct {
	*raft.MemoryStorage
	t      *testing.T
	rn     *raft.RawNode
	paused bool
	// applied counts entries, and sent those for replica 3.
	applied, sent int
}

func (l *pausedLeader) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return &pb.HardState{}, pb.EnsureConfState(&pb.ConfState{Voters: []uint64{1, 2, 3}}), nil
}

func (l *pausedLeader) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	if l.paused {
		return nil, nil
	}
	return l.MemoryStorage.Entries(lo, hi, maxSize)
}

func (l *pausedLeader) handleReady() {
	for range 3 { // HasReady stays true while entries are withheld
		for _, m := range l.rn.Ready().Messages {
			switch {
			case m.GetType() == pb.MsgStorageAppend:
				testkit.NoErr(l.t, l.Append(m.Entries))
			case m.GetType() == pb.MsgStorageApply:
				l.applied += len(m.Entries)
			case m.GetType() == pb.MsgSnap:
				l.t.Error("raft sends a snapshot")
			case m.GetTo() == 3:
				l.sent += len(m.Entries)
			}
			for _, response := range m.Responses {
				testkit.NoErr(l.t, l.rn.Step(response))
			}
		}
	}
}

func (l *pausedLeader) receive(from uint64, typ pb.MessageType, index uint64) {
	testkit.NoErr(l.t, l.rn.Step(&pb.Message{
		Type: typ.Enum(), From: &from, To: new(uint64(1)), Term: new(uint64(1)), Index: &index,
	}))
	l.handleReady()
}

// raft.Storage promises at least one entry, so pace.go relies on what the library does not document. An update of the
// library must pass this test.
func TestRaftAsksAgainForWithheldEntries(t *testing.T) {
	l := &pausedLeader{MemoryStorage: raft.NewMemoryStorage(), t: t}
	l.rn = testkit.Must(raft.NewRawNode(&raft.Config{
		ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: l, AsyncStorageWrites: true,
		MaxSizePerMsg: etcdraft.MaxSizePerMsg, MaxInflightMsgs: 256,
	}))
	testkit.NoErr(t, l.rn.Campaign())
	l.handleReady()
	l.receive(2, pb.MsgVoteResp, 0)
	testkit.NoErr(t, l.rn.Propose([]byte("x")))
	l.handleReady()

	l.paused, l.sent = true, 0
	l.receive(2, pb.MsgAppResp, 2)
	l.receive(3, pb.MsgAppResp, 1)
	l.receive(3, pb.MsgHeartbeatResp, 0)
	status := l.rn.Status()
	if next := status.Progress[3].Next; status.GetCommit() != 2 || next != 2 || l.applied != 0 || l.sent != 0 {
		t.Fatalf("paused: commit %d, next %d, %d entries applied, %d sent", status.GetCommit(), next, l.applied, l.sent)
	}

	l.paused = false
	l.receive(3, pb.MsgHeartbeatResp, 0)
	if l.applied != 2 || l.sent != 1 {
		t.Errorf("resumed: %d entries applied, %d sent", l.applied, l.sent)
	}
}
