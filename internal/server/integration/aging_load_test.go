//go:build integration

package integration

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/inproc"
)

// usersEach is the number of groups, and that of producers, that come and go with each topic.
const usersEach = 10

// agingTopic is the only partition of a topic.
type agingTopic struct {
	name   string
	id     [16]byte
	leader int
}

// visitor is an application that runs once. It repeats no request, because the cluster has no faults.
type visitor struct {
	*agingSite
	conns map[int]*inproc.Conn
}

func send[R kmsg.Response](v *visitor, node int, req kmsg.Request) R {
	if v.conns[node] == nil {
		v.conns[node] = testkit.Must(v.r.Connect(v.Addr(node)))
	}
	return testkit.Must(v.conns[node].Request(req)).(R)
}

func (s *agingSite) succeeds(code int16) {
	if code != 0 {
		s.r.T.Helper()
		s.r.T.Fatal(kerr.ErrorForCode(code))
	}
}

// visit uses a topic with each kind of producer and group. Some use the lasting topic instead, so that only their
// expiry removes them. Members never leave: their sessions time out.
func (s *agingSite) visit(own agingTopic) {
	v := &visitor{s, map[int]*inproc.Conn{}}
	groups := []func(string, agingTopic){v.commit, v.joinClassic, v.joinConsumer, v.joinStreams, v.joinShare}

	for i := range usersEach {
		name, topic := fmt.Sprintf("%s-%d", own.name, i), own
		// As in Kafka, a share group lasts as long as its topics. It is the last kind.
		if i < len(groups)-1 {
			topic = s.lasting
		}

		if i%len(groups) == 0 {
			v.transact(name, topic)
		} else {
			v.produce(nil, topic)
		}
		groups[i%len(groups)](name, topic)
	}

	fetched := send[*kmsg.FetchResponse](v, own.leader, &kmsg.FetchRequest{
		Version: 7, ReplicaID: -1, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{{
			Topic: own.name, Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}},
		}},
	})
	s.succeeds(fetched.Topics[0].Partitions[0].ErrorCode)
	for _, conn := range v.conns {
		testkit.NoErr(s.r.T, conn.Close())
	}
}

// produce writes one record with a new producer, and returns its id.
func (v *visitor) produce(txn *string, topic agingTopic) int64 {
	producer := send[*kmsg.InitProducerIDResponse](v, v.txnCoordinator,
		&kmsg.InitProducerIDRequest{TransactionalID: txn, TransactionTimeoutMillis: 60_000})
	v.succeeds(producer.ErrorCode)

	b := record.Builder{Transactional: txn != nil}
	b.SetProducer(producer.ProducerID, 0, 0)
	b.Append(record.Record{Timestamp: v.date().UnixMilli()})
	resp := send[*kmsg.ProduceResponse](v, topic.leader, &kmsg.ProduceRequest{
		Version: 12, TransactionID: txn, Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{{
			Topic: topic.name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: testkit.Must(b.Build())}},
		}},
	})
	v.succeeds(resp.Topics[0].Partitions[0].ErrorCode)
	return producer.ProducerID
}

// transact ends a transaction with a record and an offset. The lasting topic gets the aborts, which it must remember.
func (v *visitor) transact(name string, topic agingTopic) {
	id := v.produce(&name, topic)
	v.succeeds(send[*kmsg.TxnOffsetCommitResponse](v, v.groupCoordinator, &kmsg.TxnOffsetCommitRequest{
		Version: 5, TransactionalID: name, Group: name, ProducerID: id, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: topic.name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}},
		}},
	}).Topics[0].Partitions[0].ErrorCode)

	v.succeeds(send[*kmsg.EndTxnResponse](v, v.txnCoordinator, &kmsg.EndTxnRequest{
		Version: 5, TransactionalID: name, ProducerID: id, Commit: topic != v.lasting,
	}).ErrorCode)
}

func (v *visitor) commit(group string, topic agingTopic) { v.commitAs(group, "", -1, topic) }

func (v *visitor) commitAs(group, member string, generation int32, topic agingTopic) {
	v.succeeds(send[*kmsg.OffsetCommitResponse](v, v.groupCoordinator, &kmsg.OffsetCommitRequest{
		Version: 9, Group: group, MemberID: member, Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: topic.name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}},
		}},
	}).Topics[0].Partitions[0].ErrorCode)
}

func (v *visitor) joinClassic(group string, topic agingTopic) {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{topic.name}}
	joined := send[*kmsg.JoinGroupResponse](v, v.groupCoordinator, &kmsg.JoinGroupRequest{
		Group: group, SessionTimeoutMillis: 30_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	})
	v.succeeds(joined.ErrorCode)

	v.succeeds(send[*kmsg.SyncGroupResponse](v, v.groupCoordinator, &kmsg.SyncGroupRequest{
		Group: group, Generation: joined.Generation, MemberID: joined.MemberID,
	}).ErrorCode)
	v.commitAs(group, joined.MemberID, joined.Generation, topic)
}

func (v *visitor) joinConsumer(group string, topic agingTopic) {
	joined := send[*kmsg.ConsumerGroupHeartbeatResponse](v, v.groupCoordinator, &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: group, MemberID: group, RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: []string{topic.name}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	})
	v.succeeds(joined.ErrorCode)
	v.commitAs(group, group, joined.MemberEpoch, topic)
}

func (v *visitor) joinStreams(group string, topic agingTopic) {
	none := []kmsg.TaskIDs{}
	joined := send[*kmsg.StreamsGroupHeartbeatResponse](v, v.groupCoordinator, &kmsg.StreamsGroupHeartbeatRequest{
		Group: group, MemberID: group, RebalanceTimeoutMillis: 60_000,
		ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SourceTopics: []string{topic.name}}},
		},
	})
	v.succeeds(joined.ErrorCode)
	v.commitAs(group, group, joined.MemberEpoch, topic)
}

func (v *visitor) joinShare(group string, topic agingTopic) {
	v.succeeds(send[*kmsg.ShareGroupHeartbeatResponse](v, v.groupCoordinator, &kmsg.ShareGroupHeartbeatRequest{
		Version: 1, GroupID: group, MemberID: group, SubscribedTopicNames: []string{topic.name},
	}).ErrorCode)

	v.succeeds(send[*kmsg.ShareFetchResponse](v, topic.leader, &kmsg.ShareFetchRequest{
		Version: 1, GroupID: &group, MemberID: &group, MaxBytes: 1 << 20, MaxRecords: 10, MaxWaitMillis: 10,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topic.id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
	}).ErrorCode)
}

// create makes topics with the replication factors 3, 2 and 1 in turn. So nodes also hear of partitions of which they
// have no replica.
func (s *agingSite) create(n int) (topics []agingTopic) {
	req := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000}
	for range n {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
			Topic: fmt.Sprint("topic-", s.created), NumPartitions: 1, ReplicationFactor: int16(3 - s.created%3),
		})
		s.created++
	}
	resp := testkit.Must(s.Request(1, req)).(*kmsg.CreateTopicsResponse)
	time.Sleep(time.Second)

	for _, t := range resp.Topics {
		s.succeeds(t.ErrorCode)
		topics = append(topics, agingTopic{t.Topic, t.TopicID, testkit.Must(s.Leader(t.Topic, 0))})
	}
	return topics
}

// wave creates n topics, uses them, and deletes them.
func (s *agingSite) wave(n int) {
	req := &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 60_000}
	for _, topic := range s.create(n) {
		s.visit(topic)
		req.TopicNames = append(req.TopicNames, topic.name)
		time.Sleep(time.Second / 2) // faster visitors would count as a flood
	}

	for _, t := range testkit.Must(s.Request(1, req)).(*kmsg.DeleteTopicsResponse).Topics {
		s.succeeds(t.ErrorCode)
	}
}
