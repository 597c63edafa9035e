package kafka

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/group/topology"
	"chronik/internal/security/acl"
)

type (
	streamsRequest  = kmsg.StreamsGroupHeartbeatRequest
	streamsResponse = kmsg.StreamsGroupHeartbeatResponse
)

func streamsJoin(version int16) *streamsRequest {
	return &streamsRequest{
		Version: version, Group: "app", MemberID: "a", RebalanceTimeoutMillis: 60_000, ProcessID: new("p"),
		ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{"orders"}},
			},
		},
	}
}

func init() {
	on(func(v int16) kmsg.Request { return streamsJoin(v) },
		func(t *testing.T, _ int16, resp *streamsResponse) {
			wantCode(t, "join", resp.ErrorCode, nil)
			lists := resp.ActiveTasks != nil && resp.StandbyTasks != nil && resp.WarmupTasks != nil
			if resp.MemberEpoch != 1 || !lists || statusCodes(resp) != "[5]" {
				t.Errorf("%+v", resp)
			}
		})
	requirements = append(requirements, tested{
		key:   kmsg.StreamsGroupHeartbeat,
		needs: []need{needOf(noGroup, acl.Read, acl.Group), needOf(noTopic, acl.Describe, acl.Topic)},
	})
}

func statusCodes(resp *streamsResponse) string {
	if resp.Status == nil {
		return "null"
	}
	var codes []int8
	for _, s := range resp.Status {
		codes = append(codes, s.StatusCode)
	}
	return fmt.Sprint(codes)
}

func TestMalformedStreamsHeartbeats(t *testing.T) {
	h, f := newHandler(t)
	prepare(t, f)
	for _, c := range []struct {
		want   *kerr.Error
		name   string
		change func(*streamsRequest)
	}{
		{kerr.InvalidRequest, "no member id", func(r *streamsRequest) { r.MemberID = "" }},
		{kerr.InvalidRequest, "empty instance id", func(r *streamsRequest) { r.InstanceID = new("") }},
		{kerr.InvalidRequest, "no timeout", func(r *streamsRequest) { r.RebalanceTimeoutMillis = -1 }},
		{kerr.InvalidRequest, "negative epoch", func(r *streamsRequest) { r.MemberEpoch = -3 }},
		{kerr.InvalidRequest, "no topology", func(r *streamsRequest) { r.Topology = nil }},
		{kerr.InvalidRequest, "late topology", func(r *streamsRequest) { r.MemberEpoch = 1 }},
		{kerr.InvalidRequest, "no warm-up tasks", func(r *streamsRequest) { r.WarmupTasks = nil }},
		{kerr.InvalidRequest, "join with tasks", func(r *streamsRequest) { r.StandbyTasks = []kmsg.TaskIDs{{}} }},
		{kerr.InvalidRequest, "long process", func(r *streamsRequest) { r.ProcessID = new(strings.Repeat("x", 32768)) }},
		{kerr.InvalidRequest, "pattern", func(r *streamsRequest) {
			r.Topology.Subtopologies[0].SourceTopicRegex = []string{"o.*"}
		}},
		{kerr.StreamsInvalidTopology, "invalid topic", func(r *streamsRequest) {
			r.Topology.Subtopologies[0].SourceTopics[0] = "a/b"
		}},
		{kerr.StreamsInvalidTopology, "topology epoch", func(r *streamsRequest) { r.Topology.Epoch = -1 }},
		{kerr.GroupIDNotFound, "consumer group", func(r *streamsRequest) { r.Group = "modern" }},
		{kerr.UnknownMemberID, "unknown member", func(r *streamsRequest) { r.MemberEpoch, r.Topology = 4, nil }},
	} {
		roundTrip[*consumerHeartbeatResponse](t, h, consumerJoin(1))
		req := streamsJoin(1)
		c.change(req)
		resp := roundTrip[*streamsResponse](t, h, req)
		wantCode(t, c.name, resp.ErrorCode, c.want)
		testkit.Golden(t, c.name, orEmpty(resp.ErrorMessage))
	}
}

// followAnswer turns a request into the next heartbeat of its member.
func followAnswer(req *streamsRequest, resp *streamsResponse) {
	req.Topology, req.UserEndpoint, req.TaskOffsets = nil, nil, nil
	req.MemberEpoch, req.EndpointInformationEpoch = resp.MemberEpoch, resp.EndpointInformationEpoch
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks
}

func TestStreamsMemberGetsTopicsTasksAndEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		prepare(t, f)
		f.topic("left", 2, nil)
		f.topic("right", 1, nil)
		join := func() *streamsRequest {
			req := streamsJoin(1)
			req.Topology.Subtopologies[0].SourceTopics = []string{"left", "right"}
			req.Topology.Subtopologies[0].StateChangelogTopics = []kmsg.TopicInfo{{Topic: "log"}}
			req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "h", Port: 80}
			req.TaskOffsets = []kmsg.TaskOffset{
				{SubtopologyID: "0", Partition: math.MaxInt32},
				{SubtopologyID: "0", Partition: -1},
				{SubtopologyID: "9"},
			}
			return req
		}
		req := join()
		send := func() *streamsResponse {
			resp := roundTrip[*streamsResponse](t, h, req)
			wantCode(t, "heartbeat", resp.ErrorCode, nil)
			followAnswer(req, resp)
			time.Sleep(4 * time.Second)
			return resp
		}
		if resp := send(); resp.Status[1].StatusCode != topology.MissingInternalTopics {
			t.Fatalf("%+v", resp)
		}
		resp := send()
		got := fmt.Sprint(resp.ActiveTasks[0].Partitions, " ", statusCodes(resp))
		for _, topic := range resp.PartitionsByUserEndpoint[0].ActivePartitions {
			got += fmt.Sprint(" ", topic.Topic, topic.Partitions)
		}
		if got != "[0 1] [] left[0 1] right[0]" {
			t.Fatal(got)
		}
		if resp = send(); resp.ActiveTasks != nil || resp.PartitionsByUserEndpoint != nil {
			t.Errorf("nothing has changed: %+v", resp)
		}

		for _, tasks := range []kmsg.TaskIDs{
			{SubtopologyID: "7", Partitions: []int32{0}},
			{SubtopologyID: "0", Partitions: []int32{math.MaxInt32}},
			{SubtopologyID: "0", Partitions: []int32{-1}},
		} {
			req.ActiveTasks = []kmsg.TaskIDs{tasks}
			req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
			wantCode(t, "an unknown task", roundTrip[*streamsResponse](t, h, req).ErrorCode, kerr.InvalidRequest)
		}

		req = join()
		req.MemberID, req.Topology.Subtopologies[0].StateChangelogTopics = "b", nil
		resp = roundTrip[*streamsResponse](t, h, req)
		wantCode(t, "another topology", resp.ErrorCode, kerr.InvalidRequest)
		testkit.Golden(t, "another topology", orEmpty(resp.ErrorMessage))
	})
}
