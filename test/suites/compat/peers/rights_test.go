//go:build long

package peers

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// keptRefusals has the errors that Apache Kafka returns to a client without permissions. 'make compat WHAT=kafka'
// compares them with a running one.
const keptRefusals = "testdata/refusals.txt"

// forbidden are requests of a client without permissions, with the version to send. Their topics, groups and
// transactional ids do not exist.
func forbidden() []kmsg.Request {
	var all []kmsg.Request
	add := func(version int16, req kmsg.Request) {
		req.SetVersion(version)
		all = append(all, req)
	}
	one := []int32{0}
	produce := kmsg.NewPtrProduceRequest()
	produce.Acks, produce.TimeoutMillis = -1, 1000
	produce.Topics = []kmsg.ProduceRequestTopic{
		{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch(-1, -1, -1, false)}}},
	}
	add(9, produce)
	inTxn := *produce
	inTxn.TransactionID = kmsg.StringPtr("x")
	inTxn.Topics = []kmsg.ProduceRequestTopic{
		{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch(1, 0, 0, true)}}},
	}
	add(9, &inTxn)
	fetch := kmsg.NewPtrFetchRequest()
	fetch.MaxBytes, fetch.SessionEpoch = 1000, -1
	fetch.Topics = []kmsg.FetchRequestTopic{
		{
			Topic: "t",
			Partitions: []kmsg.FetchRequestTopicPartition{
				{CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, LogStartOffset: -1, PartitionMaxBytes: 1000},
			},
		},
	}
	add(11, fetch)
	list := kmsg.NewPtrListOffsetsRequest()
	list.Topics = []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}},
	}
	add(6, list)
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Topics, metadata.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("t")}}, true
	add(9, metadata)
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group, commit.Generation = "g", -1
	commit.Topics = []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}},
	}
	add(8, commit)
	for _, version := range []int16{1, 7, 8} {
		offsets := kmsg.NewPtrOffsetFetchRequest()
		offsets.Group, offsets.Topics = "g", []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: one}}
		offsets.Groups = []kmsg.OffsetFetchRequestGroup{
			{Group: "g", Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: one}}},
		}
		add(version, offsets)
	}
	for _, version := range []int16{3, 4} {
		for typ := range int8(2) {
			find := kmsg.NewPtrFindCoordinatorRequest()
			find.CoordinatorKey, find.CoordinatorKeys, find.CoordinatorType = "g", []string{"g"}, typ
			add(version, find)
		}
	}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group = "g"
	join.SessionTimeoutMillis = 10_000
	join.RebalanceTimeoutMillis = 10_000
	join.ProtocolType = "consumer"
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	add(9, join)
	add(4, &kmsg.HeartbeatRequest{Group: "g", MemberID: "m"})
	add(5, &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}})
	add(5, &kmsg.SyncGroupRequest{
		Group: "g", MemberID: "m", ProtocolType: kmsg.StringPtr("consumer"), Protocol: kmsg.StringPtr("range"),
	})
	add(5, &kmsg.DescribeGroupsRequest{Groups: []string{"g"}})
	add(4, kmsg.NewPtrListGroupsRequest())
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}
	add(7, create)
	add(6, &kmsg.DeleteTopicsRequest{
		TimeoutMillis: 1000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("t")}},
	})
	add(2, &kmsg.DeleteRecordsRequest{
		TimeoutMillis: 1000,
		Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{}}},
		},
	})
	for _, id := range []*string{nil, kmsg.StringPtr("x")} {
		add(4, &kmsg.InitProducerIDRequest{
			TransactionalID: id, TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1,
		})
	}
	add(4, &kmsg.OffsetForLeaderEpochRequest{
		ReplicaID: -1,
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}}},
		},
	})
	add(3, &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: "x",
		ProducerID:      1,
		Topics:          []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: one}},
	})
	add(4, &kmsg.AddPartitionsToTxnRequest{
		Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{
			{
				TransactionalID: "x",
				ProducerID:      1,
				Topics:          []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: one}},
			},
		},
	})
	add(3, &kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", ProducerID: 1, Group: "g"})
	add(3, &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: 1})
	add(1, &kmsg.WriteTxnMarkersRequest{
		Markers: []kmsg.WriteTxnMarkersRequestMarker{
			{ProducerID: 1, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: one}}},
		},
	})
	add(3, &kmsg.TxnOffsetCommitRequest{
		TransactionalID: "x",
		Group:           "g",
		ProducerID:      1,
		Generation:      -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}},
		},
	})
	add(2, &kmsg.DescribeACLsRequest{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1})
	add(2, &kmsg.CreateACLsRequest{
		Creations: []kmsg.CreateACLsRequestCreation{
			{
				ResourceType:        2,
				ResourceName:        "t",
				ResourcePatternType: 3,
				Principal:           "User:a",
				Host:                "*",
				Operation:           3,
				PermissionType:      3,
			},
		},
	})
	add(2, &kmsg.DeleteACLsRequest{
		Filters: []kmsg.DeleteACLsRequestFilter{
			{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1},
		},
	})
	for _, of := range []struct {
		typ  kmsg.ConfigResourceType
		name string
	}{{kmsg.ConfigResourceTypeTopic, "t"}, {kmsg.ConfigResourceTypeBroker, "1"}} {
		add(4, &kmsg.DescribeConfigsRequest{
			Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: of.typ, ResourceName: of.name}},
		})
		add(2, &kmsg.AlterConfigsRequest{
			Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: of.typ, ResourceName: of.name}},
		})
		add(1, &kmsg.IncrementalAlterConfigsRequest{
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: of.typ, ResourceName: of.name}},
		})
	}
	add(2, &kmsg.AlterReplicaLogDirsRequest{
		Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
			{Dir: "/d", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: one}}},
		},
	})
	add(4, kmsg.NewPtrDescribeLogDirsRequest())
	add(3, &kmsg.CreatePartitionsRequest{
		TimeoutMillis: 1000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}},
	})
	add(2, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}})
	for _, version := range []int16{0, 2} {
		add(version, &kmsg.ElectLeadersRequest{
			TimeoutMillis: 1000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: one}},
		})
	}
	add(0, &kmsg.AlterPartitionAssignmentsRequest{
		TimeoutMillis: 1000,
		Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
			{Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1}}}},
		},
	})
	add(0, &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: 1000})
	add(0, &kmsg.OffsetDeleteRequest{
		Group:  "g",
		Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}},
	})
	// Kafka fails without names
	add(0,
		&kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "a"}}})
	add(0, kmsg.NewPtrDescribeClusterRequest())
	add(0, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: one}}})
	add(0, &kmsg.UnregisterBrokerRequest{BrokerID: 9})
	add(0, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x"}})
	add(0, kmsg.NewPtrListTransactionsRequest())
	forbiddenOfNewGroups(add)
	return all
}

func forbiddenOfNewGroups(add func(version int16, req kmsg.Request)) {
	group, member, topics := "g", "m", []string{"t"}
	add(1, &heartbeat{
		Group: group, MemberID: member, RebalanceTimeoutMillis: 1000, SubscribedTopicNames: topics,
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	})
	add(1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}})
	add(1, &shareHeartbeat{GroupID: group, MemberID: member, SubscribedTopicNames: topics})
	add(1, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}})
	add(1, &shareFetch{GroupID: &group, MemberID: &member})
	add(1, &kmsg.ShareAcknowledgeRequest{GroupID: &group, MemberID: &member, ShareSessionEpoch: 1})
	add(1,
		&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}})
	add(0, &kmsg.AlterShareGroupOffsetsRequest{GroupID: group})
	add(0, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group})
	add(2, &kmsg.DescribeQuorumRequest{})
	add(1, &kmsg.ListConfigResourcesRequest{})
	add(0, &kmsg.DescribeTopicPartitionsRequest{
		Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "t"}}, ResponsePartitionLimit: 10,
	})
	add(4, &kmsg.DescribeConfigsRequest{
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: groupResource, ResourceName: group}},
	})
	add(1, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: groupResource, ResourceName: group}},
	})
}

// errorsIn returns the names of all errors in a response.
func errorsIn(v reflect.Value) (names []string) {
	switch v.Kind() { //nolint:exhaustive // the others contain no errors
	case reflect.Pointer:
		if !v.IsNil() {
			return errorsIn(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			names = append(names, errorsIn(v.Index(i))...)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name != "ErrorCode" {
				names = append(names, errorsIn(v.Field(i))...)
			} else if err := kerr.TypedErrorForCode(int16(v.Field(i).Int())); err != nil {
				names = append(names, err.Message)
			}
		}
	}
	return names
}

// refusals returns the answers of a server to all requests, one a line. Each request has its own connection.
func refusals(t *testing.T, addr string) string {
	t.Helper()
	var lines []string
	for i, req := range forbidden() {
		names := errorsIn(reflect.ValueOf(dial(t, addr).ask(req)))
		lines = append(lines, fmt.Sprintf("%02d %s %d: %s", i, kmsg.NameForKey(req.Key()), req.GetVersion(),
			strings.Join(names, " ")))
	}
	return strings.Join(lines, "\n") + "\n"
}

// TestKafkaRefuses compares the kept errors with those of a running Apache Kafka with its StandardAuthorizer.
func TestKafkaRefuses(t *testing.T) {
	got := refusals(t, startKafkaWith(t, apache.Options{Anonymous: true}))
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		testkit.NoErr(t, os.WriteFile(keptRefusals, []byte(got), 0o644))
		return
	}
	want, err := os.ReadFile(keptRefusals)
	testkit.NoErr(t, err)
	if got != string(want) {
		t.Errorf("Kafka's errors differ from %s; CHRONIK_TEST_UPDATE=1 writes them:\n%s", keptRefusals, got)
	}
}

// batch returns a record of a producer; -1 for one without an id.
func batch(id int64, epoch int16, sequence int32, inTxn bool) []byte {
	b := record.Builder{Transactional: inTxn}
	b.SetProducer(id, epoch, sequence)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")})
	raw, err := b.Build()
	if err != nil {
		panic(err)
	}
	return raw
}

// refusalDifferences are the requests that Chronik refuses in another way than Kafka, by the beginning of the line.
var refusalDifferences = map[string]struct{ chronik, reason string }{
	"46 AlterPartitionAssignments 0": {
		"CLUSTER_AUTHORIZATION_FAILED", "the error of the whole response is not repeated for each partition",
	},
	"49 DescribeUserSCRAMCredentials 0": {
		"CLUSTER_AUTHORIZATION_FAILED",
		"librdkafka crashes after an error of the whole response: only each user has it",
	},
}

// startWithACLs starts one node in the ACL mode on. Each of acls has the flags of 'chronik acl create'.
func startWithACLs(t *testing.T, acls ...[]string) *harness.Cluster {
	logins := testkit.Addr(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Set: []string{"kafka.listeners=logins=sasl_plaintext://" + logins}})
	dir := t.TempDir()
	password, client := filepath.Join(dir, "password"), filepath.Join(dir, "client")
	testkit.NoErr(t, os.WriteFile(password, []byte("secret-of-admin"), 0o600))
	testkit.NoErr(t, os.WriteFile(client,
		fmt.Appendf(nil, "bootstrap.servers=%s\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"+
			"sasl.username=admin\nsasl.password=secret-of-admin\n", logins), 0o600))

	commands := [][]string{
		{"user", "create", "admin", "--superuser", "--password-file", password, "--local", c.Node(1).Dir},
		{"acl", "mode", "on", "--client", client},
	}
	for _, flags := range acls {
		commands = append(commands, append([]string{"acl", "create", "--client", client}, flags...))
	}
	for _, args := range commands {
		if out, err := c.CLI(args...); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	return c
}

// TestRefusals compares Chronik's errors for a client without permissions with those of Apache Kafka.
func TestRefusals(t *testing.T) {
	c := startWithACLs(t)
	want, err := os.ReadFile(keptRefusals)
	testkit.NoErr(t, err)
	kafka := strings.Split(string(want), "\n")
	for i, got := range strings.Split(refusals(t, c.Bootstrap()[0]), "\n") {
		request, refusal, _ := strings.Cut(got, ": ")
		d, known := refusalDifferences[request]
		switch same := got == kafka[i]; {
		case known && (same || refusal != d.chronik):
			t.Errorf("%s: Chronik answers %q and Kafka %q; the known difference is %q", request, refusal, kafka[i],
				d.chronik)
		case !known && !same:
			t.Errorf("Chronik: %q, Kafka: %q", got, kafka[i])
		}
	}
}
