//go:build long

package peers

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// probe is a version of a request. In the situation "missing", its topic, group or transactional id does not exist.
type probe struct {
	api, situation string
	version        int16
}

// notProbed are the APIs that Kafka announces and Chronik does not serve.
var notProbed = []int16{38, 39, 40, 41, 57, 71, 72, 80, 81, 83, 84, 85, 86, 87, 94}

func probesOf(api kmsg.ApiVersionsResponseApiKey) (all []probe) {
	req := kmsg.RequestForKey(api.ApiKey)
	if req == nil || slices.Contains(notProbed, api.ApiKey) {
		return nil
	}

	situations := []string{"existing", "missing"}
	switch req.(type) {
	case *kmsg.ProduceRequest:
		api.MinVersion = 3 // Kafka announces older ones, and refuses them
		situations = append(situations, "invalid")
	case *kmsg.FetchRequest:
		situations = append(situations, "committed", "committed-end", "end", "beyond")
	}
	for version := api.MinVersion; version <= min(api.MaxVersion, req.MaxVersion()); version++ {
		for _, situation := range situations {
			all = append(all, probe{kmsg.NameForKey(api.ApiKey), situation, version})
		}
	}
	return all
}

// probeSite is a server with the topic of a story, which has one record.
type probeSite struct{ *story }

func newProbeSite(t *testing.T, addr string) probeSite {
	findCoordinators(t, addr)
	s := probeSite{newStory(t, addr, topic)}
	s.produce(1)
	return s
}

// probe returns the response to a probe. Each probe has its own group and transactional id.
func (s probeSite) probe(key int16, p probe) kmsg.Response {
	id := fmt.Sprintf("%s-%s-%d", p.api, p.situation, p.version)
	values := defaultValues(id)
	values.setTopic("absent", [16]byte{9, 9})
	req := kmsg.RequestForKey(key)
	req.SetVersion(p.version)
	if p.situation != "missing" {
		values.setTopic(s.name, s.topicID)
		s.prepareTopic(req, id, values)
		s.prepareGroup(req, values)
		s.prepareTransaction(req, id, values)
	}

	values.fill(reflect.ValueOf(req).Elem())
	adjust(req, p.situation, id)
	return s.ask(p.version, req)
}

// fieldValues has the values for the fields of any request, by their names.
type fieldValues map[string]any

func defaultValues(id string) fieldValues {
	values := fieldValues{}
	set := func(value any, names ...string) {
		for _, name := range names {
			values[name] = value
		}
	}

	set(id, "Group", "Groups", "GroupID", "GroupIDs", "CoordinatorKey", "CoordinatorKeys")
	set(id, "TransactionalID", "TransactionalIDs")
	set(strings.Repeat("A", 21)+"Q", "MemberID")
	set("peers", "ClientSoftwareName", "ClientSoftwareVersion", "ProtocolType")
	set(600_000, "TimeoutMillis", "SessionTimeoutMillis", "RebalanceTimeoutMillis", "TransactionTimeoutMillis")
	set(100_000, "MaxBytes", "PartitionMaxBytes", "MaxRecords", "BatchSize", "ResponsePartitionLimit", "BrokerID")
	set(true, "IncludeAuthorizedOperations", "IncludeTopicAuthorizedOperations", "IncludeClusterAuthorizedOperations")
	set(true, "IncludeSynonyms", "IncludeDocumentation")
	set(nil, "ForgottenTopics", "ForgottenTopicsData", "ReplicaAssignment", "Assignment")
	set(nil, "AcknowledgementBatches", "Upsertions")

	set(0, "Partitions")
	set(1, "NumPartitions", "ReplicationFactor", "Replicas")
	set(3, "Count")
	set(-1, "Acks", "Timestamp")
	set("retention.ms", "Name", "ConfigNames", "Protocol") // the protocol of a group is a Name, too
	set("604800000", "Value")

	set(kmsg.ACLResourceTypeTopic, "ResourceType", "ResourceTypes") // settings use the same number
	set(kmsg.ACLResourcePatternTypeLiteral, "ResourcePatternType")
	set(kmsg.ACLOperationRead, "Operation")
	set(kmsg.ACLPermissionTypeAllow, "PermissionType")
	set("User:a", "Principal")
	set("*", "Host")
	return values
}

func (values fieldValues) setTopic(name string, id [16]byte) {
	for _, field := range []string{"Topic", "TopicNames", "SubscribedTopicNames", "ResourceName"} {
		values[field] = name
	}
	values["TopicID"] = id
}

// fill sets the fields of a struct. Each list of structs gets one element, unless its value is nil.
func (values fieldValues) fill(v reflect.Value) {
	v.Addr().Interface().(interface{ Default() }).Default()
	for field, to := range v.Fields() {
		value, named := values[field.Name]
		switch {
		case named && value == nil:
		case to.Kind() == reflect.Slice && field.Type.Elem().Kind() == reflect.Struct:
			to.Set(reflect.MakeSlice(field.Type, 1, 1))
			values.fill(to.Index(0))
		case named:
			assign(to, reflect.ValueOf(value))
		}
	}
}

func assign(to, value reflect.Value) {
	switch {
	case value.CanConvert(to.Type()):
		to.Set(value.Convert(to.Type()))
	case to.Kind() == reflect.Pointer:
		to.Set(reflect.New(to.Type().Elem()))
		assign(to.Elem(), value)
	case to.Kind() == reflect.Slice:
		to.Set(reflect.MakeSlice(to.Type(), 1, 1))
		assign(to.Index(0), value)
	}
}

// adjust sets the fields that their names alone do not decide.
func adjust(req kmsg.Request, situation, id string) {
	switch r := req.(type) {
	case *kmsg.ProduceRequest:
		p := &r.Topics[0].Partitions[0]
		p.Partition, p.Records = 1, batch(-1, -1, -1, false)
		if situation == "invalid" {
			p.Records[len(p.Records)-1]++
		}
	case *kmsg.FetchRequest:
		r.Topics[0].Partitions[0].FetchOffset = map[string]int64{"end": 1, "committed-end": 1, "beyond": 9}[situation]
		if strings.HasPrefix(situation, "committed") {
			r.IsolationLevel = 1
		}
	case *kmsg.MetadataRequest:
		r.Topics[0].TopicID = [16]byte{}
		if situation == "missing" && r.Version < 4 { // these versions would create it
			r.Topics[0].Topic = new("a/b")
		}
	case *kmsg.CreateTopicsRequest:
		if situation == "missing" {
			r.Topics[0].Topic = id
		}
	case *kmsg.DeleteTopicsRequest:
		r.Topics[0].TopicID = [16]byte{}
	case *kmsg.InitProducerIDRequest:
		if situation == "missing" {
			r.TransactionTimeoutMillis = -1
		}
	case *kmsg.DescribeQuorumRequest:
		if situation != "missing" {
			r.Topics[0].Topic = "__cluster_metadata"
		}
	case *kmsg.AlterClientQuotasRequest:
		r.Entries[0].Entity[0].Type = "client-id"
		if situation != "missing" {
			r.Entries[0].Ops[0].Key, r.Entries[0].Ops[0].Value = "producer_byte_rate", 1000
		}
	case *kmsg.DescribeClientQuotasRequest:
		r.Components[0].EntityType, r.Components[0].Match = "client-id", &id
		if situation != "missing" {
			r.Components = nil
		}
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		r.Deletions[0].Mechanism = 1
	case *heartbeat:
		r.Topics = r.Topics[:0]
	case *streamsHeartbeat:
		source := map[string]string{"existing": topic, "missing": "absent"}[situation]
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = r.ActiveTasks[:0], r.StandbyTasks[:0], r.WarmupTasks[:0]
		r.ProcessID, r.ClientTags, r.TaskOffsets, r.TaskEndOffsets = &id, nil, nil, nil
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []subtopology{{SubtopologyID: "0", SourceTopics: []string{source}}},
		}
	}
}

// must sends a request that prepares a probe.
func (s probeSite) must(key kmsg.Key, version int16, values fieldValues) kmsg.Response {
	req := key.Request()
	values.fill(reflect.ValueOf(req).Elem())
	adjust(req, "existing", "prepared")
	resp := s.ask(version, req)
	if names := errorsIn(reflect.ValueOf(resp)); names != nil {
		s.t.Fatalf("%s for %s: %v", key.Name(), values["Group"], names)
	}
	return resp
}

// awaitField repeats a request until a field of its response is set.
func (s probeSite) awaitField(key kmsg.Key, version int16, values fieldValues, path string) {
	s.await(key.Name()+" has "+path, func() bool {
		got := shape{}
		got.add("", reflect.ValueOf(s.must(key, version, values)))
		return got[path] == "set"
	})
}

func (s probeSite) prepareTopic(req kmsg.Request, id string, values fieldValues) {
	switch req.(type) {
	case *kmsg.DeleteTopicsRequest, *kmsg.CreatePartitionsRequest:
		values.setTopic(id, testkit.Must(kadm.NewClient(s.client).CreateTopic(s.t.Context(), 1, 1, nil, id)).ID)
	case *kmsg.DescribeACLsRequest, *kmsg.DeleteACLsRequest:
		values["ResourceName"] = id
		s.must(kmsg.CreateACLs, 2, values)
		s.awaitField(kmsg.DescribeACLs, 2, values, ".Resources")
	case *kmsg.DescribeClientQuotasRequest:
		s.must(kmsg.AlterClientQuotas, 1, values)
		s.awaitField(kmsg.DescribeClientQuotas, 1, values, ".Entries")
	}
}

func (s probeSite) prepareGroup(req kmsg.Request, values fieldValues) {
	switch req.(type) {
	case *kmsg.OffsetCommitRequest, *kmsg.TxnOffsetCommitRequest:
		values["MemberID"] = nil
	case *kmsg.OffsetFetchRequest, *kmsg.OffsetDeleteRequest, *kmsg.DeleteGroupsRequest:
		values["MemberID"] = nil
		s.must(kmsg.OffsetCommit, 8, values)
	case *kmsg.ListGroupsRequest: // earlier probes have left such groups
		values["StatesFilter"] = "Stable"
	case *kmsg.JoinGroupRequest, *kmsg.SyncGroupRequest, *kmsg.HeartbeatRequest, *kmsg.LeaveGroupRequest,
		*kmsg.DescribeGroupsRequest:
		values["MemberID"] = nil
		joined := s.must(kmsg.JoinGroup, 3, values).(*kmsg.JoinGroupResponse)
		values["MemberID"], values["Generation"] = joined.MemberID, joined.Generation
		s.must(kmsg.SyncGroup, 3, values)
	case *kmsg.ConsumerGroupDescribeRequest:
		s.awaitField(kmsg.ConsumerGroupHeartbeat, 1, values, ".Assignment.Topics")
	case *kmsg.StreamsGroupDescribeRequest:
		s.awaitField(kmsg.StreamsGroupHeartbeat, 0, values, ".ActiveTasks")
	case *kmsg.DescribeShareGroupOffsetsRequest, *kmsg.DeleteShareGroupOffsetsRequest:
		s.must(kmsg.AlterShareGroupOffsets, 0, values)
	case *kmsg.ShareGroupDescribeRequest:
		s.awaitField(kmsg.ShareGroupHeartbeat, 1, values, ".Assignment.TopicPartitions")
	case *shareFetch, *kmsg.ShareAcknowledgeRequest:
		s.must(kmsg.AlterShareGroupOffsets, 0, values)
		s.awaitField(kmsg.ShareGroupHeartbeat, 1, values, ".Assignment.TopicPartitions")
		values["MaxWaitMillis"], values["MinBytes"] = 30_000, 1
		if req.Key() == kmsg.ShareAcknowledge.Int16() {
			s.must(kmsg.ShareFetch, 1, values)
			delete(values, "AcknowledgementBatches")
			values["ShareSessionEpoch"], values["AcknowledgeTypes"] = 1, accept
		}
	}
}

func (s probeSite) prepareTransaction(req kmsg.Request, id string, values fieldValues) {
	switch req.(type) {
	case *kmsg.AddPartitionsToTxnRequest, *kmsg.AddOffsetsToTxnRequest, *kmsg.EndTxnRequest,
		*kmsg.TxnOffsetCommitRequest, *kmsg.DescribeTransactionsRequest, *kmsg.WriteTxnMarkersRequest:
		p := &producer{conn: s.conn, versions: older, name: id, timeout: 10 * time.Minute}
		p.start()
		values["ProducerID"], values["ProducerEpoch"], values["Partitions"] = p.id, p.epoch, 1
		s.must(kmsg.AddOffsetsToTxn, 3, values)
	}
}
