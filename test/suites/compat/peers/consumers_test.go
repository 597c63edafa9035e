//go:build long

package peers

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

type heartbeat = kmsg.ConsumerGroupHeartbeatRequest

// member is a member of a consumer group with the new protocol. It has a connection of its own.
type member struct {
	s        *story
	conn     *conn
	id       string
	instance *string
	epoch    int32
	has      []int32 // as of the last answer with an assignment
}

func (s *story) member(id string) *member { return &member{s: s, conn: dial(s.t, s.addr), id: id} }

// request returns a join while the member has no epoch, and later a heartbeat with its partitions.
func (m *member) request() *heartbeat {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = m.s.name, m.id, m.epoch
	req.InstanceID, req.Topics = m.instance, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if m.epoch == 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = 300_000, []string{m.s.name}
	} else if len(m.has) > 0 {
		req.Topics = append(req.Topics,
			kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.s.topicID, Partitions: m.has})
	}
	return req
}

// heartbeat sends a heartbeat with some changes, and follows the answer.
func (m *member) heartbeat(changes ...func(*heartbeat)) *kmsg.ConsumerGroupHeartbeatResponse {
	m.s.t.Helper()
	req := m.request()
	for _, change := range changes {
		change(req)
	}
	resp := m.s.askOver(m.conn, 1, req).(*kmsg.ConsumerGroupHeartbeatResponse)
	if resp.ErrorCode != 0 {
		return resp
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		m.has = nil
		for _, t := range resp.Assignment.Topics {
			m.has = append(m.has, t.Partitions...)
		}
		slices.Sort(m.has)
	}
	return resp
}

func withEpoch(epoch int32) func(*heartbeat) { return func(r *heartbeat) { r.MemberEpoch = epoch } }

// settle sends heartbeats until the member has n partitions. It does not confirm them.
func (m *member) settle(n int) *member {
	m.s.t.Helper()
	m.s.await(fmt.Sprintf("%s has %d partitions", m.id, n), func() bool {
		testkit.NoErr(m.s.t, kerr.ErrorForCode(m.heartbeat().ErrorCode))
		return len(m.has) == n
	})
	return m
}

func (m *member) leave(step string, epoch int32) {
	m.s.t.Helper()
	resp := m.heartbeat(withEpoch(epoch))
	m.s.note(step, "%s, epoch %d", codes(resp), resp.MemberEpoch)
}

// describe notes the description of a consumer group. It has the numbers of partitions, because assignors may differ.
func (s *story) describe(step string) {
	s.t.Helper()
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{s.name}}
	g := s.ask(1, req).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
	count := func(a kmsg.Assignment) (n int) {
		for _, t := range a.TopicPartitions {
			if t.Topic == s.name && t.TopicID == s.topicID {
				n += len(t.Partitions)
			}
		}
		return n
	}
	var members []string
	for _, m := range g.Members {
		members = append(members, fmt.Sprintf(
			"{instance %s, rack %s, client %s at %s, type %d, topics %v, expression %s, has %d, target %d, epoch %s}",
			text(m.InstanceID), text(m.RackID), m.ClientID, m.ClientHost, m.MemberType, m.SubscribedTopics,
			text(m.SubscribedTopicRegex), count(m.Assignment), count(m.TargetAssignment),
			epochBeside(m.MemberEpoch, g.AssignmentEpoch)))
	}
	slices.Sort(members)
	s.note(step, "%s, state %q, assignor %q, %v", codes(g), g.State, g.AssignorName, members)
}

func (s *story) stable() bool {
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{s.name}}
	return s.ask(1, req).(*kmsg.ConsumerGroupDescribeResponse).Groups[0].State == "Stable"
}

func epochBeside(epoch, other int32) string {
	switch {
	case epoch <= 0:
		return fmt.Sprint(epoch)
	case epoch < other:
		return "older"
	case epoch > other:
		return "newer"
	}
	return "the same"
}

// list notes how ListGroups shows the group, with a filter of types.
func (s *story) list(step string, types ...string) {
	s.t.Helper()
	found := "not listed"
	for _, g := range s.ask(5, &kmsg.ListGroupsRequest{TypesFilter: types}).(*kmsg.ListGroupsResponse).Groups {
		if g.Group == s.name {
			found = fmt.Sprintf("type %q, protocol %q, state %q", g.GroupType, g.ProtocolType, g.GroupState)
		}
	}
	s.note(step, "%s", found)
}

// commit notes the errors in the order of the partitions.
func (s *story) commit(step string, version int16, id string, epoch int32, partitions ...int32) {
	s.t.Helper()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = s.name, id, epoch
	t := kmsg.OffsetCommitRequestTopic{Topic: s.name}
	for _, n := range partitions {
		t.Partitions = append(t.Partitions,
			kmsg.OffsetCommitRequestTopicPartition{Partition: n, Offset: 7, LeaderEpoch: -1})
	}
	req.Topics = append(req.Topics, t)
	got := s.ask(version, req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions
	slices.SortFunc(got, func(a, b kmsg.OffsetCommitResponseTopicPartition) int {
		return int(a.Partition - b.Partition)
	})
	s.note(step, "%s", codes(got))
}

func (s *story) fetchOffsets(step string, id *string, epoch int32) {
	s.t.Helper()
	req := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{
		Group: s.name, MemberID: id, MemberEpoch: epoch,
		Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: s.name, Partitions: []int32{0, 1}}},
	}}}
	g := s.ask(9, req).(*kmsg.OffsetFetchResponse).Groups[0]
	var offsets []int64
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			offsets = append(offsets, p.Offset)
		}
	}
	s.note(step, "%s %v", codeName(g.ErrorCode), offsets)
}

func (s *story) deleteOffset(step string) {
	s.t.Helper()
	s.try(step, 0, &kmsg.OffsetDeleteRequest{Group: s.name, Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: s.name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
	}})
}

func (s *story) deleteGroup(step string) {
	s.t.Helper()
	s.try(step, 2, &kmsg.DeleteGroupsRequest{Groups: []string{s.name}})
}

func malformedHeartbeats(s *story) {
	for _, c := range []struct {
		step   string
		change func(*heartbeat)
	}{
		{"no group id", func(r *heartbeat) { r.Group = "" }},
		{"no member id", func(r *heartbeat) { r.MemberID = "" }},
		{"empty instance id", func(r *heartbeat) { r.InstanceID = new("") }},
		{"empty rack", func(r *heartbeat) { r.RackID = new("") }},
		{"no rebalance timeout", func(r *heartbeat) { r.RebalanceTimeoutMillis = -1 }},
		{"no subscription", func(r *heartbeat) { r.SubscribedTopicNames = nil }},
		{"no list of partitions", func(r *heartbeat) { r.Topics = nil }},
		{"a join with partitions", func(r *heartbeat) {
			r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: s.topicID, Partitions: []int32{0}}}
		}},
		{"epoch -3", withEpoch(-3)},
		{"epoch -2 without an instance id", withEpoch(-2)},
		{"unknown assignor", func(r *heartbeat) { r.ServerAssignor = new("other") }},
		{"open bracket", func(r *heartbeat) { r.SubscribedTopicRegex = new("a(") }},
		{"lookahead", func(r *heartbeat) { r.SubscribedTopicRegex = new("(?!x)a") }},
		{"heartbeat in an unknown group", func(r *heartbeat) { r.Group, r.MemberEpoch = "nowhere", 1 }},
		{"leave of an unknown group", func(r *heartbeat) { r.Group, r.MemberEpoch = "nowhere", -1 }},
		{"empty subscription", func(r *heartbeat) { r.SubscribedTopicNames = []string{} }},
		{"unknown topic", func(r *heartbeat) { r.SubscribedTopicNames = []string{"absent"} }},
	} {
		s.note(c.step, "%s", codes(s.member(c.step).heartbeat(c.change)))
	}
	resp := s.ask(0, s.member("").request()).(*kmsg.ConsumerGroupHeartbeatResponse)
	s.note("version 0 without a member id", "%s, gets one: %v", codes(resp),
		resp.MemberID != nil && *resp.MemberID != "")
	s.try("describe unknown groups", 1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"nowhere"}})
	s.try("describe without a group id", 0, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{""}})
}

func rebalance(s *story) {
	a, b := s.member("a"), s.member("b")
	resp := a.heartbeat(func(r *heartbeat) { r.RackID = new("r") })
	s.note("join", "%s, member %s, has an epoch: %v, has an assignment: %v", codes(resp), text(resp.MemberID),
		resp.MemberEpoch > 0, resp.Assignment != nil)
	a.settle(2).heartbeat()
	s.note("nothing changes", "has an assignment: %v",
		a.heartbeat(func(r *heartbeat) { r.Topics = nil }).Assignment != nil)
	s.note("all fields again", "has an assignment: %v", a.heartbeat(func(r *heartbeat) {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames = 300_000, []string{s.name}
	}).Assignment != nil)
	s.describe("one member")
	s.list("list")
	s.list("list consumer groups", "Consumer")
	s.list("list other groups", "classic", "share")
	s.note("unknown member", "%s", codes(s.member("c").heartbeat(withEpoch(1))))
	s.note("leave of an unknown member", "%s", codes(s.member("c").heartbeat(withEpoch(-1))))
	s.note("newer epoch", "%s", codes(a.heartbeat(withEpoch(a.epoch+1))))

	before := a.epoch
	b.heartbeat()
	a.settle(1)
	s.note("must give back", "epoch %s", epochBeside(a.epoch, before))
	s.await("b has the newest epoch", func() bool { return b.heartbeat().MemberEpoch > before })
	s.note("waits for a partition", "has %d", len(b.has))
	a.heartbeat(func(r *heartbeat) { r.Topics = nil })
	s.note("heartbeat without a list", "epoch %s", epochBeside(a.epoch, before))
	s.describe("during the change")
	a.heartbeat()
	s.note("has given back", "epoch %s", epochBeside(a.epoch, before))
	b.settle(1).heartbeat()
	s.describe("two members")
	s.note("previous epoch", "%s, epoch %s", codes(a.heartbeat(withEpoch(before))), epochBeside(a.epoch, before))
	s.note("previous epoch with both partitions", "%s", codes(a.heartbeat(withEpoch(before),
		func(r *heartbeat) { r.Topics[0].Partitions = []int32{0, 1} })))
	s.note("previous epoch without a list", "%s", codes(a.heartbeat(withEpoch(before), func(r *heartbeat) {
		r.Topics = nil
	})))
	s.deleteGroup("delete with members")
	b.leave("leave", -1)
	a.settle(2)
	a.epoch, a.has = 0, nil
	s.note("join again", "%s, has %v", codes(a.heartbeat()), a.has)
	s.try("LeaveGroup", 5, &kmsg.LeaveGroupRequest{
		Group: s.name, Members: []kmsg.LeaveGroupRequestMember{{MemberID: "a"}, {MemberID: "c"}},
	})
	s.note("after LeaveGroup", "%s", codes(a.heartbeat()))
	s.list("list without members")
	s.deleteGroup("delete without members")
	s.describe("deleted")
}

func commitsOfMembers(s *story) {
	a, b := s.member("a").settle(2), s.member("b")
	first := a.epoch
	s.commit("right epoch", 9, "a", a.epoch, 0, 1)
	s.commit("newer epoch", 9, "a", a.epoch+1, 0)
	s.commit("version 8", 8, "a", a.epoch, 0)
	s.commit("unknown member", 9, "c", a.epoch, 0)
	s.commit("no member", 9, "", -1, 0)
	s.commit("unknown partition", 9, "a", a.epoch, 0, 7)
	s.fetchOffsets("fetch", &a.id, a.epoch)
	s.fetchOffsets("fetch with a newer epoch", &a.id, a.epoch+1)
	s.fetchOffsets("fetch of an unknown member", new("c"), a.epoch)
	s.fetchOffsets("fetch without a member", nil, -1)
	s.deleteOffset("delete an offset of a subscribed topic")
	b.heartbeat()
	a.settle(1)
	s.commit("while it gives back", 9, "a", a.epoch, 0, 1)
	a.heartbeat()
	b.settle(1)
	s.commit("older epoch, a partition that it has kept", 9, "a", first, a.has...)
	s.commit("older epoch, a partition that it gave back", 9, "a", first, b.has...)
	s.commit("epoch before the assignment", 9, "b", first, b.has...)
	s.commit("right epoch, the partition of another member", 9, "a", a.epoch, b.has...)
	s.fetchOffsets("fetch with an older epoch", &a.id, first)
	a.heartbeat(withEpoch(-1))
	b.heartbeat(withEpoch(-1))
	s.commit("member that has left", 9, "a", first, 0)
	s.commit("no member, empty group", 9, "", -1, 0)
	s.commit("no member, empty group, version 8", 8, "", -1, 0)
	s.deleteOffset("delete an offset of an empty group")
	s.fetchOffsets("fetch at the end", nil, -1)
}

func staticMembers(s *story) {
	instance := func(id, name string) *member {
		m := s.member(id)
		m.instance = &name
		return m
	}
	a := instance("a", "i").settle(2)
	epoch := a.heartbeat().MemberEpoch
	s.note("instance id in use", "%s", codes(instance("b", "i").heartbeat()))
	s.note("heartbeat of another member", "%s", codes(instance("b", "i").heartbeat(withEpoch(epoch))))
	s.note("leave of another member", "%s", codes(instance("b", "i").heartbeat(withEpoch(-2))))
	s.note("unknown instance id", "%s", codes(a.heartbeat(func(r *heartbeat) { r.InstanceID = new("j") })))
	a.leave("leave for a while", -2)
	s.describe("away")
	b := instance("b", "i")
	s.note("return", "%s, has %v, epoch %s", codes(b.heartbeat()), b.has, epochBeside(b.epoch, epoch))
	s.note("the old member", "%s", codes(a.heartbeat(withEpoch(epoch))))
	s.describe("back")
	b.leave("leave for good", -1)
	instance("c", "i").settle(2)
	s.try("LeaveGroup", 5, &kmsg.LeaveGroupRequest{
		Group: s.name, Members: []kmsg.LeaveGroupRequestMember{{InstanceID: new("i")}, {InstanceID: new("j")}},
	})
	s.list("list")
}

func expressions(s *story) {
	a := s.member("a")
	a.heartbeat(func(r *heartbeat) {
		r.SubscribedTopicNames, r.SubscribedTopicRegex, r.ServerAssignor = nil, new("expr.*n|sett"), new("range")
	})
	a.settle(2)
	s.await("the group is stable", func() bool { return a.heartbeat().ErrorCode == 0 && s.stable() })
	s.describe("the whole name must match")
	s.deleteOffset("delete an offset of a topic that matches")
	a.heartbeat(func(r *heartbeat) { r.SubscribedTopicRegex = new("") })
	s.await("the group is stable", func() bool { return a.heartbeat().ErrorCode == 0 && len(a.has) == 0 && s.stable() })
	s.describe("without the expression")
}

// classicJoin returns a JoinGroup of a consumer that subscribes to the story's topic.
func (s *story) classicJoin(id string, owned ...int32) *kmsg.JoinGroupRequest {
	subscription := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{s.name}}
	if len(owned) > 0 {
		subscription.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: s.name, Partitions: owned}}
	}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.ProtocolType = s.name, id, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 300_000, 300_000
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	return req
}

// classicSync returns the SyncGroup after a join. If the member leads, it takes both partitions.
func (s *story) classicSync(joined *kmsg.JoinGroupResponse, userData []byte) *kmsg.SyncGroupRequest {
	req := &kmsg.SyncGroupRequest{
		Group: s.name, Generation: joined.Generation, MemberID: joined.MemberID, ProtocolType: new("consumer"),
		Protocol: new("range"),
	}
	if joined.LeaderID == joined.MemberID {
		all := kmsg.ConsumerMemberAssignment{
			Topics: []kmsg.ConsumerMemberAssignmentTopic{
				{Topic: s.name, Partitions: []int32{0, 1}},
			}, UserData: userData,
		}
		req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: joined.MemberID, MemberAssignment: all.AppendTo(nil)},
		}
	}
	return req
}

// classicMember makes a classic group with one member.
func (s *story) classicMember(userData []byte) *kmsg.JoinGroupResponse {
	s.t.Helper()
	id := s.ask(9, s.classicJoin("")).(*kmsg.JoinGroupResponse).MemberID
	joined := s.ask(9, s.classicJoin(id)).(*kmsg.JoinGroupResponse)
	testkit.NoErr(s.t, kerr.ErrorForCode(joined.ErrorCode))
	testkit.NoErr(s.t, kerr.ErrorForCode(s.ask(5, s.classicSync(joined, userData)).(*kmsg.SyncGroupResponse).ErrorCode))
	return joined
}

func otherKinds(s *story) {
	classic := s.classicMember([]byte("of a custom assignor"))
	s.note("join of a classic group with a custom assignor", "%s", codes(s.member("a").heartbeat()))
	s.note("share heartbeat in a classic group", "%s", codes(s.sharer("s").heartbeat()))
	s.describe("describe a classic group")
	s.ask(5, &kmsg.LeaveGroupRequest{
		Group: s.name, Members: []kmsg.LeaveGroupRequestMember{{MemberID: classic.MemberID}},
	})
	s.commit("commit in the empty classic group", 9, "", -1, 0)
	a := s.member("a").settle(2)
	s.fetchOffsets("the offsets stay", &a.id, a.epoch)
	s.note("share heartbeat in a consumer group", "%s", codes(s.sharer("s").heartbeat()))
	s.try("DescribeGroups 5", 5, &kmsg.DescribeGroupsRequest{Groups: []string{s.name}})
	s.try("DescribeGroups 6", 6, &kmsg.DescribeGroupsRequest{Groups: []string{s.name}})
	s.describeShare("ShareGroupDescribe")
	s.alterStart("AlterShareGroupOffsets", s.name, 0, 0)
	s.deleteStart("DeleteShareGroupOffsets", s.name)
	s.note("ShareFetch", "%s", s.sharer("s").fetch())
	s.try("classic heartbeat of a new member", 4,
		&kmsg.HeartbeatRequest{Group: s.name, MemberID: "a", Generation: a.epoch})
	connect := s.classicJoin("")
	connect.ProtocolType = "connect"
	s.try("classic join of another type", 3, connect)
	a.heartbeat(withEpoch(-1))
	s.classicMember(nil)
	s.list("classic again")
}

func changeOfProtocol(s *story) {
	joined := s.classicMember(nil)
	heartbeat := func() string {
		return codes(s.ask(4,
			&kmsg.HeartbeatRequest{Group: s.name, MemberID: joined.MemberID, Generation: joined.Generation}))
	}
	a := s.member("a")
	s.note("join of a classic group", "%s, has %d", codes(a.heartbeat()), len(a.has))
	s.try("DescribeGroups", 6, &kmsg.DescribeGroupsRequest{Groups: []string{s.name}})
	s.commit("commit of the classic member", 8, joined.MemberID, joined.Generation, 0)
	s.commit("commit with a newer generation", 8, joined.MemberID, joined.Generation+9, 0)
	s.await("the classic member must join again", func() bool {
		a.heartbeat()
		return strings.Contains(heartbeat(), kerr.RebalanceInProgress.Message)
	})
	joined = s.ask(9, s.classicJoin(joined.MemberID)).(*kmsg.JoinGroupResponse)
	s.note("classic join", "%s, protocol %s, leader %q, %d members", codes(joined), text(joined.Protocol),
		joined.LeaderID,
		len(joined.Members))
	wrong := s.classicSync(joined, nil)
	wrong.Generation++
	s.try("sync with a newer generation", 5, wrong)
	synced := s.ask(5, s.classicSync(joined, nil)).(*kmsg.SyncGroupResponse)
	var got kmsg.ConsumerMemberAssignment
	testkit.NoErr(s.t, got.ReadFrom(synced.MemberAssignment))
	s.note("sync", "%s, has %d", codes(synced), len(got.Topics[0].Partitions))
	a.settle(1).heartbeat()
	s.note("classic heartbeat", "%s", heartbeat())
	s.describe("both protocols")
	other := s.classicJoin("")
	other.Protocols[0].Name = "other"
	s.try("classic join with another assignor", 3, other)
	a.leave("the last new member leaves", -1)
	s.await("the group is classic again", func() bool {
		return codes(s.ask(6, &kmsg.DescribeGroupsRequest{Groups: []string{s.name}})) == "done"
	})
	s.note("classic heartbeat after the change back", "%s", heartbeat())
	s.fetchOffsets("the offsets stay", nil, -1)
}
