//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// These tests run whole nodes in virtual time. The tests of ShareFetch in package kafka add the cases that need a fake
// partition or a fake shard.

// shareSite is a cluster with the topic "work" and the share group "jobs".
type shareSite struct {
	*inproc.Cluster
	r      *inproc.Env
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
	topic  [16]byte
}

func withShareSite(t *testing.T, nodes int, test func(*shareSite)) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		settings := map[string]string{"group.offsets_retention": "5m"}
		s := &shareSite{Cluster: r.Cluster("site", nodes, settings), r: r, t: r.T}
		s.client = s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		s.admin = kadm.NewClient(s.client)
		test(s)
	})
}

// create makes the topic with one partition. The group begins at its first record. settings are names and values of
// further settings of the group.
func (s *shareSite) create(configs map[string]*string, settings ...string) {
	s.t.Helper()
	s.topic = testkit.Must(s.admin.CreateTopic(s.t.Context(), 1, -1, configs, "work")).ID
	s.configure("jobs", settings...)
}

// configure gives a group settings, and lets it begin at the first record.
func (s *shareSite) configure(id string, settings ...string) {
	s.t.Helper()
	group := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig}
	group.ResourceName, settings = id, append(settings, "share.auto.offset.reset", "earliest")
	for i := 0; i < len(settings); i += 2 {
		group.Configs = append(group.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: settings[i], Value: &settings[i+1]})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{group}}
	resp := testkit.Must(s.Request(1, req)).(*kmsg.IncrementalAlterConfigsResponse)
	testkit.NoErr(s.t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

// produce writes one batch for each key.
func (s *shareSite) produce(cl *kgo.Client, partition int32, keys ...string) {
	s.t.Helper()
	for _, key := range keys {
		r := &kgo.Record{Topic: "work", Partition: partition, Key: []byte(key), Value: []byte("v")}
		testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), r).FirstErr())
	}
}

// heartbeat joins the group with epoch 0, and leaves it with -1.
func (s *shareSite) heartbeat(id string, epoch int32) {
	s.t.Helper()
	var answer error
	s.r.Eventually(time.Minute, "the coordinator has loaded", func() error {
		resp := testkit.Must((&kmsg.ShareGroupHeartbeatRequest{
			GroupID: "jobs", MemberID: id, MemberEpoch: epoch, SubscribedTopicNames: []string{"work"},
		}).RequestWith(s.t.Context(), s.client))
		answer = kerr.ErrorForCode(resp.ErrorCode)
		// The first request creates the coordinators.
		if errors.Is(answer, kerr.CoordinatorLoadInProgress) || errors.Is(answer, kerr.NotCoordinator) {
			return answer
		}
		return nil
	})
	testkit.NoErr(s.t, answer)
}

// member has a share session with the leader of partition 0.
type member struct {
	*shareSite
	id    string
	conn  *inproc.Conn
	epoch int32
	// most is the number of records for which it asks, and wait is how long it waits for them.
	most int32
	wait time.Duration
}

func (s *shareSite) join(id string) *member {
	s.t.Helper()
	s.heartbeat(id, 0)
	return s.connect(id)
}

func (s *shareSite) connect(id string) *member {
	conn := testkit.Must(s.r.Connect(s.Addr(testkit.Must(s.Leader("work", 0)))))
	return &member{shareSite: s, id: id, conn: conn, most: 100, wait: time.Second}
}

type ack = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

func ackOf(first, last int64, how sharestate.AckType) ack {
	return ack{FirstOffset: first, LastOffset: last, AcknowledgeTypes: []int8{int8(how)}}
}

// gets compares the result of fetch.
func (m *member) gets(want string, acks ...ack) {
	m.t.Helper()
	if got := m.fetch(acks...); got != want {
		m.t.Fatalf("%s gets %q, want %q", m.id, got, want)
	}
}

// fetch sends acknowledgements and fetches. It returns the errors, and the locked offsets with their delivery count:
// "3-5x1".
func (m *member) fetch(acks ...ack) string {
	m.t.Helper()
	resp := testkit.Must(m.conn.Request(&kmsg.ShareFetchRequest{
		Version: 1, GroupID: new("jobs"), MemberID: &m.id, ShareSessionEpoch: m.epoch,
		MaxBytes: 1 << 20, MaxRecords: m.most, MaxWaitMillis: int32(m.wait.Milliseconds()),
		Topics: []kmsg.ShareFetchRequestTopic{{
			TopicID: m.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{AcknowledgementBatches: acks}},
		}},
	})).(*kmsg.ShareFetchResponse)
	m.epoch++
	testkit.NoErr(m.t, kerr.ErrorForCode(resp.ErrorCode))
	var words []string
	for _, topic := range resp.Topics {
		p := topic.Partitions[0]
		for _, code := range []int16{p.ErrorCode, p.AcknowledgeErrorCode} {
			if code != 0 {
				words = append(words, kerr.TypedErrorForCode(code).Message)
			}
		}
		for _, a := range p.AcquiredRecords {
			words = append(words, fmt.Sprintf("%d-%dx%d", a.FirstOffset, a.LastOffset, a.DeliveryCount))
		}
	}
	return strings.Join(words, " ")
}

// A record belongs to one member at a time. Only a released record comes again, and only up to the limit.
func TestAcknowledgements(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, "share.delivery.count.limit", "2")
		s.produce(s.client, 0, "a", "b", "c", "d")
		a, b := s.join("a"), s.join("b")
		a.most = 3
		a.gets("0-2x1")
		b.gets("3-3x1")
		b.gets("INVALID_RECORD_STATE", ackOf(0, 0, sharestate.Accept))
		a.gets("1-1x2", ackOf(0, 0, sharestate.Accept), ackOf(1, 1, sharestate.Release), ackOf(2, 2, sharestate.Reject))
		a.gets("", ackOf(1, 1, sharestate.Release))
	})
}

// A lock ends after its time, or with the connection of its member (rule Q6).
func TestLocksEnd(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, "share.record.lock.duration.ms", "15000")
		s.produce(s.client, 0, "a", "b")
		a, b := s.join("a"), s.join("b")
		a.gets("0-1x1")
		b.wait = 14 * time.Second
		b.gets("")
		b.wait = 3 * time.Second
		b.gets("0-1x2")
		a.gets("INVALID_RECORD_STATE", ackOf(0, 1, sharestate.Accept))
		testkit.NoErr(s.t, b.conn.Close())
		a.gets("0-1x3")
	})
}

// Rule Q5.
func TestOnlyMembersGetRecords(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil)
		s.produce(s.client, 0, "a")
		a := s.join("a")
		a.gets("0-0x1")
		s.produce(s.client, 0, "b")
		s.connect("stranger").gets("")
		a.gets("1-1x1")
	})
}

// Rule Q2: an answered acknowledgement survives a power loss. The next leader delivers only the other records again.
func TestNextLeaderDeliversUnfinishedRecords(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil)
		s.produce(s.client, 0, "a", "b", "c", "d")
		a := s.join("a")
		a.gets("0-3x1")
		a.wait = 0
		a.gets("", ackOf(0, 0, sharestate.Accept), ackOf(2, 2, sharestate.Reject))
		s.Crash(1, 2, 3)
		s.Start(1, 2, 3)
		s.AwaitReady()
		time.Sleep(10 * time.Second) // for the elections
		s.join("b").gets("1-1x1 3-3x1")
	})
}

// Rule Q7: aborted records and markers are skipped, and an open transaction holds back the records behind it.
func TestOnlyCommittedRecordsAreDelivered(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil)
		producer := s.Client(kgo.TransactionalID("x"))
		begin := func() {
			testkit.NoErr(s.t, producer.BeginTransaction())
			s.produce(producer, 0, "a")
		}
		begin()
		testkit.NoErr(s.t, producer.EndTransaction(s.t.Context(), kgo.TryAbort))
		begin()
		s.produce(s.client, 0, "b")
		a := s.join("a")
		a.gets("")
		testkit.NoErr(s.t, producer.EndTransaction(s.t.Context(), kgo.TryCommit))
		a.gets("2-3x1")
	})
}

// The group skips the gaps of compaction (rule Q7). Its share-partition state goes with the topic, and then the group
// expires, because it has had no member for the retention time.
func TestShareGroupOfACompactedTopic(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(map[string]*string{"cleanup.policy": new("compact")})
		s.produce(s.client, 0, "x", "y", "x", "z", "x")
		time.Sleep(5 * time.Minute)
		if got := s.work(time.Minute); got != "y@1 z@3 x@4" {
			s.t.Fatalf("the worker gets %q", got)
		}
		time.Sleep(11 * time.Minute)
		s.expectGroups(1)
		testkit.Must(s.admin.DeleteTopic(s.t.Context(), "work"))
		time.Sleep(11 * time.Minute)
		s.expectGroups(0)
	})
}

// work accepts records with a real client for some time. It returns their keys and offsets.
func (s *shareSite) work(d time.Duration) string {
	worker := s.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("work"))
	defer worker.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), d)
	defer cancel()
	var got []string
	for ctx.Err() == nil {
		worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			got = append(got, fmt.Sprintf("%s@%d", r.Key, r.Offset))
			r.Ack(kgo.AckAccept)
		})
	}
	return strings.Join(got, " ")
}

// expectGroups waits until the cluster lists so many groups.
func (s *shareSite) expectGroups(want int) {
	s.t.Helper()
	s.r.Eventually(time.Minute, fmt.Sprint(want, " groups"), func() error {
		resp, err := s.Request(1, &kmsg.ListGroupsRequest{})
		if err == nil && len(resp.(*kmsg.ListGroupsResponse).Groups) != want {
			err = fmt.Errorf("%+v", resp)
		}
		return err
	})
}

// Rule Q10, with leaders on all nodes. The first member gets its partitions, and leaves before its first fetch.
func TestShareGroupGetsAllRecordsAfterItsFirstAssignment(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		testkit.Must(s.admin.CreateTopic(s.t.Context(), 6, -1, nil, "work"))
		for p := range int32(6) {
			s.produce(s.client, p, "old")
		}
		for _, epoch := range []int32{0, -1} {
			s.heartbeat("a", epoch)
			time.Sleep(5 * time.Second)
		}
		testkit.Must(s.admin.UpdatePartitions(s.t.Context(), 7, "work"))
		time.Sleep(10 * time.Second)
		client := s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())) // it knows the new partition
		for p := range int32(7) {
			s.produce(client, p, "new")
		}
		if got := s.work(time.Minute); strings.Count(got, "new") != 7 || strings.Contains(got, "old") {
			s.t.Errorf("the worker gets %q, want the 7 new records", got)
		}
	})
}

// A job has only two tries here, so a rolling restart that counted would give it up.
func TestCleanStopCostsNoTry(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, "share.delivery.count.limit", "2")
		s.produce(s.client, 0, "a")
		for range 3 {
			s.join("a").gets("0-0x1")
			leader := testkit.Must(s.Leader("work", 0))
			go func() { // the node waits for the answer to this request while it stops
				_, _ = s.Request(leader, &kmsg.FetchRequest{
					Version: 12, ReplicaID: -1, MaxWaitMillis: 1000, MinBytes: 1 << 20, SessionEpoch: -1,
				})
			}()
			slow := testkit.Must(s.r.Connect(s.Addr(leader)))
			testkit.Must(slow.Write([]byte{0, 0, 1, 0, 0}))
			time.Sleep(10 * time.Millisecond)
			s.Stop(leader)
			s.Start(leader)
			s.AwaitReady()
			time.Sleep(10 * time.Second) // for the elections
		}
	})
}

// Rule Q20. The old leader is unreachable until the next one has delivered the job again. Then the shard stores its
// acknowledgement.
func TestLateAcknowledgementOfADeposedLeaderFails(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil)
		s.produce(s.client, 0, "a")
		a := s.join("a")
		s.heartbeat("b", 0)
		a.gets("0-0x1")

		old := testkit.Must(s.Leader("work", 0))
		others := []int{old%3 + 1, (old+1)%3 + 1}
		links := func(change func(from string, addrs ...string)) {
			for _, other := range others {
				change(s.Host(old), s.RaftAddr(other))
				change(s.Host(other), s.RaftAddr(old))
			}
		}
		links(s.r.Net.Cut)
		var late sync.WaitGroup
		defer late.Wait()
		late.Go(func() {
			a.wait = 30 * time.Second
			got := a.fetch(ackOf(0, 0, sharestate.Accept))
			if got != "NOT_LEADER_FOR_PARTITION NOT_LEADER_FOR_PARTITION" {
				s.t.Errorf("the fetch and its acknowledgement end with %q", got)
			}
		})

		time.Sleep(10 * time.Second) // for the elections
		var got string
		for _, node := range others {
			conn := testkit.Must(s.r.Connect(s.Addr(node)))
			b := &member{shareSite: s, id: "b", conn: conn, most: 1, wait: time.Second}
			got += b.fetch()
		}
		if !strings.Contains(got, "0-0x1") {
			s.t.Errorf("the other nodes answer %q", got)
		}
		links(s.r.Net.Heal)
	})
}
