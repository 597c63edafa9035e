//go:build integration

package broker

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/test/lib/harness/inproc"
)

// signals are the answers that an operator gets before the disk of node 1 is replaced.
type signals struct{ ready, healthy, fullISR, mayDestroy bool }

// signalsOf asks one node.
func (s *backfillSite) signalsOf(node int) signals {
	var check api.StopCheck
	err := s.Get(node, "/v1/cluster/may-stop?node=1&destroy=true", &check)
	got := signals{
		ready:      s.Get(node, "/readyz?replicas=caught-up", nil) == nil,
		healthy:    s.verdictOf(node).Healthy,
		mayDestroy: err == nil && check.Safe && check.Destroy,
	}

	req := &kmsg.MetadataRequest{Version: 7, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
	p := testkit.Must(s.Request(node, req)).(*kmsg.MetadataResponse).Topics[0].Partitions[0]
	got.fullISR = len(p.ISR) == len(p.Replicas)
	return got
}

func (s *backfillSite) verdictOf(node int) api.Health {
	return s.broker(node).Source().Health(s.t.Context())
}

// wantNoSignal asks a node for some time, in which no signal may agree.
func (s *backfillSite) wantNoSignal(node int) {
	s.t.Helper()
	for i := range 60 {
		if got := s.signalsOf(node); got != (signals{}) {
			s.t.Fatalf("question %d: %+v", i, got)
		}
		time.Sleep(250 * time.Millisecond)
	}
}

func (s *backfillSite) awaitAllSignals(node int) {
	s.t.Helper()
	s.await("all signals agree", func() error {
		if got := s.signalsOf(node); got != (signals{true, true, true, true}) {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
}

// With nearlyFull bytes left, a node refuses producers, but follows its leaders.
const nearlyFull, roomy = logFile * 3 / 2, 1 << 39

func (s *backfillSite) leaveFree(bytes uint64, nodes ...int) {
	for _, node := range nodes {
		s.Disk(node).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: bytes, UsedBytes: 1<<40 - bytes})
	}
}

// refusedCalls refuses the methods in a list that the test changes.
type refusedCalls struct {
	transport.Handler
	methods *atomic.Pointer[[]string]
}

func (h refusedCalls) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	if slices.Contains(*h.methods.Load(), method) {
		return nil, errHeld
	}
	return h.Handler.Call(ctx, from, method, req)
}

// refuser restarts the nodes, and returns the function that chooses the methods which they refuse.
func (s *backfillSite) refuser() func(methods ...string) {
	var refused atomic.Pointer[[]string]
	refused.Store(&[]string{})
	s.Stop(1, 2, 3)
	for node := 1; node <= 3; node++ {
		held := s.Node(node).Net.Receive
		s.Node(node).Net.Receive = func(h transport.Handler) transport.Handler { return refusedCalls{held(h), &refused} }
	}
	s.Start(1, 2, 3)
	s.AwaitReady()
	s.leadOn(1)
	return func(methods ...string) { refused.Store(&methods) }
}

func TestFullDiskExcusesNoMissingRecords(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		s.wipeHeld(3)
		s.wantNoSignal(3)
		s.leaveFree(nearlyFull, 3)
		s.wantNoSignal(3)

		s.leaveFree(roomy, 3)
		s.release()
		s.awaitAllSignals(3)
	})
}

func TestReplicaThatAwaitsAFileIsNoCopy(t *testing.T) {
	withBackfillSite(t, 3, topicKinds["compacted"], nil, func(s *backfillSite) {
		refuse := s.refuser()
		s.Stop(2)
		s.writeOldRecords()
		refuse(snapshot.MethodNamedChunk)
		s.Start(2)
		s.serving(2)
		s.wantNoSignal(2)

		// It does not apply the replacements of the other two, and must not take them for the loss of its majority.
		s.wipe(3)
		s.awaitComplete()
		s.wipe(1)
		if short := s.broker(2).Source().Replicas().WithoutQuorum; len(short) > 0 {
			s.t.Errorf("%+v", short)
		}

		refuse()
		s.awaitAllSignals(2)
	})
}

// leadIncomplete lets node 3 lead without its old records, because the disks of the complete replicas are nearly full.
func (s *backfillSite) leadIncomplete() {
	s.t.Helper()
	s.wipeHeld(3)
	s.leaveFree(nearlyFull, 1, 2)

	// Node 3 may hand the leadership back once, before it has heard that a disk is full.
	s.await("node 3 keeps the leadership", func() error {
		before := s.parts(3).host.Replica(s.g).Status().Term
		time.Sleep(2 * time.Second)
		if leader, err := s.Leader("t", 0); leader != 3 || s.parts(3).host.Replica(s.g).Status().Term != before {
			return fmt.Errorf("node %d leads after term %d: %w", leader, before, err)
		}
		return nil
	})
}

// Rule V9: clients get the missing records from other copies.
func TestReadsThroughAnIncompleteLeader(t *testing.T) {
	for name, kind := range topicKinds {
		t.Run(name, func(t *testing.T) {
			withBackfillSite(t, 3, kind, nil, func(s *backfillSite) {
				want := s.readAll()
				s.leadIncomplete()
				testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
				testkit.NoErr(s.t, s.searchFirst(3, 7))
				if s.Get(3, "/v1/digest?topic=t", nil) == nil {
					s.t.Error("the bytes of other replicas pass for its own")
				}

				s.wantNoSignal(3)
				s.leaveFree(1<<39, 1) // without a majority that has room, records are refused
				s.writeRecords(10)
				s.wantNoCorruption()
			})
		})
	}
}

func TestHealthHasAnErrorWhileConsumersWait(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		refuse := s.refuser()
		s.leadIncomplete()
		reported := func() bool {
			return slices.ContainsFunc(s.verdictOf(1).Problems, func(p api.Problem) bool {
				return p.Kind == finding.ConsumersWait.Name && p.Level == api.LevelError
			})
		}

		refuse("repair.index", "repair.read")
		consumer := s.consumerAt(0)
		if s.consume(consumer, 30*time.Second, 0, 0); !reported() {
			s.t.Error("nothing is reported")
		}

		refuse("repair.index") // as release 0.8 does
		if s.consume(consumer, backfillPatience, 0, s.written); reported() {
			s.t.Error("the error outlasts the wait")
		}
	})
}
