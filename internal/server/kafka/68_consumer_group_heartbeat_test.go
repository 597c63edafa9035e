package kafka

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

type (
	consumerHeartbeatRequest  = kmsg.ConsumerGroupHeartbeatRequest
	consumerHeartbeatResponse = kmsg.ConsumerGroupHeartbeatResponse
)

func consumerJoin(version int16) *consumerHeartbeatRequest {
	return &consumerHeartbeatRequest{
		Version: version, Group: "modern", MemberID: "a", RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: []string{"orders"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
}

func shareJoin(version int16) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{
		Version: version, GroupID: "queue", MemberID: "a", SubscribedTopicNames: []string{"orders"},
	}
}

func init() {
	on(func(v int16) kmsg.Request { return consumerJoin(v) },
		func(t *testing.T, _ int16, resp *consumerHeartbeatResponse) {
			wantCode(t, "join", resp.ErrorCode, nil)
			if orEmpty(resp.MemberID) != "a" || resp.MemberEpoch != 2 || len(resp.Assignment.Topics) != 1 {
				t.Errorf("%+v", resp)
			}
		})
	on(func(v int16) kmsg.Request { return shareJoin(v) },
		func(t *testing.T, _ int16, resp *kmsg.ShareGroupHeartbeatResponse) {
			wantCode(t, "join", resp.ErrorCode, nil)
			if resp.MemberEpoch != 2 || resp.HeartbeatIntervalMillis != 500 ||
				len(resp.Assignment.TopicPartitions) != 1 {
				t.Errorf("%+v", resp)
			}
		})
	on(func(int16) kmsg.Request {
		return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"sums", "", "sums"}}
	},
		func(t *testing.T, _ int16, resp *kmsg.ConsumerGroupDescribeResponse) {
			if len(resp.Groups) != 2 {
				t.Fatalf("%+v", resp)
			}
			wantCode(t, "a classic group", resp.Groups[0].ErrorCode, kerr.GroupIDNotFound)
			wantCode(t, "no id", resp.Groups[1].ErrorCode, kerr.InvalidGroupID)
		})
	on(func(int16) kmsg.Request { return &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"sums"}} },
		func(t *testing.T, _ int16, resp *kmsg.ShareGroupDescribeResponse) {
			wantCode(t, "a classic group", resp.Groups[0].ErrorCode, kerr.GroupIDNotFound)
		})
	joining := []need{needOf(noGroup, acl.Read, acl.Group), needOf(noTopic, acl.Describe, acl.Topic)}
	describing := []need{needOf(noGroup, acl.Describe, acl.Group)}
	requirements = append(requirements,
		tested{key: kmsg.ConsumerGroupHeartbeat, needs: joining},
		tested{key: kmsg.ShareGroupHeartbeat, needs: joining},
		tested{key: kmsg.ConsumerGroupDescribe, needs: describing},
		tested{key: kmsg.ShareGroupDescribe, needs: describing})
}

func TestMalformedConsumerHeartbeats(t *testing.T) {
	h, f := newHandler(t)
	prepare(t, f)
	long := strings.Repeat("x", 32768)
	for _, c := range []struct {
		want   *kerr.Error
		name   string
		change func(*consumerHeartbeatRequest)
	}{
		{kerr.InvalidRequest, "no group id", func(r *consumerHeartbeatRequest) { r.Group = "" }},
		{kerr.InvalidRequest, "blank member id", func(r *consumerHeartbeatRequest) { r.MemberID = " " }},
		{kerr.InvalidRequest, "empty instance id", func(r *consumerHeartbeatRequest) { r.InstanceID = new("") }},
		{kerr.InvalidRequest, "no timeout", func(r *consumerHeartbeatRequest) { r.RebalanceTimeoutMillis = -1 }},
		{kerr.InvalidRequest, "no subscription", func(r *consumerHeartbeatRequest) { r.SubscribedTopicNames = nil }},
		{kerr.InvalidRequest, "no partitions", func(r *consumerHeartbeatRequest) { r.Topics = nil }},
		{kerr.InvalidRequest, "negative epoch", func(r *consumerHeartbeatRequest) { r.MemberEpoch = -3 }},
		{kerr.InvalidRequest, "long rack", func(r *consumerHeartbeatRequest) { r.RackID = &long }},
		{kerr.InvalidRequest, "long pattern", func(r *consumerHeartbeatRequest) { r.SubscribedTopicRegex = &long }},
		{kerr.InvalidRequest, "long topic", func(r *consumerHeartbeatRequest) { r.SubscribedTopicNames[0] = long }},
		{kerr.UnsupportedAssignor, "unknown assignor", func(r *consumerHeartbeatRequest) {
			r.ServerAssignor = new("x")
		}},
		{kerr.InvalidRegularExpression, "invalid pattern", func(r *consumerHeartbeatRequest) {
			r.SubscribedTopicRegex = new("a(")
		}},
		{kerr.UnknownMemberID, "unknown member", func(r *consumerHeartbeatRequest) { r.MemberEpoch = 4 }},
	} {
		req := consumerJoin(1)
		c.change(req)
		resp := roundTrip[*consumerHeartbeatResponse](t, h, req)
		wantCode(t, c.name, resp.ErrorCode, c.want)
		testkit.Golden(t, c.name, orEmpty(resp.ErrorMessage))
	}
	listed := roundTrip[*kmsg.ListGroupsResponse](t, h, &kmsg.ListGroupsRequest{Version: 5})
	if len(listed.Groups) != 1 {
		t.Errorf("a refused heartbeat has left a group: %+v", listed.Groups)
	}
}

func TestFirstVersionOfTheHeartbeatGetsAMemberID(t *testing.T) {
	h, f := newHandler(t)
	prepare(t, f)
	req := consumerJoin(0)
	req.MemberID = ""
	if resp := roundTrip[*consumerHeartbeatResponse](t, h, req); resp.ErrorCode != 0 || orEmpty(resp.MemberID) == "" {
		t.Errorf("%+v", resp)
	}
}

// An expression matches only the topics that its user may describe, also after a change of the permissions.
func TestExpressionHasTheRightsOfItsUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		prepare(t, f)
		f.topic("order-secrets", 1, nil)
		f.secure(metadata.ACLOn)
		f.allow(right{acl.Read, acl.Group})
		allow := func(topic string) {
			a := right{acl.Describe, acl.Topic}.acl()
			a.Name = topic
			f.apply(&metadata.AlterACLs{Create: []acl.ACL{a}})
		}
		allow("orders")
		req := consumerJoin(1)
		req.SubscribedTopicNames, req.SubscribedTopicRegex = nil, new("order.*")
		expect := func(topics ...string) {
			t.Helper()
			for range 3 {
				resp := as[*consumerHeartbeatResponse](t, h, userClient, req)
				wantCode(t, "heartbeat", resp.ErrorCode, nil)
				req.MemberEpoch = resp.MemberEpoch
				time.Sleep(2 * time.Second)
			}
			describe := &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{"modern"}}
			var got []string
			g := as[*kmsg.ConsumerGroupDescribeResponse](t, h, userClient, describe).Groups[0]
			for _, topic := range g.Members[0].Assignment.TopicPartitions {
				got = append(got, topic.Topic)
			}
			slices.Sort(got)
			if !slices.Equal(got, topics) || g.State != "Stable" {
				t.Errorf("%s with %v, want %v", g.State, got, topics)
			}
		}
		expect("orders")
		allow("order-secrets")
		expect("order-secrets", "orders")

		f.apply(&metadata.AlterACLs{Create: []acl.ACL{{
			Resource: acl.Topic, Name: "orders", Pattern: acl.Literal, Principal: "User:u", Host: acl.Wildcard,
			Operation: acl.Describe, Permission: acl.Deny,
		}}})
		describe := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"modern"}}
		g := as[*kmsg.ConsumerGroupDescribeResponse](t, h, userClient, describe).Groups[0]
		wantCode(t, "describe", g.ErrorCode, noTopic)
		if len(g.Members) > 0 {
			t.Errorf("%+v", g)
		}
		expect("order-secrets")
	})
}

func TestLateHeartbeatGetsNoAnswer(t *testing.T) {
	h, f := newHandler(t)
	prepare(t, f)
	for _, req := range []kmsg.Request{consumerJoin(1), shareJoin(1)} {
		for _, connection := range []uint64{2, 1} {
			r, answers := request(t, req), make(chan kmsg.Response, 1)
			r.ConnNumber = connection
			h.Serve(context.Background(), nil, r, func(resp kmsg.Response) { answers <- resp })
			if resp := <-answers; (resp == nil) != (connection == 1) {
				t.Errorf("%T over connection %d: %+v", req, connection, resp)
			}
		}
	}
}
