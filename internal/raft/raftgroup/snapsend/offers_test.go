package snapsend

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testTimeout = 5 * time.Second

// testLeader is a leader with all that is around it. Its followers are on node 2, and wait for a snapshot.
type testLeader struct {
	transport.Sender
	offers *Offers
	outbox *raftwire.Outbox
	tasks  chan func(*raftwire.Outbox)

	checkpoint CheckpointState
	followers  []liveness.Follower
	ranks      map[ident.ReplicaID]Rank
	// refused is the follower whose snapshot a batch does not bring.
	refused ident.ReplicaID

	pins    atomic.Int64
	offered []ident.ReplicaID
	batched []ident.ReplicaID
	failed  []ident.ReplicaID
	needed  []ident.Index
	seals   []func(ident.Index)
}

func withLeader(t *testing.T, checkpointState CheckpointState, test func(t *testing.T, l *testLeader)) {
	synctest.Test(t, func(t *testing.T) {
		l := &testLeader{tasks: make(chan func(*raftwire.Outbox), 100), checkpoint: checkpointState}
		l.outbox = raftwire.NewOutbox(&raftwire.Endpoint{DurableLSN: func() uint64 { return 0 }, Sender: l})
		log, timers, pins := slog.New(slog.DiscardHandler), sched.NewTimers(), sched.NewBackground(1)
		defer timers.Close()
		defer pins.Close()

		q := NewQueue(t.Context(), Options{
			Node: 1, Server: l, Logger: log, MaxConcurrent: 1, Timers: timers, Pins: pins,
			Timeout: func() time.Duration { return testTimeout }, Reachable: func(ident.NodeID) bool { return true },
		})
		defer q.Close()
		l.offers = q.NewOffers(l, Config{
			Group: 7, Replica: 1, Dir: checkpoint.NewRoot(nil, "/").Replica("k", 1), Health: liveness.NewFollowers(nil),
			Logger: log,
		})
		test(t, l)
	})
}

func (l *testLeader) begin(to ident.ReplicaID) {
	f := liveness.Follower{Replica: to, Node: 2, Alive: true, State: liveness.StateSnapshot}
	l.followers = append(l.followers, f)
	l.offers.Begin(&pb.Message{To: new(uint64(to))})
}

// settle is the raft worker, until nothing is left to do.
func (l *testLeader) settle() {
	for synctest.Wait(); len(l.tasks) > 0; synctest.Wait() {
		(<-l.tasks)(l.outbox)
	}
	l.outbox.Flush()
}

func (l *testLeader) RunOnWorker(fn func(*raftwire.Outbox)) { l.tasks <- fn }
func (l *testLeader) Capture(done func(Capture))            { done(emptyCapture{}) }
func (l *testLeader) Ended() bool                           { return false }
func (l *testLeader) State() etcdraft.State                 { return etcdraft.State{Role: raft.StateLeader} }
func (l *testLeader) NodeOf(uint64) ident.NodeID            { return 2 }
func (l *testLeader) Followers() []liveness.Follower        { return l.followers }
func (l *testLeader) Rank(to ident.ReplicaID) Rank          { return l.ranks[to] }
func (l *testLeader) Checkpoint() CheckpointState           { return l.checkpoint }
func (l *testLeader) Attempt(uint64, int)                   {}
func (l *testLeader) Unpin(uint64)                          { l.pins.Add(-1) }
func (l *testLeader) UnpinUnused(uint64)                    {}
func (l *testLeader) IsSmall(ident.RaftGroupID, int64) bool { return true }

func (l *testLeader) CheckSent(ident.RaftGroupID, string, []byte, int64) error { return nil }

func (l *testLeader) ReportSnapshot(to ident.ReplicaID, status raft.SnapshotStatus) {
	if status == raft.SnapshotFailure {
		l.failed = append(l.failed, to)
	}
}

func (l *testLeader) TakeCheckpoint(need ident.Index, done func(ident.Index, error)) {
	l.needed = append(l.needed, need)
	l.checkpoint.Usable = true
	done(need, nil)
}

func (l *testLeader) Seal(done func(ident.Index)) { l.seals = append(l.seals, done) }

func (l *testLeader) Pin(g ident.RaftGroupID, _ ident.ReplicaID, _ string, to ident.NodeID) (*snapshot.Pin, error) {
	l.pins.Add(1)
	return &snapshot.Pin{Group: g, To: to}, nil
}

func (l *testLeader) SendBatch(
	_ context.Context, _ snapshot.Source, _ ident.NodeID, b *snapshot.Batch,
) ([]bool, error) {
	var taken []bool
	for _, s := range b.Snapshots {
		l.batched = append(l.batched, s.To)
		taken = append(taken, s.To != l.refused)
	}
	return taken, nil
}

func (l *testLeader) Send(_ ident.NodeID, _ transport.Class, bufs ...[]byte) bool {
	_, err := raftwire.Decode(slices.Concat(bufs...), func(it raftwire.Item) { l.offered = append(l.offered, it.To) })
	return err == nil
}

type emptyCapture struct{}

func (emptyCapture) WriteBlob(io.Writer) (int64, error) { return 0, nil }
func (emptyCapture) ReadAt(string, []byte, int64) error { return nil }
func (emptyCapture) Release()                           {}

func (emptyCapture) Describe() (checkpoint.Checkpoint, ident.Index, error) {
	return checkpoint.Checkpoint{Group: 7, Point: etcdraft.NewMembership(nil).Point(9, 1, 0)}, 5, nil
}

var largeCheckpoint = CheckpointState{Usable: true, Bytes: snapshot.SmallBytes + 1}

func TestSnapshotsWaitForASlotByRank(t *testing.T) {
	withLeader(t, largeCheckpoint, func(t *testing.T, l *testLeader) {
		l.ranks = map[ident.ReplicaID]Rank{100: RankLearner, 101: RankInUse}
		for i := range ident.ReplicaID(offersPerSlot) {
			l.begin(10 + i)
		}
		l.begin(100)
		l.begin(101)
		l.settle()
		if pins := l.pins.Load(); pins != offersPerSlot {
			t.Fatalf("%d checkpoints are pinned", pins)
		}

		l.offered = nil
		l.offers.HandleReport(10, raftwire.TransferDone)
		l.settle()
		if !slices.Equal(l.offered, []ident.ReplicaID{101}) {
			t.Errorf("the free slot went to %v", l.offered)
		}
	})
}

func TestSnapshotThatABatchDoesNotBringIsOffered(t *testing.T) {
	withLeader(t, CheckpointState{MinIndex: 8}, func(t *testing.T, l *testLeader) {
		l.refused = 3
		l.begin(2)
		l.begin(3)
		l.settle()
		if got := fmt.Sprint(l.batched, l.needed, l.offered); got != "[2 3] [8] [3]" {
			t.Errorf("in batches, checkpoints and offers: %s", got)
		}
	})
}

func TestSilentReceiverGetsItsOfferAgainAndThenFails(t *testing.T) {
	withLeader(t, largeCheckpoint, func(t *testing.T, l *testLeader) {
		l.begin(2)
		l.settle()
		for range offerRepeats + 1 {
			time.Sleep(testTimeout + time.Second)
			l.offers.Watch()
			l.settle()
		}
		if len(l.offered) != 1+offerRepeats || len(l.failed) != 1 || l.pins.Load() != 0 {
			t.Errorf("%d offers, %d failures, %d pins", len(l.offered), len(l.failed), l.pins.Load())
		}
	})
}

func TestPinOfAVoidAttemptEnds(t *testing.T) {
	withLeader(t, largeCheckpoint, func(t *testing.T, l *testLeader) {
		l.begin(2)
		for i := 0; i < 5 && l.pins.Load() == 0; i++ {
			(<-l.tasks)(l.outbox)
			synctest.Wait()
		}

		l.offers.Fail(2)
		l.settle()
		if len(l.offered) > 0 || l.pins.Load() != 0 {
			t.Errorf("%d offers, %d pins", len(l.offered), l.pins.Load())
		}
	})
}

// The first pin stays until the attempt ends, because the follower reads it until the second offer arrives.
func TestFollowerGetsOneSealAndANewOffer(t *testing.T) {
	withLeader(t, largeCheckpoint, func(t *testing.T, l *testLeader) {
		l.begin(2)
		l.settle()
		l.offers.HandleReport(2, raftwire.SealWanted)
		l.seals[0](9)
		l.settle()
		l.offers.HandleReport(2, raftwire.SealWanted)
		if got := fmt.Sprint(len(l.seals), l.needed, l.offered, l.failed, l.pins.Load()); got != "1 [9] [2 2] [] 2" {
			t.Errorf("seals, checkpoints, offers, failures and pins: %s", got)
		}

		if l.offers.HandleReport(2, raftwire.TransferDone); l.pins.Load() != 0 {
			t.Errorf("%d pins stay", l.pins.Load())
		}
	})
}

func TestSealAfterTheInstallOffersNothing(t *testing.T) {
	withLeader(t, largeCheckpoint, func(t *testing.T, l *testLeader) {
		l.begin(2)
		l.settle()
		l.offers.HandleReport(2, raftwire.SealWanted)
		l.offers.HandleReport(2, raftwire.TransferDone)
		l.seals[0](9)
		if l.settle(); len(l.offered) != 1 || l.pins.Load() != 0 {
			t.Errorf("%d offers, %d pins", len(l.offered), l.pins.Load())
		}
	})
}
