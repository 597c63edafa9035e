package flow

import (
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// pacedLeader is a leader with a Pacer. Only node 3 has flow control, and its Controller is follower.
type pacedLeader struct {
	*testLeader
	transport.Sender
	leader, follower *Controller
	pacer            *Pacer
	// statuses are on their way between the two.
	statuses []raftwire.Item
	// express counts the bytes of entries on the control stream.
	express int
	// marked are the entries that were sent as light ones.
	marked []uint64
}

func newPacedLeader(t *testing.T, limits Memory) *pacedLeader {
	l := &pacedLeader{testLeader: newTestLeader(t)}
	endpoint := func(node ident.NodeID) *raftwire.Endpoint {
		return &raftwire.Endpoint{Node: node, DurableLSN: func() uint64 { return 0 }, Sender: l}
	}
	l.leader = NewController(limits, 1, endpoint(1))
	l.leader.Connect(3)
	l.follower = NewController(limits, 1, endpoint(3))
	l.follower.Connect(1)

	pacer, rn, err := l.leader.NewPacer(l, PacerConfig{Group: 7, Raft: testConfig, Storage: l.storage})
	testkit.NoErr(t, err)
	l.rn, l.pacer = rn, pacer
	l.nextReady = pacer.NextReady
	l.sendAppend = pacer.SendAppend
	l.outbox = raftwire.NewOutbox(endpoint(1))

	l.elect()
	return l
}

func (l *pacedLeader) Send(to ident.NodeID, class transport.Class, bufs ...[]byte) bool {
	_, err := raftwire.Decode(slices.Concat(bufs...), func(it raftwire.Item) {
		if it.Kind == raftwire.KindStatus {
			l.statuses = append(l.statuses, it)
		} else if to == 3 {
			if class == transport.Control {
				l.express += it.EntryBytes
			}
			if IsLight(it.Message) {
				l.marked = appendIndexes(l.marked, it.Message)
			}
			l.follower.Reserve(0, int64(it.EntryBytes))
			l.sent = appendIndexes(l.sent, it.Message)
		}
	})
	testkit.NoErr(l.t, err)
	return true
}

// deliverStatuses lets the nodes talk until they have nothing more to say.
func (l *pacedLeader) deliverStatuses() {
	for i := 0; i < len(l.statuses) && i < 100; i++ {
		it, to := l.statuses[i], l.leader
		if it.Source.Node == 1 {
			to = l.follower
		}
		to.HandleStatus(it.Source.Node, &it)
		l.runPass()
	}
	l.statuses = nil
}

func TestHeldFollowerGetsEachEntryOnce(t *testing.T) {
	l := newPacedLeader(t, Memory{Received: 2 * entryBytes})
	for range 4 {
		l.propose(1)
		l.deliverStatuses()
	}
	wantIndexes(t, "sent to a full node", l.sent, 3)
	if held := l.leader.Use().HeldFollowers; held != 1 {
		t.Fatalf("%d followers are held", held)
	}

	// The follower acknowledges nothing, so each turn begins behind entries that are on their way.
	for _, want := range [][]uint64{{4}, {5}, {6}, nil} {
		l.sent = nil
		l.follower.ReleaseStored(0, entryBytes)
		l.deliverStatuses()
		wantIndexes(t, "sent after one was stored", l.sent, want...)
	}
}

// Rule X5: nothing takes the place of a lost entry, neither in the state machine nor on a follower.
func TestLostEntryIsNeitherAppliedNorSent(t *testing.T) {
	l := newPacedLeader(t, Memory{})
	l.propose(1)
	l.log.lost, l.sent = 3, nil
	l.receive(2, pb.MsgAppResp, 3)
	l.rn.ReportUnreachable(3)
	l.receive(3, pb.MsgHeartbeatResp, 0)
	wantIndexes(t, "applied while it is lost", l.applied)
	wantIndexes(t, "sent while it is lost", l.sent)

	l.log.lost = 0
	l.pacer.ReadAgain()
	l.receive(3, pb.MsgHeartbeatResp, 0)
	wantIndexes(t, "applied after its repair", l.applied, 3)
	wantIndexes(t, "sent after its repair", l.sent, 3)
}

func TestLostGrantIsRequestedAgain(t *testing.T) {
	l := newPacedLeader(t, Memory{Received: 2 * entryBytes})
	l.propose(1)
	l.deliverStatuses()
	l.propose(1)
	l.follower.ReleaseStored(0, entryBytes)
	l.statuses = nil

	l.leader.Tick()
	l.deliverStatuses()
	wantIndexes(t, "sent", l.sent, 3, 4)
}

func TestOnlyAGrantMovesTheFirstWindow(t *testing.T) {
	l := newPacedLeader(t, Memory{Sent: entryBytes})
	l.propose(1)
	l.propose(1)
	l.statuses = nil

	l.leader.Tick()
	l.runPass()
	wantIndexes(t, "sent without a grant", l.sent, 3)

	l.deliverStatuses()
	wantIndexes(t, "sent after the repeated request", l.sent, 3, 4)
}

func TestApplyWaitsForMemory(t *testing.T) {
	l := newPacedLeader(t, Memory{Applying: entryBytes})
	l.leader.AddApplying(entryBytes)
	l.propose(2)
	l.receive(2, pb.MsgAppResp, 4)
	wantIndexes(t, "applied without memory", l.applied)

	l.leader.AddApplying(-entryBytes)
	if len(l.tasks) != 1 {
		t.Fatalf("the replica was woken %d times", len(l.tasks))
	}
	l.runPass()
	wantIndexes(t, "applied", l.applied, 3, 4)
}

func TestSmallEntryLeavesItsFrame(t *testing.T) {
	const size = 16 << 10
	c := NewController(Memory{Received: 128 << 10}, 1, nil)
	frame := make([]byte, raftwire.FlushBytes)
	e := &pb.Entry{Data: frame[:size]}
	c.Detach(&raftwire.Item{EntryBytes: size, Message: &pb.Message{Entries: []*pb.Entry{e}}}, len(frame))
	if len(e.GetData()) != size || &e.GetData()[0] == &frame[0] {
		t.Error("the entry keeps its frame")
	}
}

func TestLightAppendsPassABusyStream(t *testing.T) {
	const size = 32 << 10
	l := newPacedLeader(t, Memory{})
	// want proposes ten entries in one tick, and checks how many of them take the control stream.
	want := func(entries int, when string, acknowledged bool) {
		t.Helper()
		l.leader.Tick()
		l.express = 0
		for range 10 {
			testkit.NoErr(t, l.rn.Propose(make([]byte, size)))
			l.runPass()
			if acknowledged {
				l.receive(3, pb.MsgAppResp, uint64(l.log.LastIndex()))
			}
		}
		if got := l.express / size; got != entries {
			t.Errorf("%s: %d entries on the control stream, want %d", when, got, entries)
		}
	}

	l.light = true
	want(0, "the stream is idle", true)
	want(4, "the stream is busy", true)
	l.light = false
	want(0, "the group is heavy", false)
	l.light = true
	want(0, "the follower lags", false)
}

func TestBacklogOfALightGroupIsHeavy(t *testing.T) {
	l := newPacedLeader(t, Memory{Received: 2 * entryBytes})
	l.light = true
	for range 4 {
		l.propose(1)
		l.deliverStatuses()
	}
	for range 3 {
		l.follower.ReleaseStored(0, entryBytes)
		l.deliverStatuses()
	}

	wantIndexes(t, "sent", l.sent, 3, 4, 5, 6)
	wantIndexes(t, "sent as light", l.marked, 3, 6)
}

func TestCreditIsDividedAmongPeersThatSend(t *testing.T) {
	const peers = 8
	l := newPacedLeader(t, Memory{})
	for node := range ident.NodeID(peers - 1) {
		l.follower.Connect(10 + node)
	}
	want := func(when string, from ident.NodeID, parts int) {
		t.Helper()
		l.follower.HandleStatus(from, &raftwire.Item{Code: raftwire.CreditRequest, Term: 1})
		if got := int(l.statuses[len(l.statuses)-1].Index); got != minCredit/parts {
			t.Errorf("%s: node %d gets %d bytes, want %d", when, from, got, minCredit/parts)
		}
	}

	want("a single request", 10, peers)
	want("the only sender", 10, 1)
	want("a single request beside it", 11, peers)
	want("a second sender", 11, 2)
	for range rateTicks - 1 {
		l.follower.Tick()
		want("beside a sender that pauses", 10, 2)
	}
	l.follower.Tick()
	want("beside a former sender", 10, 1)

	want("after a pause", 11, peers)
	want("sending again", 11, 2)
	l.follower.Disconnect(10)
	want("after the other has left", 11, 1)
}
