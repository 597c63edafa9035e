//go:build long

package peers

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
)

// keptEdges has Apache Kafka's answers to unusual requests. 'make compat WHAT=kafka' compares them with a running one.
const keptEdges = "testdata/edges.txt"

// stamped is a topic with the setting message.timestamp.type=LogAppendTime.
const stamped = "stamped"

// edge is an unusual request. name describes it in the kept file.
type edge struct {
	name string
	kmsg.Request
}

func at(version int16, name string, req kmsg.Request) edge {
	req.SetVersion(version)
	return edge{name, req}
}

// edges returns the requests in the order in which they are sent.
func edges() []edge {
	var all []edge
	for _, more := range [][]edge{
		offsetEdges(), groupEdges(), topicEdges(), settingEdges(), clusterEdges(), quotaEdges(), recordEdges(),
	} {
		all = append(all, more...)
	}
	return all
}

func commitEdge(version int16, name, group, member string, generation int32) edge {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = group, member, generation
	t := kmsg.OffsetCommitRequestTopic{Topic: topic}
	for n := range int32(2) {
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset = n, 1
		t.Partitions = append(t.Partitions, part)
	}
	req.Topics = []kmsg.OffsetCommitRequestTopic{t}
	return at(version, name, req)
}

func offsetEdges() []edge {
	del := func(name string, partitions ...int32) edge {
		t := kmsg.OffsetDeleteRequestTopic{Topic: name}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: p})
		}
		return at(0, fmt.Sprintf("offsets of %s %v", name, partitions),
			&kmsg.OffsetDeleteRequest{Group: "simple", Topics: []kmsg.OffsetDeleteRequestTopic{t}})
	}
	list := func(version int16, name string, timestamps ...int64) edge {
		req := kmsg.NewPtrListOffsetsRequest()
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, ts := range timestamps {
			t.Partitions = append(t.Partitions,
				kmsg.ListOffsetsRequestTopicPartition{CurrentLeaderEpoch: -1, Timestamp: ts})
		}
		req.Topics = []kmsg.ListOffsetsRequestTopic{t}
		return at(version, name, req)
	}
	return []edge{
		commitEdge(8, "without a member", "simple", "", -1),
		commitEdge(8, "a member of a group without members", "simple", "m", 1),
		commitEdge(9, "a member of a group without members", "simple", "m", 1),
		commitEdge(8, "a member without generation of a group without members", "simple", "m", -1),
		commitEdge(8, "a member of an unknown group", "nowhere", "m", 1),
		commitEdge(9, "a member of an unknown group", "nowhere", "m", 1),
		del(topic, 0, 7),
		del("absent", 0),
		list(1, "unknown special timestamp", -7),
		list(9, "unknown special timestamp", -7),
		list(9, "special timestamp of a later version", -6),
		list(1, "special timestamp of a later version", -3),
		list(9, "a partition twice", -1, -2),
	}
}

func groupEdges() []edge {
	join := func(what, group, member string, session int32, protocols ...kmsg.JoinGroupRequestProtocol) edge {
		req := kmsg.NewPtrJoinGroupRequest()
		req.Group = group
		req.MemberID = member
		req.ProtocolType = "consumer"
		req.Protocols = protocols
		req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = session, 10_000
		return at(9, what, req)
	}
	some := kmsg.JoinGroupRequestProtocol{Name: "range"}
	return []edge{
		join("no member id", "joined", "", 10_000, some),
		join("no group", "", "", 10_000, some),
		join("no protocol", "joined", "", 10_000),
		join("short session", "joined", "", 1, some),
		join("unknown member", "joined", "m", 10_000, some),
		at(4, "unknown group", &kmsg.HeartbeatRequest{Group: "nowhere", MemberID: "m"}),
		at(4, "no group", &kmsg.HeartbeatRequest{MemberID: "m"}),
		at(5, "unknown group", &kmsg.SyncGroupRequest{
			Group:        "nowhere",
			MemberID:     "m",
			ProtocolType: kmsg.StringPtr("consumer"),
			Protocol:     kmsg.StringPtr("range"),
		}),
		at(5, "unknown group",
			&kmsg.LeaveGroupRequest{Group: "nowhere", Members: []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}}),
		at(5, "unknown group", &kmsg.DescribeGroupsRequest{Groups: []string{"nowhere"}}),
		at(6, "unknown group", &kmsg.DescribeGroupsRequest{Groups: []string{"nowhere"}}),
		at(2, "unknown group", &kmsg.DeleteGroupsRequest{Groups: []string{"nowhere", ""}}),
		at(0, "unknown group", &kmsg.OffsetDeleteRequest{Group: "nowhere"}),
		at(4, "unknown type", &kmsg.FindCoordinatorRequest{CoordinatorType: 7, CoordinatorKeys: []string{"k"}}),
	}
}

func topicEdges() []edge {
	set := func(name, value string) []kmsg.CreateTopicsRequestTopicConfig {
		return []kmsg.CreateTopicsRequestTopicConfig{{Name: name, Value: &value}}
	}
	create := func(what, name string, partitions int32, factor int16,
		configs []kmsg.CreateTopicsRequestTopicConfig,
	) edge {
		return at(7, what, &kmsg.CreateTopicsRequest{
			TimeoutMillis: 30_000, ValidateOnly: true,
			Topics: []kmsg.CreateTopicsRequestTopic{
				{Topic: name, NumPartitions: partitions, ReplicationFactor: factor, Configs: configs},
			},
		})
	}
	reassign := func(version int16, what string, anyFactor bool, replicas ...int32) edge {
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.TimeoutMillis, req.AllowReplicationFactorChange = 30_000, anyFactor
		req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{
			{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}},
		}
		return at(version, what, req)
	}
	partitions := func(what string, count int32, nodes []int32) edge {
		t := kmsg.CreatePartitionsRequestTopic{Topic: topic, Count: count}
		if nodes != nil {
			t.Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: nodes}}
		}
		return at(3, what, &kmsg.CreatePartitionsRequest{
			TimeoutMillis: 30_000, ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{t},
		})
	}
	records := func(what string, partition int32, offset int64) edge {
		return at(2, what, &kmsg.DeleteRecordsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteRecordsRequestTopic{
			{
				Topic:      topic,
				Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: partition, Offset: offset}},
			},
		}})
	}
	return []edge{
		create("validate only", "new", 1, 1, nil),
		create("no replicas", "new", 1, 0, nil),
		create("more replicas than nodes", "new", 1, 2, nil),
		create("-2 replicas", "new", 1, -2, nil),
		create("no partitions", "new", 0, 1, nil),
		create("name of Kafka's metadata", "__cluster_metadata", 1, 1, nil),
		create("gzip level 0", "new", 1, 1, set("compression.gzip.level", "0")),
		create("small segments", "new", 1, 1, set("segment.bytes", "1000")),
		create("internal setting for small segments", "new", 1, 1, set("internal.segment.bytes", "1000")),
		create("unknown setting", "new", 1, 1, set("no.such.setting", "1")),
		create("a setting without a value", "new", 1, 1, []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms"}}),
		create("a setting twice", "new", 1, 1, append(set("retention.ms", "1"), set("retention.ms", "2")...)),
		reassign(1, "another number of replicas, not allowed", false, 1, 2),
		reassign(1, "an unknown node", true, 9),
		reassign(1, "a node twice", true, 1, 1),
		reassign(1, "no replicas", true, []int32{}...),
		reassign(1, "no replicas, another number not allowed", false, []int32{}...),
		reassign(1, "nothing to cancel", true),
		partitions("fewer partitions", 1, nil),
		partitions("as many partitions", 2, nil),
		partitions("one more on an unknown node", 3, []int32{9}),
		records("negative offset", 0, -2),
		records("offset in the future", 0, 1_000_000),
		records("unknown partition", 9, 0),
		at(6, "unknown topic", &kmsg.DeleteTopicsRequest{
			TimeoutMillis: 30_000,
			Topics:        []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("absent")}, {TopicID: [16]byte{1}}},
		}),
	}
}

func settingEdges() []edge {
	one, many := "1000000", "1000000,2000000"
	incremental := func(what string, configs ...kmsg.IncrementalAlterConfigsRequestResourceConfig) edge {
		return at(1, what, &kmsg.IncrementalAlterConfigsRequest{
			ValidateOnly: true,
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{
				{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, Configs: configs},
			},
		})
	}
	whole := func(what string, configs ...kmsg.AlterConfigsRequestResourceConfig) edge {
		return at(2, what, &kmsg.AlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, Configs: configs},
		}})
	}
	return []edge{
		incremental("a setting without a value",
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "retention.ms"}),
		incremental("a setting twice",
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "retention.ms", Value: &one},
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "retention.ms", Value: &one}),
		incremental("a member added to a number",
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "retention.ms", Op: 2, Value: &one}),
		incremental("a wrong value",
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "retention.ms", Value: &many}),
		whole("a setting without a value", kmsg.AlterConfigsRequestResourceConfig{Name: "retention.ms"}),
		whole("a setting twice", kmsg.AlterConfigsRequestResourceConfig{Name: "retention.ms", Value: &one},
			kmsg.AlterConfigsRequestResourceConfig{Name: "retention.ms", Value: &one}),
	}
}

func clusterEdges() []edge {
	elect := func(version int16, what string, kind int8, topics []kmsg.ElectLeadersRequestTopic) edge {
		return at(version, what, &kmsg.ElectLeadersRequest{ElectionType: kind, TimeoutMillis: 30_000, Topics: topics})
	}
	both := []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{0, 1}}}
	return []edge{
		at(1, "controllers", &kmsg.DescribeClusterRequest{EndpointType: 2}),
		at(1, "unknown endpoints", &kmsg.DescribeClusterRequest{EndpointType: 3}),
		elect(2, "unknown type", 5, both),
		elect(2, "unknown type, all partitions", 5, nil),
		elect(2, "needless", 0, both),
		at(0, "unknown node", &kmsg.UnregisterBrokerRequest{BrokerID: 77}),
		at(0, "unknown id", &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"nobody", ""}}),
		at(1, "unknown state", &kmsg.ListTransactionsRequest{StateFilters: []string{"Lost"}, DurationFilterMillis: -1}),
		at(2, "wrong pattern",
			&kmsg.ListTransactionsRequest{TransactionalIDPattern: kmsg.StringPtr("("), DurationFilterMillis: -1}),
		at(0, "unknown partition", &kmsg.DescribeProducersRequest{
			Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{0, 9}}},
		}),
		at(4, "no timeout", &kmsg.InitProducerIDRequest{
			TransactionalID: kmsg.StringPtr("x"), ProducerID: -1,
			ProducerEpoch: -1,
		}),
		at(4, "long timeout", &kmsg.InitProducerIDRequest{
			TransactionalID: kmsg.StringPtr("x"), TransactionTimeoutMillis: 1 << 30, ProducerID: -1, ProducerEpoch: -1,
		}),
		at(4, "empty id", &kmsg.InitProducerIDRequest{
			TransactionalID: kmsg.StringPtr(""), TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1,
		}),
	}
}

func quotaEdges() []edge {
	entry := func(kind, name, key string, value float64) kmsg.AlterClientQuotasRequestEntry {
		return kmsg.AlterClientQuotasRequestEntry{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: kind, Name: &name}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}},
		}
	}
	quota := func(what string, entries ...kmsg.AlterClientQuotasRequestEntry) edge {
		return at(1, what, &kmsg.AlterClientQuotasRequest{ValidateOnly: true, Entries: entries})
	}
	two := entry("user", "a", "producer_byte_rate", 1000)
	two.Entity = append(two.Entity, entry("user", "b", "", 0).Entity...)
	describe := func(what string, components ...kmsg.DescribeClientQuotasRequestComponent) edge {
		return at(1, what, &kmsg.DescribeClientQuotasRequest{Components: components})
	}
	anyUser := kmsg.DescribeClientQuotasRequestComponent{EntityType: "user", MatchType: kmsg.QuotasMatchTypeAny}
	return []edge{
		describe("a type twice", anyUser, anyUser),
		describe("unknown type",
			kmsg.DescribeClientQuotasRequestComponent{EntityType: "group", MatchType: kmsg.QuotasMatchTypeAny}),
		describe("unknown match", kmsg.DescribeClientQuotasRequestComponent{EntityType: "user", MatchType: 9}),
		describe("address and user", anyUser,
			kmsg.DescribeClientQuotasRequestComponent{EntityType: "ip", MatchType: kmsg.QuotasMatchTypeAny}),
		quota("address", entry("ip", "10.0.0.1", "connection_creation_rate", 10)),
		quota("host name", entry("ip", "localhost", "connection_creation_rate", 10)),
		quota("no connections", entry("ip", "10.0.0.1", "connection_creation_rate", 0)),
		quota("no bytes", entry("user", "a", "producer_byte_rate", 0)),
		quota("negative", entry("user", "a", "producer_byte_rate", -1)),
		quota("a part of a byte", entry("user", "a", "producer_byte_rate", 1.5)),
		quota("two users in an entry", two),
		quota("an entity twice", entry("user", "a", "producer_byte_rate", 1000),
			entry("user", "a", "consumer_byte_rate", 1000)),
		quota("no working time", entry("user", "a", "request_percentage", 0)),
		quota("unknown limit", entry("user", "a", "no_such_rate", 1000)),
	}
}

// Positions in a batch of uncompressed records that build makes.
const (
	attributesAt = 21
	lastDeltaAt  = 23
	producerAt   = 43
	sequenceAt   = 53
	countAt      = 57
	recordsAt    = 61
	recordSize   = 8
)

// build returns a batch of three records after a change of its bytes, with the right checksum.
func build(change func([]byte) []byte) []byte {
	b := record.Builder{}
	for i := range int64(3) {
		b.Append(record.Record{Timestamp: time.Now().UnixMilli() + i, Value: []byte("v")})
	}
	raw, err := b.Build()
	if err != nil {
		panic(err)
	}
	raw = change(raw)
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[attributesAt:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}

// deltas gives the three records other offsets.
func deltas(b []byte, offsets ...byte) []byte {
	for i, d := range offsets {
		b[recordsAt+i*recordSize+3] = 2 * d // zigzag
	}
	return b
}

func zipped(b []byte) []byte {
	var w bytes.Buffer
	z := gzip.NewWriter(&w)
	_, _ = z.Write(b[recordsAt:])
	_ = z.Close()
	b[attributesAt+1] |= 1
	return append(b[:recordsAt:recordsAt], w.Bytes()...)
}

func produceEdge(topic, what string, change func([]byte) []byte) edge {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 30_000
	req.Topics = []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: build(change)}}},
	}
	return at(9, topic+", "+what, req)
}

// recordEdges are batches that no producer library writes.
func recordEdges() []edge {
	set := func(at int, value ...byte) func([]byte) []byte {
		return func(b []byte) []byte {
			copy(b[at:], value)
			return b
		}
	}
	var all []edge
	for _, name := range []string{topic, stamped} {
		all = append(all,
			produceEdge(name, "time of the log", set(attributesAt+1, 8)),
			produceEdge(name, "gaps between the offsets", func(b []byte) []byte { return deltas(b, 0, 2, 5) }),
			produceEdge(name, "gaps between the offsets, compressed",
				func(b []byte) []byte { return zipped(deltas(b, 0, 2, 5)) }),
			produceEdge(name, "gaps that the last offset counts", func(b []byte) []byte {
				return set(lastDeltaAt+3, 5)(deltas(b, 0, 2, 5))
			}),
			produceEdge(name, "base offset 7", set(7, 7)),
		)
	}
	return append(all,
		produceEdge(topic, "control records", set(attributesAt+1, 32)),
		produceEdge(topic, "unknown compression", set(attributesAt+1, 7)),
		produceEdge(topic, "more records than counted", set(countAt+3, 2)),
		produceEdge(topic, "fewer records than counted", set(countAt+3, 4)),
		produceEdge(topic, "no records", func(b []byte) []byte { return set(countAt+3, 0)(b[:recordsAt]) }),
		produceEdge(topic, "producer without a sequence", set(producerAt, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0)),
		produceEdge(topic, "sequence without a producer", set(sequenceAt, 0, 0, 0, 1)),
		produceEdge(topic, "format 3", set(16, 3)),
		produceEdge(topic, "two batches", func(b []byte) []byte {
			return append(b, build(func(b []byte) []byte { return b })...)
		}),
	)
}

// outcomes returns all error codes of a response, by name.
func outcomes(v reflect.Value) (names []string) {
	switch v.Kind() { //nolint:exhaustive // the others contain no errors
	case reflect.Pointer:
		if !v.IsNil() {
			return outcomes(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			names = append(names, outcomes(v.Index(i))...)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name != "ErrorCode" {
				names = append(names, outcomes(v.Field(i))...)
			} else if err := kerr.TypedErrorForCode(int16(v.Field(i).Int())); err != nil {
				names = append(names, err.Message)
			} else {
				names = append(names, "done")
			}
		}
	}
	return names
}

// askEdges returns the answers of a server to all requests, one a line.
func askEdges(t *testing.T, addr string) string {
	t.Helper()
	findCoordinators(t, addr)
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	testkit.NoErr(t, err)
	defer cl.Close()
	_, err = kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1,
		map[string]*string{"message.timestamp.type": kadm.StringPtr("LogAppendTime")}, stamped)
	testkit.NoErr(t, err)
	for _, name := range []string{topic, stamped} { // until each has a leader
		testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: name}).FirstErr())
	}
	var w strings.Builder
	for _, e := range edges() {
		resp, err := dial(t, addr).exchange(e.Request)
		answer := "closes the connection"
		if err == nil {
			answer = strings.Join(outcomes(reflect.ValueOf(resp)), " ")
		}
		fmt.Fprintf(&w, "%s %d, %s: %s\n", kmsg.NameForKey(e.Key()), e.GetVersion(), e.name, answer)
	}
	return w.String()
}

// TestKafkaEdges compares the kept answers with those of a running Apache Kafka.
func TestKafkaEdges(t *testing.T) {
	got := askEdges(t, startKafka(t))
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		testkit.NoErr(t, os.WriteFile(keptEdges, []byte(got), 0o644))
		return
	}
	want, err := os.ReadFile(keptEdges)
	testkit.NoErr(t, err)
	if got != string(want) {
		t.Errorf("Kafka's answers differ from %s; CHRONIK_TEST_UPDATE=1 writes them:\n%s", keptEdges, got)
	}
}

// edgeDifferences are the requests that Chronik answers in another way than Kafka, by their line in the kept file.
var edgeDifferences = map[string]struct{ chronik, reason string }{
	"OffsetCommit 9, a member of an unknown group": {
		"ILLEGAL_GENERATION ILLEGAL_GENERATION", "Java consumers join again after it; after Kafka's answer they fail",
	},
	"ListOffsets 9, special timestamp of a later version": {"done", "the answer is the same in all versions"},
	"ListOffsets 1, special timestamp of a later version": {"done", "as above"},
	"ListOffsets 9, a partition twice":                    {"done done", "each question has its answer"},
	"CreateTopics 7, name of Kafka's metadata": {
		"INVALID_TOPIC_EXCEPTION", "as for other reserved names",
	},
	"CreateTopics 7, gzip level 0": {
		"done", "the setting has no effect, and topics may have this value since release 0.1",
	},
	"CreateTopics 7, small segments":                      {"done", "small segments are useful in tests"},
	"CreateTopics 7, internal setting for small segments": {"INVALID_CONFIG", "segment.bytes may be as small"},
	"CreateTopics 7, a setting twice": {
		"INVALID_CONFIG", "one of the values would be ignored",
	},
	"AlterClientQuotas 1, host name": {
		"INVALID_REQUEST", "each node could find another address for it",
	},
	"AlterClientQuotas 1, two users in an entry": {"INVALID_REQUEST", "one of them would be ignored"},
	"AlterClientQuotas 1, an entity twice": {
		"done done", "Kafka returns an error after it has carried out the first",
	},
	"Produce 9, peers, gaps between the offsets": {
		"INVALID_RECORD", "Kafka gives the same offset to several records",
	},
	"Produce 9, stamped, gaps between the offsets":             {"INVALID_RECORD", "as above"},
	"Produce 9, peers, gaps between the offsets, compressed":   {"INVALID_RECORD", "the client learns the reason"},
	"Produce 9, stamped, gaps between the offsets, compressed": {"INVALID_RECORD", "as above"},
	"Produce 9, peers, base offset 7":                          {"done", "the leader replaces the offset in any case"},
	"Produce 9, stamped, base offset 7":                        {"done", "as above"},
	"Produce 9, peers, unknown compression": {
		"UNSUPPORTED_COMPRESSION_TYPE", "the client learns the reason",
	},
}

// TestEdges compares Chronik's answers with those of Apache Kafka.
func TestEdges(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.CreateTopic(topic, 2)
	want, err := os.ReadFile(keptEdges)
	testkit.NoErr(t, err)
	kafka := strings.Split(string(want), "\n")
	for i, got := range strings.Split(askEdges(t, c.Bootstrap()[0]), "\n") {
		request, answer, _ := strings.Cut(got, ": ")
		d, known := edgeDifferences[request]
		switch same := got == kafka[i]; {
		case known && (same || answer != d.chronik):
			t.Errorf("%s: Chronik answers %q and Kafka %q; the known difference is %q", request, answer, kafka[i],
				d.chronik)
		case !known && !same:
			t.Errorf("Chronik: %q, Kafka: %q", got, kafka[i])
		}
	}
}
