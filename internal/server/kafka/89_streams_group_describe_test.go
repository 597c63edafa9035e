package kafka

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

func init() {
	on(func(int16) kmsg.Request {
		return &kmsg.StreamsGroupDescribeRequest{Groups: []string{"sums", "", "sums"}}
	},
		func(t *testing.T, _ int16, resp *kmsg.StreamsGroupDescribeResponse) {
			if len(resp.Groups) != 2 {
				t.Fatalf("%+v", resp)
			}
			wantCode(t, "a classic group", resp.Groups[0].ErrorCode, kerr.GroupIDNotFound)
			wantCode(t, "no id", resp.Groups[1].ErrorCode, kerr.InvalidGroupID)
		})
	on(func(int16) kmsg.Request { return &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: "sums"} },
		func(t *testing.T, _ int16, resp *kmsg.StreamsGroupTopologyDescriptionUpdateResponse) {
			wantCode(t, "a drawing", resp.ErrorCode, kerr.UnsupportedVersion)
		})
	requirements = append(requirements,
		tested{key: kmsg.StreamsGroupDescribe, needs: []need{needOf(noGroup, acl.Describe, acl.Group)}},
		tested{key: kmsg.StreamsGroupTopologyDescriptionUpdate, needs: []need{needOf(noGroup, acl.Read, acl.Group)}})
}

// counter is a member of the Streams group "counts". It reads one topic, and has one changelog topic.
type counter struct {
	t   *testing.T
	h   *Handler
	req *kmsg.StreamsGroupHeartbeatRequest
}

func newCounter(t *testing.T, h *Handler, id, source string, replication int16) counter {
	none := []kmsg.TaskIDs{}
	changelog := kmsg.TopicInfo{
		Topic: "log", ReplicationFactor: replication,
		Configs: []kmsg.TopicInfoConfig{{Key: "retention.ms", Value: "-1"}},
	}
	return counter{t, h, &kmsg.StreamsGroupHeartbeatRequest{
		Version: 1, Group: "counts", MemberID: id, ProcessID: new("p"), RebalanceTimeoutMillis: 60_000,
		ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		UserEndpoint: &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "host", Port: 80},
		ClientTags:   []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: "z"}},
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{source}, StateChangelogTopics: []kmsg.TopicInfo{changelog}},
			},
		},
	}}
}

// live sends heartbeats for some seconds.
func (c counter) live() {
	for range 8 {
		if resp := roundTrip[*kmsg.StreamsGroupHeartbeatResponse](c.t, c.h, c.req); resp.ErrorCode == 0 {
			c.req.MemberEpoch, c.req.Topology = resp.MemberEpoch, nil
		}
		time.Sleep(time.Second)
	}
}

func (c counter) leave() {
	c.req.MemberEpoch = leaveEpoch
	wantCode(c.t, "leave", roundTrip[*kmsg.StreamsGroupHeartbeatResponse](c.t, c.h, c.req).ErrorCode, nil)
}

// describeCounts returns the group as a client sees it, and the lines about its problems.
func describeCounts(t *testing.T, h *Handler, c *acl.Client) (g kmsg.StreamsGroupDescribeResponseGroup, lines string) {
	req := &kmsg.StreamsGroupDescribeRequest{Version: 1, Groups: []string{"counts"}, IncludeTopologyDescription: true}
	g = as[*kmsg.StreamsGroupDescribeResponse](t, h, c, req).Groups[0]
	g.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == baseapi.DetailTag {
			lines = string(value)
		}
	})
	return g, lines
}

func TestDescribeAStreamsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		prepare(t, f)
		f.topic("words", 2, nil)
		newCounter(t, h, "a", "words", -1).live()
		g, lines := describeCounts(t, h, localClient)
		log, m := g.Topology.Subtopologies[0].StateChangelogTopics[0], g.Members[0]
		got := fmt.Sprintln(g.State, *g.AssignorName, g.TopologyDescriptionStatus, log.Topic, log.NumPartitions,
			log.ReplicationFactor, log.Configs[0].Key, m.MemberID, m.ProcessID, m.UserEndpoint.Port,
			m.ClientTags[0].Value,
			m.Assignment.ActiveTasks[0].Partitions, m.TargetAssignment.ActiveTasks[0].Partitions)
		if got != "Stable sticky 1 log 2 -1 retention.ms a p 80 z [0 1] [0 1]\n" || lines != "" {
			t.Error(got, lines)
		}
		f.secure(metadata.ACLOn)
		f.allow(right{acl.Describe, acl.Group})
		g, _ = describeCounts(t, h, userClient)
		wantCode(t, "without the right for the topics", g.ErrorCode, kerr.TopicAuthorizationFailed)
	})
}

// wantProblem checks the only problem that a node reports. An empty kind means that there is none.
func wantProblem(t *testing.T, h *Handler, kind string) {
	t.Helper()
	all := h.StreamsProblems()
	if len(all) != min(len(kind), 1) {
		t.Fatalf("want %q, got %+v", kind, all)
	}
	for _, p := range all {
		_, lines := describeCounts(t, h, localClient)
		testkit.GoldenStep(t, kind, p.Text+"\n"+p.Advice+"\n"+lines)
		if p.Group != "counts" || p.Kind != kind {
			t.Errorf("%+v, described as %q", p, lines)
		}
	}
}

func TestWrongTopicsOfAStreamsGroupAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		prepare(t, f)
		a := newCounter(t, h, "a", "words", 4)
		a.live()
		a.leave() // the real client fails soon
		wantProblem(t, h, finding.StreamsNotReady.Name)
		f.topic("words", 2, nil)
		wantProblem(t, h, "")

		b := newCounter(t, h, "b", "words", 4)
		b.live()
		wantProblem(t, h, finding.StreamsNotReady.Name)
		f.topic("log", 1, nil)
		wantProblem(t, h, finding.StreamsNotReady.Name)
		b.leave()
		time.Sleep(problemMemory)
		wantProblem(t, h, "")
		if _, lines := describeCounts(t, h, localClient); lines != "" {
			t.Error(lines)
		}
	})
}

func TestRefusedTopologiesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		prepare(t, f)
		f.topic("words", 2, nil)
		f.topic("secrets", 2, nil)
		a, b := newCounter(t, h, "a", "words", -1), newCounter(t, h, "b", "secrets", -1)
		a.live()
		b.live()
		wantProblem(t, h, finding.StreamsTopologyDiffers.Name)

		f.secure(metadata.ACLOn)
		f.allow(right{acl.Describe, acl.Group}, right{acl.Describe, acl.Topic})
		if g, lines := describeCounts(t, h, userClient); g.ErrorCode != 0 || lines != "" {
			t.Errorf("without the right for the cluster: %d, %q", g.ErrorCode, lines)
		}
		f.secure(metadata.ACLOff)
		wantProblem(t, h, finding.StreamsTopologyDiffers.Name)
		a.leave()
		wantProblem(t, h, "")
		a = newCounter(t, h, "a", "words", -1)
		a.live()
		wantProblem(t, h, "")
		a.leave()
		b.live()
		wantProblem(t, h, "")
	})
}
