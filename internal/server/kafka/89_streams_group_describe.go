package kafka

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/group/topology"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// StreamsGroupDescribe: versions 0 and 1. A group that has problems names them in the field baseapi.DetailTag. The
// offsets of tasks are empty: only warm-up tasks would need them.
//
//	v1  the assignor; the drawing of the topology, which is never stored

// descriptionNotStored is Kafka's status for the drawing of a topology.
const descriptionNotStored = 1

func streamsGroupDescribe(
	h *groupRequests, _ context.Context, r *wire.Request, req *kmsg.StreamsGroupDescribeRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	seen := map[string]bool{}
	for _, id := range req.Groups {
		if seen[id] { // a small request would get a huge answer
			continue
		}
		seen[id] = true
		d := kmsg.NewStreamsGroupDescribeResponseGroup()
		d.Group = id
		g, err := h.nextGen(r, id, nextgen.Streams)
		err = cmp.Or(r.Fits(resp.Groups), err)
		if err != nil {
			d.ErrorCode, d.ErrorMessage = h.code(r.Key, err), message(err)
			resp.Groups = append(resp.Groups, d)
			continue
		}
		layout := h.streams.layout(g)
		d.State, d.AssignorName = g.State(), &g.Assignor
		d.Epoch, d.AssignmentEpoch = g.Epoch, g.AssignmentEpoch
		d.Topology = describedTopology(g.Topology.Topology, layout.Internal)
		for _, m := range g.Members {
			d.Members = append(d.Members, describedStreamsMember(g, m))
		}
		if req.IncludeTopologyDescription {
			d.TopologyDescriptionStatus = descriptionNotStored
		}
		if req.IncludeAuthorizedOperations {
			d.AuthorizedOperations = h.operations(r.Client(), groupOperations, acl.Group, id)
		}
		if lines := h.problemLines(r, g, layout); len(lines) > 0 {
			d.UnknownTags.Set(baseapi.DetailTag, []byte(strings.Join(lines, "\n")))
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

// problemLines returns the problems of a group with their advice. A refusal names topics outside the group's topology,
// so only a client that may describe the cluster sees it.
func (h *groupRequests) problemLines(r *wire.Request, g *nextgen.Group, layout topology.Layout) (lines []string) {
	for _, p := range h.streams.find(g, layout) {
		if !finding.StreamsTopologyDiffers.Is(p) || h.sees(r.Client(), acl.Describe, acl.Cluster, acl.ClusterName) {
			lines = append(lines, sentence(p.Text)+" "+sentence(p.Advice))
		}
	}
	return lines
}

// sentence returns a text that begins with a letter as a sentence on one line.
func sentence(text string) string {
	return strings.ToUpper(text[:1]) + strings.ReplaceAll(text[1:], "\n", " ") + "."
}

// describedTopology takes the numbers of partitions from the internal topics of a layout, which may have none.
func describedTopology(
	t *topology.Topology, sized []topology.Internal,
) *kmsg.StreamsGroupDescribeResponseGroupTopology {
	byName := func(topic topology.Internal, name string) int { return cmp.Compare(topic.Name, name) }
	infos := func(topics []topology.Internal) (all []kmsg.TopicInfo) {
		for _, topic := range topics {
			if i, ok := slices.BinarySearchFunc(sized, topic.Name, byName); ok {
				topic.Partitions = sized[i].Partitions
			}
			info := kmsg.TopicInfo{
				Topic: topic.Name, NumPartitions: topic.Partitions,
				ReplicationFactor: topic.Replication,
			}
			for _, c := range topic.Configs {
				info.Configs = append(info.Configs, kmsg.TopicInfoConfig{Key: c.Key, Value: c.Value})
			}
			all = append(all, info)
		}
		return all
	}
	d := &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: t.Epoch}
	d.Subtopologies = []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{} // Java's client fails with null
	for _, s := range t.Subtopologies {
		d.Subtopologies = append(d.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: s.ID, SourceTopics: s.Sources, RepartitionSinkTopics: s.Sinks,
			StateChangelogTopics: infos(s.Changelogs), RepartitionSourceTopics: infos(s.Repartitions),
		})
	}
	return d
}

// describedStreamsMember leaves out the tasks that the member must give back, as Kafka does for these groups.
func describedStreamsMember(g *nextgen.Group, m *nextgen.Member) kmsg.StreamsGroupDescribeResponseGroupMember {
	d := kmsg.StreamsGroupDescribeResponseGroupMember{
		MemberID: m.ID, InstanceID: orNil(m.Instance), RackID: orNil(m.Rack), MemberEpoch: m.Epoch,
		ClientID: m.Client.ID, ClientHost: m.Client.Host,
		TopologyEpoch: m.Streams.TopologyEpoch, ProcessID: m.Streams.Process,
	}
	d.Assignment.ActiveTasks, d.Assignment.StandbyTasks = g.Topology.Tasks(nextgen.Partitions(m.Assigned))
	d.TargetAssignment.ActiveTasks, d.TargetAssignment.StandbyTasks = g.Topology.Tasks(m.TargetAssignment)
	if e := m.Streams.Endpoint; e != nil {
		d.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: e.Host, Port: e.Port}
	}
	for _, t := range m.Streams.Tags {
		tag := kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: t.Key, Value: t.Value}
		d.ClientTags = append(d.ClientTags, tag)
	}
	if m.Away {
		d.MemberEpoch = pauseEpoch
	}
	return d
}
