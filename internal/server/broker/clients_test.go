//go:build integration

package broker

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/inproc"
)

// produceAs sends one record of a producer with a given id and sequence.
func produceAs(t *testing.T, cl *kgo.Client, topic string, id int64, seq int32) (offset int64, err error) {
	t.Helper()
	var b record.Builder
	b.SetProducer(id, 0, seq)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")})
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 5000
	rt, rp := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	rt.Topic, rp.Records = topic, batch
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	resp, err := cl.Broker(1).Request(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	got := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	return got.BaseOffset, kerr.ErrorForCode(got.ErrorCode)
}

// TestRecreatedTopicKeepsItsProducers: a producer continues when its topic is deleted and created again. The client
// does not notice that, and librdkafka's producer fails permanently if the next record is refused.
func TestRecreatedTopicKeepsItsProducers(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, nil)
	standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg, kgo.MaxVersions(kversion.V3_9_0())) // topics by name
	adm := kadm.NewClient(cl)
	init, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	seq := int32(0)
	for range 2 {
		if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		for want := range int64(3) {
			eventually(t, "the topic has a leader", func() error {
				at, err := produceAs(t, cl, "t", init.ProducerID, seq)
				if err == nil && at != want {
					t.Fatalf("sequence %d has offset %d, want %d", seq, at, want)
				}
				if err != nil && !errors.Is(err, kerr.NotLeaderForPartition) &&
					!errors.Is(err, kerr.UnknownTopicOrPartition) {
					t.Fatalf("sequence %d: %v", seq, err)
				}
				return err
			})
			seq++
		}
		if _, err := adm.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRestartedNodeTakesOlderProducers: after a restart, a node does not know which producers wrote to an earlier topic
// of the same name. It takes all that existed before, also if a release up to 0.4 created the topic.
func TestRestartedNodeTakesOlderProducers(t *testing.T) {
	t.Parallel()
	cfg, fs := testConfig(t, nil), vfs.NewCrashableMem()
	c := alone(t, cfg, fs)
	cl := client(t, cfg, kgo.MaxVersions(kversion.V3_9_0()))
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	init, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	crashed := fs.CrashClone(vfs.CrashCloneCfg{}) // it must read the newest metadata from its log
	c.Stop(1)
	standalone(t, cfg, crashed)
	eventually(t, "the producer goes on", func() error {
		_, err := produceAs(t, cl, "t", init.ProducerID, 41)
		if errors.Is(err, kerr.OutOfOrderSequenceNumber) {
			t.Fatal(err)
		}
		return err
	})
}

// TestClustersHaveTheirOwnProducers: no two clusters give out the same producer ids (rule M13 in package partition). A
// new producer begins at sequence 0, and one of another cluster goes on at any.
func TestClustersHaveTheirOwnProducers(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, nil)
	standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg, kgo.MaxVersions(kversion.V3_9_0())) // topics by name
	adm := kadm.NewClient(cl)
	_, err := adm.CreateTopic(t.Context(), 1, 1, nil, "t")
	cluster, metaErr := adm.Metadata(t.Context())
	if err = errors.Join(err, metaErr); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a producer of Kafka goes on", func() error { _, err := produceAs(t, cl, "t", 7, 40); return err })
	from, to := metadata.ProducerRange(cluster.Cluster)
	for range 2 { // the first id of a block, and another one
		init, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), cl)
		if err != nil || init.ProducerID < from || init.ProducerID >= to {
			t.Fatalf("%+v, the cluster has the ids from %d to %d: %v", init, from, to, err)
		}
		if _, err := produceAs(t, cl, "t", init.ProducerID, 1); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
			t.Errorf("the second batch of a new producer comes first: %v", err)
		}
	}
	if _, err := produceAs(t, cl, "t", to, 40); err != nil {
		t.Errorf("a producer of a higher range: %v", err)
	}
}

// TestOffsetsWithAMadeUpEpoch: a consumer continues at its offset, also if the leader epoch that came with it is below
// the partition's first one. Clients that know no epoch commit and seek with 0.
func TestOffsetsWithAMadeUpEpoch(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, nil)
	standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg, kgo.DefaultProduceTopic("t"))
	for k := range 10 {
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint(k))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	continues := func(what string, opts ...kgo.Opt) {
		t.Helper()
		rs := client(t, cfg, opts...).PollFetches(t.Context())
		if err := rs.Err(); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if got := rs.Records()[0].Offset; got != 5 {
			t.Errorf("%s: continues at offset %d, want 5", what, got)
		}
	}
	adm := kadm.NewClient(cl)
	for epoch := range int32(2) {
		var os kadm.Offsets
		os.Add(kadm.Offset{Topic: "t", At: 5, LeaderEpoch: epoch})
		group := fmt.Sprint("g", epoch)
		if err := adm.CommitAllOffsets(t.Context(), group, os); err != nil {
			t.Fatal(err)
		}
		continues(fmt.Sprint("a commit with epoch ", epoch), kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"))
		at := map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(5).WithEpoch(epoch)}}
		continues(fmt.Sprint("a seek with epoch ", epoch), kgo.ConsumePartitions(at))
	}
}

// TestLargeAssignmentIsRefused: a member's assignment that is too large for a frame between nodes is refused. Other
// groups still commit.
func TestLargeAssignmentIsRefused(t *testing.T) {
	testkit.SkipRacing(t)
	t.Parallel()
	c := newTrio(t)
	for id := 1; id <= 3; id++ { // another coordinator would not know a member that has not synced yet
		inproc.SetClusterValue(c.config(id), "cluster.balance_leaders", false)
	}
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 1)
	cl := c.client(1, kgo.BrokerMaxWriteBytes(100<<20), kgo.RetryTimeout(15*time.Second),
		kgo.MaxVersions(kversion.V3_0_0()))
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group = "big"
	join.ProtocolType = "consumer"
	join.SessionTimeoutMillis = 30000
	join.RebalanceTimeoutMillis = 30000
	jp := kmsg.NewJoinGroupRequestProtocol()
	jp.Name, jp.Metadata = "range", []byte{0, 0}
	join.Protocols = append(join.Protocols, jp)
	jr, err := join.RequestWith(ctx, cl)
	if err == nil && jr.ErrorCode == kerr.MemberIDRequired.Code {
		join.MemberID = jr.MemberID
		jr, err = join.RequestWith(ctx, cl)
	}
	if err != nil || jr.ErrorCode != 0 {
		t.Fatal(jr, err)
	}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.Generation, sync.MemberID = join.Group, jr.Generation, jr.MemberID
	sync.ProtocolType, sync.Protocol = &join.ProtocolType, &jp.Name
	a := kmsg.NewSyncGroupRequestGroupAssignment()
	a.MemberID, a.MemberAssignment = jr.MemberID, make([]byte, transport.MaxFrame)
	sync.GroupAssignment = append(sync.GroupAssignment, a)
	sr, err := sync.RequestWith(ctx, cl)
	if err != nil || sr.ErrorCode != kerr.UnknownServerError.Code {
		t.Errorf("sync: %v, %v", sr, err)
	}
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = "other"
	rt := kmsg.NewOffsetCommitRequestTopic()
	rt.Topic, rt.Partitions = "t", make([]kmsg.OffsetCommitRequestTopicPartition, 1)
	commit.Topics = append(commit.Topics, rt)
	cr, err := commit.RequestWith(ctx, cl)
	if err != nil || cr.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Errorf("another group's commit: %v, %v", cr, err)
	}
}

// TestChangingAfterADeath: clients wait for the next leader for a moment, and only then.
func TestChangingAfterADeath(t *testing.T) {
	inVirtualTime(t, 2, func(t *testing.T, c *trio) {
		c.Start(1, 2)
		c.serving(1, 2)
		s := c.parts(1).exports.leaders
		other := c.parts(2).leaders
		other.Set(99, 7, true)
		if err := s.meta.leaders.Merge(2, other.Changes()); err != nil {
			t.Fatal(err)
		}
		if s.Changing(99) || s.cluster.controller.JustLost(2, time.Hour) {
			t.Error("its leader lives")
		}
		c.Stop(2)
		eventually(t, "the connection ends", func() error {
			if !s.cluster.controller.JustLost(2, time.Hour) {
				return errors.New("not yet")
			}
			return nil
		})
		if _, _, led := s.Leader(99); led {
			t.Error("a dead node leads")
		}
		time.Sleep(leaderGap)
		if s.Changing(99) {
			t.Error("clients still wait for the next leader")
		}
	})
}
