package kafkamodel

import (
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Protocol is the type of a consumer group.
type Protocol string

// The protocols. Consumer is that of KIP-848, Streams that of KIP-1071, and Share that of KIP-932.
const (
	Classic  Protocol = "classic"
	Consumer Protocol = "consumer"
	Streams  Protocol = "streams"
	Share    Protocol = "share"
)

// Member is a member of a group. It subscribes to topics, and owns the listed partitions of each.
type Member struct {
	ID     string
	Topics map[string][]int32
}

// Offset is a committed offset.
type Offset struct {
	At       int64
	Epoch    int32 // -1 without one
	Metadata string
}

type group struct {
	protocol Protocol
	joined   bool // a group that has only ever had offsets has no protocol type
	members  []Member
	offsets  map[string]map[int32]Offset
}

func (g *group) state() string {
	if len(g.members) == 0 {
		return "Empty"
	}
	return "Stable"
}

func (g *group) protocolType() string {
	if g.joined {
		return "consumer"
	}
	return ""
}

func (g *group) commit(topic string, partition int32, offset Offset) {
	if g.offsets[topic] == nil {
		g.offsets[topic] = map[int32]Offset{}
	}
	g.offsets[topic][partition] = offset
}

// group returns a group, and creates it if it is missing.
func (c *Cluster) group(name string) *group {
	if c.groups[name] == nil {
		c.groups[name] = &group{protocol: Classic, offsets: map[string]map[int32]Offset{}}
	}
	return c.groups[name]
}

// SetMembers replaces the members of a group. Without members, the group is empty.
func (c *Cluster) SetMembers(group string, protocol Protocol, members ...Member) {
	defer c.change()()
	g := c.group(group)
	g.protocol, g.joined, g.members = protocol, true, members
}

// SetOffset commits an offset for a group, as one of its members would.
func (c *Cluster) SetOffset(group, topic string, partition int32, offset Offset) {
	defer c.change()()
	c.group(group).commit(topic, partition, offset)
}

// Committed returns an offset of a group. At and Epoch are -1 if it has none.
func (c *Cluster) Committed(group, topic string, partition int32) Offset {
	defer c.read()()
	return c.groups[group].committed(topic, partition)
}

func (g *group) committed(topic string, partition int32) Offset {
	if g != nil {
		if offset, ok := g.offsets[topic][partition]; ok {
			return offset
		}
	}
	return Offset{At: -1, Epoch: -1}
}

// DeleteGroup removes a group with its offsets, as their expiry does.
func (c *Cluster) DeleteGroup(group string) {
	defer c.change()()
	delete(c.groups, group)
}

// Coordinator returns the broker that coordinates a group, or -1 if all are down.
func (c *Cluster) Coordinator(group string) int32 {
	defer c.read()()
	return c.coordinator(group)
}

func (c *Cluster) coordinator(group string) int32 {
	if b := c.running(int(crc32.ChecksumIEEE([]byte(group)) >> 1)); b != nil {
		return b.id
	}
	return -1
}

// coordinated returns a group or nil, and an error code if the group is forbidden or has another coordinator.
func (c *conn) coordinated(name string) (*group, int16) {
	if !c.allows(OnGroup(kmsg.ACLOperationDescribe, name)) {
		return nil, kerr.GroupAuthorizationFailed.Code
	}
	if c.coordinator(name) != c.broker.id {
		return nil, kerr.NotCoordinator.Code
	}
	return c.groups[name], 0
}

// heartbeat checks the permission, and knows no member.
func (c *conn) heartbeat(req *kmsg.HeartbeatRequest, resp *kmsg.HeartbeatResponse) {
	resp.ErrorCode = kerr.UnknownMemberID.Code
	if !c.allows(OnGroup(kmsg.ACLOperationRead, req.Group)) {
		resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
	}
}

// listTransactions lists none. A hook can add some.
func (*conn) listTransactions(*kmsg.ListTransactionsRequest, *kmsg.ListTransactionsResponse) {}

func (c *conn) findCoordinator(req *kmsg.FindCoordinatorRequest, resp *kmsg.FindCoordinatorResponse) {
	find := func(key string) kmsg.FindCoordinatorResponseCoordinator {
		b := c.brokers[max(c.coordinator(key), 1)-1]
		if !c.allows(OnGroup(kmsg.ACLOperationDescribe, key)) {
			return kmsg.FindCoordinatorResponseCoordinator{Key: key, ErrorCode: kerr.GroupAuthorizationFailed.Code}
		}
		return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: b.id, Host: b.host, Port: port}
	}
	only := find(req.CoordinatorKey)
	resp.NodeID, resp.Host, resp.Port = only.NodeID, only.Host, only.Port
	resp.ErrorCode = only.ErrorCode
	for _, key := range req.CoordinatorKeys {
		resp.Coordinators = append(resp.Coordinators, find(key))
	}
}

func (c *conn) listGroups(req *kmsg.ListGroupsRequest, resp *kmsg.ListGroupsResponse) {
	passes := func(filter []string, value string) bool {
		return len(filter) == 0 ||
			slices.ContainsFunc(filter, func(s string) bool { return strings.EqualFold(s, value) })
	}
	for _, name := range sortedKeys(c.groups) {
		g, _ := c.coordinated(name)
		if c.coordinator(name) == c.broker.id && c.allows(DescribeCluster) {
			g = c.groups[name]
		}
		if g != nil && passes(req.StatesFilter, g.state()) && passes(req.TypesFilter, string(g.protocol)) {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{
				Group: name, ProtocolType: g.protocolType(), GroupState: g.state(), GroupType: string(g.protocol),
			})
		}
	}
}

const memberHost = "/192.0.2.200"

func (c *conn) describeGroups(req *kmsg.DescribeGroupsRequest, resp *kmsg.DescribeGroupsResponse) {
	for _, name := range req.Groups {
		g, code := c.coordinated(name)
		a := kmsg.NewDescribeGroupsResponseGroup()
		a.Group, a.ErrorCode, a.AuthorizedOperations = name, code, c.operations(kmsg.ACLResourceTypeGroup, name)
		switch {
		case code != 0:
		case g == nil || g.protocol != Classic:
			a.State = "Dead"
			if req.Version >= 6 {
				a.ErrorCode = kerr.GroupIDNotFound.Code
			}
		default:
			a.State, a.ProtocolType = g.state(), g.protocolType()
			for _, m := range g.members {
				a.Protocol, a.Members = "range", append(a.Members, m.classic())
			}
		}
		resp.Groups = append(resp.Groups, a)
	}
}

func (m Member) classic() kmsg.DescribeGroupsResponseGroupMember {
	subscription := kmsg.ConsumerMemberMetadata{Topics: sortedKeys(m.Topics)}
	var assignment kmsg.ConsumerMemberAssignment
	for _, topic := range subscription.Topics {
		assignment.Topics = append(assignment.Topics,
			kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: m.Topics[topic]})
	}
	return kmsg.DescribeGroupsResponseGroupMember{
		MemberID: m.ID, ClientID: m.ID, ClientHost: memberHost,
		ProtocolMetadata: subscription.AppendTo(nil), MemberAssignment: assignment.AppendTo(nil),
	}
}

func (c *conn) consumerGroupDescribe(req *kmsg.ConsumerGroupDescribeRequest, resp *kmsg.ConsumerGroupDescribeResponse) {
	for _, name := range req.Groups {
		g, code := c.coordinated(name)
		a := kmsg.NewConsumerGroupDescribeResponseGroup()
		a.Group, a.ErrorCode, a.AuthorizedOperations = name, code, c.operations(kmsg.ACLResourceTypeGroup, name)
		switch {
		case code != 0:
		case g == nil || g.protocol != Consumer:
			a.ErrorCode = kerr.GroupIDNotFound.Code
		default:
			a.State, a.AssignorName = g.state(), "uniform"
			for _, m := range g.members {
				a.Members = append(a.Members, c.consumerMember(m))
			}
		}
		resp.Groups = append(resp.Groups, a)
	}
}

func (c *conn) streamsGroupDescribe(req *kmsg.StreamsGroupDescribeRequest, resp *kmsg.StreamsGroupDescribeResponse) {
	for _, name := range req.Groups {
		g, code := c.coordinated(name)
		a := kmsg.NewStreamsGroupDescribeResponseGroup()
		a.Group, a.ErrorCode, a.AuthorizedOperations = name, code, c.operations(kmsg.ACLResourceTypeGroup, name)
		switch {
		case code != 0:
		case g == nil || g.protocol != Streams:
			a.ErrorCode = kerr.GroupIDNotFound.Code
		default:
			a.State, a.Topology = g.state(), &kmsg.StreamsGroupDescribeResponseGroupTopology{}
			for _, m := range g.members {
				a.Members = append(a.Members, kmsg.StreamsGroupDescribeResponseGroupMember{MemberID: m.ID})
				a.Topology.Subtopologies = []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
					{SubtopologyID: "0", SourceTopics: sortedKeys(m.Topics)},
				}
			}
		}
		resp.Groups = append(resp.Groups, a)
	}
}

func (c *conn) consumerMember(m Member) kmsg.ConsumerGroupDescribeResponseGroupMember {
	var owned kmsg.Assignment
	for _, name := range sortedKeys(m.Topics) {
		if t := c.topics[name]; t != nil {
			owned.TopicPartitions = append(owned.TopicPartitions,
				kmsg.AssignmentTopicPartition{TopicID: t.ID, Topic: name, Partitions: m.Topics[name]})
		}
	}
	return kmsg.ConsumerGroupDescribeResponseGroupMember{
		MemberID: m.ID, ClientID: m.ID, ClientHost: memberHost, MemberEpoch: 1, MemberType: 1,
		SubscribedTopics: sortedKeys(m.Topics), Assignment: owned, TargetAssignment: owned,
	}
}

// offsetCommit accepts only commits from outside a group, and only while the group is empty.
func (c *conn) offsetCommit(req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse) {
	g, groupCode := c.coordinated(req.Group)
	if groupCode == 0 && (req.Generation >= 0 || (g != nil && len(g.members) > 0)) {
		groupCode = kerr.UnknownMemberID.Code
	}
	if g != nil && g.protocol == Share {
		groupCode = kerr.GroupIDNotFound.Code
	}
	if !c.allows(OnGroup(kmsg.ACLOperationRead, req.Group)) {
		groupCode = kerr.GroupAuthorizationFailed.Code
	}
	for _, t := range req.Topics {
		topic := kmsg.OffsetCommitResponseTopic{Topic: t.Topic}
		for _, sent := range t.Partitions {
			p, code := c.led(t.Topic, sent.Partition, -1)
			if p != nil {
				code = groupCode
			}
			offset := Offset{At: sent.Offset, Epoch: sent.LeaderEpoch}
			if sent.Metadata != nil {
				offset.Metadata = *sent.Metadata
			}
			if code == 0 {
				c.group(req.Group).commit(t.Topic, sent.Partition, offset)
			}
			topic.Partitions = append(topic.Partitions,
				kmsg.OffsetCommitResponseTopicPartition{Partition: sent.Partition, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

func (c *conn) offsetFetch(req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
	for _, asked := range req.Groups {
		resp.Groups = append(resp.Groups, c.offsetsOf(asked))
	}
	if req.Version >= 8 {
		return
	}
	asked := kmsg.OffsetFetchRequestGroup{Group: req.Group}
	if req.Topics != nil {
		asked.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, t := range req.Topics {
		asked.Topics = append(asked.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	a := c.offsetsOf(asked)
	resp.ErrorCode = a.ErrorCode
	for _, t := range a.Topics {
		topic := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

func (c *conn) offsetsOf(asked kmsg.OffsetFetchRequestGroup) kmsg.OffsetFetchResponseGroup {
	g, code := c.coordinated(asked.Group)
	a := kmsg.OffsetFetchResponseGroup{Group: asked.Group, ErrorCode: code}
	if code == 0 && g != nil && g.protocol == Share {
		a.ErrorCode = kerr.GroupIDNotFound.Code
	}
	if a.ErrorCode != 0 {
		return a
	}
	if asked.Topics == nil && g != nil {
		for _, name := range sortedKeys(g.offsets) {
			if !c.denied[name] {
				all := slices.Sorted(maps.Keys(g.offsets[name]))
				asked.Topics = append(asked.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, Partitions: all})
			}
		}
	}
	for _, t := range asked.Topics {
		topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
		for _, index := range t.Partitions {
			offset, code := g.committed(t.Topic, index), int16(0)
			if c.denied[t.Topic] {
				offset, code = Offset{At: -1, Epoch: -1}, kerr.TopicAuthorizationFailed.Code
			}
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{
				Partition: index, ErrorCode: code,
				Offset: offset.At, LeaderEpoch: offset.Epoch, Metadata: &offset.Metadata,
			})
		}
		a.Topics = append(a.Topics, topic)
	}
	return a
}
