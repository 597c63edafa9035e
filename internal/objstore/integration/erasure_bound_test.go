//go:build integration

package integration

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

var shortBound = map[string]string{"node.erase_within": eraseWithin.String()}

func (s *shop) deleteRecords(topic string, before int64) {
	s.t.Helper()
	var to kadm.Offsets
	to.AddOffset(topic, 0, before, -1)
	testkit.NoErr(s.t, testkit.Must(s.admin.DeleteRecords(s.t.Context(), to)).Error())
}

// TestRemovedRecordsLeaveAllFiles removes the customer in each way. One node is away meanwhile, one has its log on
// another disk, and each topic with two replicas has a witness.
func TestRemovedRecordsLeaveAllFiles(t *testing.T) {
	withPrivateShop(t, 3, shortBound, func(s *shop) {
		s.Stop(2)
		s.Node(2).Disk = s.r.NewCluster("spare", 1, nil).Disk(1)
		testkit.Mkdirs(s.t, s.Disk(2), "/log")
		s.Node(2).Config.Raftlog.Dir = "/log"
		s.Start(2)
		s.AwaitReady()

		s.create("compacted", 1, "cleanup.policy=compact")
		s.create("trimmed", 1)
		s.create("deleted", 1)
		s.create("expired", 1, "retention.ms=300000")
		s.create("both", 1, "retention.ms=300000", "cleanup.policy=compact,delete")
		testkit.Must(s.admin.CreateTopic(s.t.Context(), 1, 2, nil, "witnessed"))
		client := s.producer(kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		for _, topic := range []string{"compacted", "trimmed", "deleted", "expired", "both", "witnessed"} {
			s.batches(client, topic, "ax", "xb", "c")
		}
		time.Sleep(10 * time.Second)
		if files := strings.Join(s.FilesWith("data of "+customer), " "); !strings.Contains(files, "2:/log/") {
			s.t.Fatalf("the search finds only %s", files)
		}
		s.Kill(3)

		tombstone := &kgo.Record{Topic: "compacted", Key: []byte(customer)}
		testkit.NoErr(s.t, s.client.ProduceSync(s.t.Context(), tombstone).FirstErr())
		s.r.Eventually(waitTimeout, "a compaction", func() error {
			var done api.Compactions
			leader, err := s.Leader("compacted", 0)
			if err == nil {
				err = s.Post(leader, "/v1/topics/compacted/compact?wait=true", &done)
			}
			return err
		})
		s.deleteRecords("trimmed", 3) // inside a batch
		s.deleteRecords("witnessed", 3)
		s.delete("deleted")
		want := s.content("trimmed")
		s.r.Eventually(10*time.Minute, "retention", func() error {
			if len(s.content("expired"))+len(s.content("both")) > 2 {
				return errors.New("there are records")
			}
			return nil
		})

		time.Sleep(eraseWithin)
		for _, file := range s.FilesWith("data of " + customer) {
			if !strings.HasPrefix(file, "3:") {
				s.t.Error(file)
			}
		}
		s.Start(3)
		time.Sleep(eraseWithin)
		if files := s.FilesWith("data of " + customer); len(files) > 0 || s.hasProblem(api.EraseOverdue) {
			s.t.Errorf("after the return of node 3: %q", files)
		}
		s.wantContent("trimmed", want)
		s.wantEqualReplicas("trimmed")
	})
}

func TestMissedBoundIsAProblem(t *testing.T) {
	withPrivateShop(t, 1, shortBound, func(s *shop) {
		var stuck atomic.Bool
		s.Stop(1)
		s.Node(1).FS = testkit.Watch(s.Disk(1), func(op testkit.Op) error {
			if stuck.Load() && strings.HasPrefix(op.Kind, "remove") && strings.HasSuffix(op.Path, ".seg") {
				return errors.New("the file is immutable")
			}
			return nil
		})
		s.Start(1)
		s.AwaitReady()
		s.create("orders", 1)
		s.batches(s.producer(), "orders", "xa")
		stuck.Store(true)
		s.deleteRecords("orders", 1)

		s.r.Eventually(3*eraseWithin, "the problem", func() error {
			if !s.hasProblem(api.EraseOverdue) {
				return errors.New("health has none")
			}
			return nil
		})
		stuck.Store(false)
		s.Stop(1) // the failure has ended the replica
		s.Start(1)
		s.AwaitReady()
		s.r.Eventually(eraseWithin, "the repair", func() error {
			if files := s.FilesWith(customer); len(files) > 0 || s.hasProblem(api.EraseOverdue) {
				return errors.New("the problem stays: " + strings.Join(files, " "))
			}
			return nil
		})
	})
}

// TestRestartsDoNotExtendTheBound: no run of the node lasts until its first regular purge ends.
func TestRestartsDoNotExtendTheBound(t *testing.T) {
	withPrivateShop(t, 1, shortBound, func(s *shop) {
		s.create("orders", 1)
		s.batches(s.producer(), "orders", "xa")
		s.deleteRecords("orders", 1)
		for end := time.Now().Add(eraseWithin); time.Now().Before(end); time.Sleep(eraseWithin / 15) {
			s.Stop(1)
			s.Start(1)
			s.AwaitReady()
		}
		if files := s.FilesWith(customer); len(files) > 0 {
			s.t.Errorf("these files have the customer: %q", files)
		}
	})
}

// TestMovingLogStartCostsOneRewriteInEachPurge: Kafka Streams deletes the records that it has read every 30 s.
func TestMovingLogStartCostsOneRewriteInEachPurge(t *testing.T) {
	withPrivateShop(t, 1, shortBound, func(s *shop) {
		var rewrites atomic.Int64
		s.Stop(1)
		s.Node(1).FS = testkit.Watch(s.Disk(1), func(op testkit.Op) error {
			if op.Kind == "create" && strings.Contains(op.Path, "/prepared/") && strings.Contains(op.Path, ".seg") {
				rewrites.Add(1)
			}
			return nil
		})
		s.Start(1)
		s.AwaitReady()
		s.create("orders", 1)
		producer := s.producer()
		for k := range 30 {
			s.batches(producer, "orders", "ab")
			s.deleteRecords("orders", int64(2*k+1))
			time.Sleep(eraseWithin / 30)
		}
		if n := rewrites.Load(); n == 0 || n > 3 {
			s.t.Errorf("%d rewrites within the bound", n)
		}
	})
}

// TestIdleNodePurgesWithoutWriting: the cost of the bound does not grow with the stored data.
func TestIdleNodePurgesWithoutWriting(t *testing.T) {
	withPrivateShop(t, 1, shortBound, func(s *shop) {
		var writes atomic.Int64
		s.Stop(1)
		s.Node(1).FS = testkit.Watch(s.Disk(1), func(op testkit.Op) error {
			if op.Writes() && (strings.Contains(op.Path, "/replicas/") || strings.HasSuffix(op.Path, ".log")) {
				writes.Add(1)
			}
			return nil
		})
		s.Start(1)
		s.AwaitReady()
		s.create("orders", 3)
		s.plant("orders")
		time.Sleep(3 * eraseWithin)
		writes.Store(0)
		time.Sleep(3 * eraseWithin)
		if n := writes.Load(); n > 0 {
			s.t.Errorf("%d changes of the replicas' files and the Raft log", n)
		}
	})
}

// TestLongRemovedRecordsLeaveTheStore waits for the bound in docs/operate/erasure.md.
func TestLongRemovedRecordsLeaveTheStore(t *testing.T) {
	testkit.Long(t)
	withPrivateShop(t, 1, nil, func(s *shop) {
		s.create("trimmed", 1)
		s.create("orders", 1, tiered...)
		s.batches(s.producer(), "trimmed", "xa")
		s.plant("orders")
		s.fill("orders", 0, 3)
		s.recoveryPoint()
		if len(s.objectsWith(customer)) < 2 {
			s.t.Fatalf("the search finds only %q", s.objectsWith(customer))
		}
		s.deleteRecords("trimmed", 1)
		e := s.erase("orders")
		want := s.others("orders")

		for range 24 + 1 + 24 + 13 + 1 {
			time.Sleep(time.Hour)
			e = testkit.Must(s.receipt(e.ID))
			left := s.objectsWith(customer)
			if e.State == api.ErasureDone && strings.Contains(strings.Join(left, " "), s.folder("orders", 0)) {
				s.t.Fatalf("the receipt says done, but these objects have the customer: %q", left)
			}
			if len(left) == 0 && e.State == api.ErasureDone {
				s.wantContent("orders", want)
				return
			}
		}
		s.t.Errorf("these objects have the customer: %q; the receipt is %+v", s.objectsWith(customer), e)
	})
}
