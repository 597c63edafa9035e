//go:build integration

package integration

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/server/broker"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// transaction writes a record to partition 0 in a transaction, and leaves it open.
func (s *shop) transaction(id, topic string) *kgo.Client {
	s.t.Helper()
	client := s.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testkit.NoErr(s.t, client.BeginTransaction())
	r := &kgo.Record{Topic: topic, Value: []byte(id)}
	testkit.NoErr(s.t, client.ProduceSync(context.Background(), r).FirstErr())
	return client
}

// TestCloneEqualsItsSource has rules K1 and K2.
func TestCloneEqualsItsSource(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		t, ctx := s.t, context.Background()
		s.create("orders", 3, append(tiered, "retention.ms=86400000", "max.message.bytes=900000")...)
		s.write("orders", 0, 3)
		testkit.NoErr(t, s.transaction("aborted", "orders").EndTransaction(ctx, kgo.TryAbort))
		open := s.transaction("open", "orders")
		s.Stop(1) // the next records have another epoch
		s.Start(1)
		s.AwaitReady()
		s.fill("orders", 0, 3)
		testkit.NoErr(t, s.transaction("committed", "orders").EndTransaction(ctx, kgo.TryCommit))
		s.write("orders", 1, 5)
		_, err := s.admin.DeleteRecords(ctx, kadm.OffsetsList{{Topic: "orders", Partition: 1, At: 2}}.Offsets())
		testkit.NoErr(t, err)
		s.commit("billing", "orders", 4, 3)
		s.commit("audit", "orders", 1)

		s.refuses("orders/clone?as=orders", http.StatusConflict)
		if got := s.copy("orders/clone?as=test&dry_run=true"); got.ID != "" || len(s.offsets("billing", "test")) > 0 {
			t.Fatalf("a dry run has had an effect: %+v", got)
		}
		got := s.copy("orders/clone?as=test&wait=true")
		if !got.SegmentsCopied || got.OpenTransactions != 1 || !slices.Equal(got.Groups, []string{"audit", "billing"}) {
			t.Fatalf("%+v", got)
		}
		s.expectOffsets("billing", "test", 4, 3)
		s.expectOffsets("audit", "test", 1)

		// The source and the clone go their own ways. The clone has a marker in the place of the source's.
		testkit.NoErr(t, open.EndTransaction(ctx, kgo.TryAbort))
		s.await("the marker", func() bool { log := s.log("orders", 0); return log.Stable == log.End })
		want := []inproc.Log{s.log("orders", 0), s.log("orders", 1), s.log("orders", 2)}
		want[0].Records, want[0].End, want[0].Stable = want[0].Records[:want[0].End-1], want[0].End-1, want[0].End-1
		s.lose(s.folder("orders", 0))
		s.lose(s.folder("orders", 1))
		for p, more := range []int64{2, 1, 1} {
			s.write("test", int32(p), 1)
			log := s.expectBeginning("test", int32(p), want[p], more)
			if log.Stable != log.End || !slices.IsSortedFunc(log.Records, byEpoch) {
				t.Errorf("partition %d has an open transaction, or epochs that fall", p)
			}
		}
		s.expectSettings("test", "remote.storage.enable=true", "retention.ms=-1", "max.message.bytes=900000")
	})
}

func byEpoch(a, b kafkamodel.Record) int { return int(a.Epoch - b.Epoch) }

func (s *shop) expectSettings(topic string, want ...string) {
	s.t.Helper()
	all, err := s.admin.DescribeTopicConfigs(context.Background(), topic)
	testkit.NoErr(s.t, err)
	for _, c := range all[0].Configs {
		want = slices.DeleteFunc(want, func(w string) bool { return w == c.Key+"="+c.MaybeValue() })
	}
	if len(want) > 0 {
		s.t.Errorf("%s lacks the settings %q", topic, want)
	}
}

// TestGroupsGoOnInTheClone: members of both kinds of groups wait for the clone, and would begin at its end (rule K1).
func TestGroupsGoOnInTheClone(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		t, ctx := s.t, context.Background()
		s.create("orders", 1)
		s.write("orders", 0, 10)
		s.commit("billing", "orders", 7)
		start := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "jobs", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 4}}},
		}}
		_, err := start.RequestWith(ctx, s.client)
		testkit.NoErr(t, err)
		topics := kgo.ConsumeTopics("test")
		members := map[int64]*kgo.Client{
			7: s.Client(kgo.ConsumerGroup("billing"), topics, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
				kgo.DisableAutoCommit()),
			4: s.Client(kgo.ShareGroup("jobs"), topics),
		}
		time.Sleep(5 * time.Second)
		if got := s.copy("orders/clone?as=test"); !slices.Equal(got.Groups, []string{"billing", "jobs"}) {
			t.Fatalf("%+v", got)
		}
		for want, member := range members {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
			var records []*kgo.Record
			for len(records) == 0 && ctx.Err() == nil {
				records = member.PollFetches(ctx).Records()
			}
			cancel()
			if len(records) == 0 || records[0].Offset != want {
				t.Errorf("the group with offset %d gets %d records", want, len(records))
			}
			member.Close()
		}
	})
}

// TestLeadersDie: the leader of the new partition dies before it begins, and the next one while it copies (rules K3 and
// K5).
func TestLeadersDie(t *testing.T) {
	withShop(t, 3, func(s *shop) {
		t := s.t
		s.create("orders", 1, tiered...)
		s.fill("orders", 0, 2)
		want, source := s.log("orders", 0), s.folder("orders", 0)
		nodes := []*broker.Source{
			testnode.Broker(s.Cluster, 1).Source(), testnode.Broker(s.Cluster, 2).Source(),
			testnode.Broker(s.Cluster, 3).Source(),
		}
		s.store.Fault(func(_ buckettest.Op, name string) error {
			for _, n := range nodes {
				if cluster := n.Cluster(); strings.HasPrefix(name, source) && cluster.Topic("test") != nil {
					return buckettest.ErrHang
				}
			}
			return nil
		})
		s.copy("orders/clone?as=test")
		if log, err := s.Read("test", 0); err == nil {
			t.Fatalf("the partition answers before it has begun: %+v", log)
		}
		s.replaceLeader("test", func() {
			s.store.Fault(func(_ buckettest.Op, name string) error {
				if strings.Contains(name, "/segments/") && strings.HasSuffix(name, "/0") {
					return buckettest.ErrHang
				}
				return nil
			})
		})
		s.write("test", 0, 2)
		time.Sleep(5 * time.Second)
		if names := s.store.Names(s.folder("test", 0) + "segments/"); len(names) > 0 || s.copied("test") {
			t.Fatalf("no part was copied, but there are %q", names)
		}
		if left := s.metric("chronik_tier_copy_left_bytes"); left < 1_060_000 || left > 1_070_000 {
			t.Errorf("%f bytes are left", left)
		}
		s.replaceLeader("test", func() { s.store.Fault(nil) })
		s.awaitCopied("test")
		s.lose(source)
		s.expectBeginning("test", 0, want, 2)
	})
}

// replaceLeader cuts the power of the leader of partition 0, calls meanwhile, and starts the node when another one
// leads.
func (s *shop) replaceLeader(topic string, meanwhile func()) {
	s.t.Helper()
	var old int
	s.r.Eventually(waitTimeout, "a leader", func() (err error) {
		old, err = s.Leader(topic, 0)
		return err
	})
	s.Crash(old)
	meanwhile()
	s.await("another leader", func() bool {
		leader, err := s.Leader(topic, 0)
		return err == nil && leader != old
	})
	s.Start(old)
	s.AwaitReady()
}

// TestNodesDieBeforeTheTopicExists: the leader of the metadata dies during a request, which goes on with the next one.
func TestNodesDieBeforeTheTopicExists(t *testing.T) {
	withShop(t, 3, func(s *shop) {
		s.create("orders", 1)
		s.write("orders", 0, 5)
		s.commit("billing", "orders", 3)
		at := s.recoveryPoint()
		leader := int(testnode.Broker(s.Cluster, 1).Source().Cluster().Internal[0].Leader)
		asked, source := leader%3+1, s.folder("orders", 0)
		// The request reads the source before step 2. From then on, it cannot reach the leader.
		s.store.Fault(func(_ buckettest.Op, name string) error {
			if strings.HasPrefix(name, source) {
				s.r.Net.Hang(s.Host(asked), s.RaftAddr(leader))
				s.r.Net.Hang(s.Host(leader), s.RaftAddr(asked))
			}
			return nil
		})
		done := make(chan error)
		go func() { done <- s.Post(asked, "/v1/topics/orders/restore?as=test&at="+at, nil) }()
		time.Sleep(time.Second)
		s.store.Fault(nil)
		s.Crash(leader)
		testkit.NoErr(s.t, <-done)
		s.expectOffsets("billing", "test", 3)
		s.expectBeginning("test", 0, s.log("orders", 0), 0)
	})
}

// TestChangesDuringTheCopy: the source loses a segment, and the clone gets more partitions and deletes records.
func TestChangesDuringTheCopy(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		t, ctx := s.t, context.Background()
		s.create("orders", 1, tiered...)
		s.fill("orders", 0, 3)
		want := s.log("orders", 0)
		failSegmentWrites(s.store)
		s.copy("orders/clone?as=test")
		s.refuses("test/clone?as=second", http.StatusConflict)
		s.refuses("test/restore?as=second&at="+s.recoveryPoint(), http.StatusConflict)
		_, err := s.admin.CreatePartitions(ctx, 1, "test")
		testkit.NoErr(t, err)
		s.write("test", 1, 1)

		s.lose(s.folder("orders", 0) + "segments/00000000000000000000-")
		s.store.Fault(nil)
		time.Sleep(5 * time.Second)
		failing, left := s.metric("chronik_tier_copy_failing_partitions"), s.metric("chronik_tier_copy_left_bytes")
		if failing != 1 || left > 540_000 || s.copied("test") || !strings.Contains(s.r.Logs(), "has lost its source") {
			t.Fatalf("%f partitions fail, %f bytes are left", failing, left)
		}
		s.refuses("orders/clone?as=second", http.StatusConflict, "accept_loss")
		if got := s.copy("orders/clone?as=second&dry_run=true&accept_loss=true"); got.LostSegments != 1 {
			t.Errorf("%+v", got)
		}
		_, err = s.admin.DeleteRecords(ctx, kadm.OffsetsList{{Topic: "test", At: 1}}.Offsets())
		testkit.NoErr(t, err)
		s.awaitCopied("test")
		want.Start, want.Records = 1, want.Records[1:]
		s.expectBeginning("test", 0, want, 0)
		s.copy("test/clone?as=second&wait=true")
		s.expectBeginning("second", 0, want, 0)
	})
}

// TestWantedSegmentComesFirst: a reader of the oldest record waits for one round of copies, not for all.
func TestWantedSegmentComesFirst(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1, tiered...)
		s.fill("orders", 0, 11)
		failSegmentWrites(s.store)
		s.copy("orders/clone?as=test")
		reader := s.Client(kgo.ConsumeTopics("test"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		time.Sleep(3 * time.Second)
		var mu sync.Mutex
		var begun []string
		s.store.Fault(func(op buckettest.Op, name string) error {
			_, folder, remote := strings.Cut(name, "/segments/")
			if !remote || op == buckettest.OpRead || op == buckettest.OpList {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			begun = append(begun, folder[18:20])
			return buckettest.ErrHang
		})
		time.Sleep(3 * time.Second)
		reader.Close()
		mu.Lock()
		defer mu.Unlock()
		if got := strings.Join(slices.Sorted(slices.Values(begun)), " "); got != "00 04 05 06 07 08 09 10" {
			s.t.Errorf("the copy begins with the segments %s", got)
		}
	})
}

// TestCloneOfAMirror: the clone takes records, and a group that follows the source goes on following.
func TestCloneOfAMirror(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		old := s.r.Kafka("old", kafkamodel.Options{Brokers: 1})
		source := old.CreateTopic("orders", 1).Partition(0)
		source.Append("a", "b", "c")
		there := kadm.NewClient(s.r.Client(old.Addrs()))
		commit := func(offset int64) {
			offsets := kadm.OffsetsList{{Topic: "orders", At: offset, LeaderEpoch: -1}}.Offsets()
			testkit.NoErr(s.t, there.CommitAllOffsets(context.Background(), "billing", offsets))
			s.await("the offset", func() bool { return s.offsets("billing", "orders")[0] == offset })
		}
		testkit.NoErr(s.t, s.Post(1, "/v1/mirrors/old?from="+old.Addrs()[0], nil))
		commit(2)
		s.copy("orders/clone?as=test&wait=true")
		s.write("test", 0, 1)
		s.expectBeginning("test", 0, inproc.LogOf(source), 1)
		commit(3)
		s.expectOffsets("billing", "test", 2)
	})
}

// TestCloneNeedsAStore: the refusal comes before anything is created.
func TestCloneNeedsAStore(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		err := r.Cluster("shop", 1, nil).Post(1, "/v1/topics/orders/clone?as=test", nil)
		testkit.GoldenErr(r.T, "error", err)
	})
}
