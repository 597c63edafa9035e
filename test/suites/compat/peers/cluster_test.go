//go:build long

package peers

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const groupResource kmsg.ConfigResourceType = 32

func (s *story) alter(step string, op kmsg.IncrementalAlterConfigOp, name string, value *string) {
	s.t.Helper()
	s.try(step, 1, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: groupResource, ResourceName: s.name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Op: op, Value: value}},
	}}})
}

// set changes a setting of the story's group.
func (s *story) set(step, name, value string) {
	s.t.Helper()
	s.alter(step, kmsg.IncrementalAlterConfigOpSet, name, &value)
}

func (s *story) setting(name string) string {
	s.t.Helper()
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: groupResource, ResourceName: s.name, ConfigNames: []string{name}},
	}}
	r := s.ask(4, req).(*kmsg.DescribeConfigsResponse).Resources[0]
	described := codes(r)
	for _, c := range r.Configs {
		described += fmt.Sprintf(", %s, %s, %s", text(c.Value), c.ConfigType, c.Source)
	}
	return described
}

// resources notes the resources that have the story's name or that of the node.
func (s *story) resources(step string, version int16, types ...int8) {
	s.t.Helper()
	resp := s.ask(version, &kmsg.ListConfigResourcesRequest{ResourceTypes: types}).(*kmsg.ListConfigResourcesResponse)
	var found []string
	for _, r := range resp.ConfigResources {
		if r.Name == s.name || r.Name == "1" {
			found = append(found, fmt.Sprintf("%s of type %d", r.Name, r.Type))
		}
	}
	slices.Sort(found)
	s.note(step, "%s %q", codes(resp), found)
}

func groupSettings(s *story) {
	for _, name := range []string{
		"consumer.session.timeout.ms", "consumer.heartbeat.interval.ms", "consumer.assignment.interval.ms",
		"share.session.timeout.ms", "share.heartbeat.interval.ms", "share.record.lock.duration.ms",
		"share.delivery.count.limit", "share.partition.max.record.locks", "share.auto.offset.reset",
		"share.isolation.level",
	} {
		s.note("default of "+name, "%s", s.setting(name))
	}
	s.resources("list groups without settings", 1, int8(groupResource))
	for _, pair := range []string{
		"unknown=1", "consumer.session.timeout.ms=44999", "consumer.session.timeout.ms=60001",
		"consumer.session.timeout.ms=soon", "consumer.heartbeat.interval.ms=4999", "share.delivery.count.limit=1",
		"share.delivery.count.limit=11", "share.partition.max.record.locks=99", "share.record.lock.duration.ms=14999",
		"share.auto.offset.reset=none", "share.auto.offset.reset=by_duration:1h",
		"share.auto.offset.reset=by_duration:-PT1H", "share.auto.offset.reset=by_duration:P1DT1.5S",
		"share.isolation.level=other", "share.isolation.level=read_committed", "consumer.session.timeout.ms=50000",
	} {
		name, value, _ := strings.Cut(pair, "=")
		s.set(pair, name, value)
	}
	const session = "consumer.session.timeout.ms"
	s.await("the setting is applied", func() bool { return strings.Contains(s.setting(session), "50000") })
	s.note("a value that is set", "%s", s.setting(session))
	s.resources("list groups with settings", 1, int8(groupResource))
	s.list("settings make no group")
	s.alter("append", kmsg.IncrementalAlterConfigOpAppend, session, new("1"))
	s.alter("set null", kmsg.IncrementalAlterConfigOpSet, session, nil)
	s.alter("delete", kmsg.IncrementalAlterConfigOpDelete, session, nil)
	s.try("no group id", 4, &kmsg.DescribeConfigsRequest{
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: groupResource}},
	})
}

func clusterRequests(s *story) {
	s.resources("ListConfigResources 0", 0)
	s.resources("ListConfigResources of all types", 1)
	s.resources("ListConfigResources of topics", 1, int8(kmsg.ConfigResourceTypeTopic))
	s.resources("ListConfigResources of an unknown type", 1, 77)
	const metadata = "__cluster_metadata"
	for version := range int16(3) {
		s.quorum(fmt.Sprint("DescribeQuorum ", version), version, metadata, 0)
	}
	s.quorum("DescribeQuorum of another partition", 2, metadata, 1)
	s.quorum("DescribeQuorum of another topic", 2, s.name, 0)
	s.try("DescribeQuorum of nothing", 2, &kmsg.DescribeQuorumRequest{})
	type cursor = kmsg.DescribeTopicPartitionsRequestCursor
	s.page("all partitions", 2000, nil, s.name)
	s.page("first page", 1, nil, s.name)
	s.page("second page", 1, &cursor{Topic: s.name, Partition: 1}, s.name)
	s.page("limit 0", 0, nil, s.name)
	s.page("unknown and invalid topics", 2000, nil, "absent", "a/b", s.name)
	s.page("a topic twice", 2000, nil, s.name, s.name)
	s.page("cursor in another topic", 2000, &cursor{Topic: "absent"}, s.name)
	s.page("negative cursor", 2000, &cursor{Topic: s.name, Partition: -1}, s.name)
	s.page("cursor behind the end", 2000, &cursor{Topic: s.name, Partition: 7}, s.name)
}

func (s *story) quorum(step string, version int16, topic string, partition int32) {
	s.t.Helper()
	resp := s.ask(version, &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: partition}}},
	}}).(*kmsg.DescribeQuorumResponse)
	described := codes(resp)
	for _, t := range resp.Topics {
		if p := t.Partitions[0]; p.ErrorCode == 0 {
			described += fmt.Sprintf(", leader %d, %d voters, %d observers, has entries: %v", p.LeaderID,
				len(p.CurrentVoters), len(p.Observers), p.HighWatermark > 0)
		}
	}
	s.note(step, "%s, %d nodes", described, len(resp.Nodes))
}

// page notes an answer to DescribeTopicPartitions.
func (s *story) page(step string, limit int32, from *kmsg.DescribeTopicPartitionsRequestCursor, topics ...string) {
	s.t.Helper()
	req := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: limit, Cursor: from}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
	}
	resp := s.ask(0, req).(*kmsg.DescribeTopicPartitionsResponse)
	var words []string
	for _, t := range resp.Topics {
		words = append(words, fmt.Sprintf("%s %s", text(t.Topic), codeName(t.ErrorCode)))
		for _, p := range t.Partitions {
			words = append(words, fmt.Sprintf("{%d led by %d, %v, in sync %v, eligible %v, null: %v}", p.Partition,
				p.LeaderID, p.Replicas, p.ISR, p.EligibleLeaderReplicas, p.EligibleLeaderReplicas == nil))
		}
	}
	if next := resp.NextCursor; next != nil {
		words = append(words, fmt.Sprintf("next %s-%d", next.Topic, next.Partition))
	}
	s.note("DescribeTopicPartitions, "+step, "%s", strings.Join(words, ", "))
}
