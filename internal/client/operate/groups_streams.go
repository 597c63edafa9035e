package operate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// streamsGroup is a Streams group with the topics in its topology.
type streamsGroup struct {
	detail            *adminapi.GroupDetail
	sources, internal []string
}

func (c *Cluster) describeStreams(ctx context.Context, groups []string) answers[*adminapi.GroupDetail] {
	all := answers[*adminapi.GroupDetail]{}
	for name, g := range c.streamsGroups(ctx, groups) {
		all.set(name, g.value.detail, g.err)
	}
	return all
}

// streamsGroups finds the coordinators itself, because the client cannot route this request.
func (c *Cluster) streamsGroups(ctx context.Context, groups []string) answers[streamsGroup] {
	all, at := answers[streamsGroup]{}, map[int32][]string{}
	for _, found := range c.adm.FindGroupCoordinators(ctx, groups...).Sorted() {
		if found.Err != nil {
			all.set(found.Name, streamsGroup{}, found.Err)
		} else {
			at[found.NodeID] = append(at[found.NodeID], found.Name)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(at)) {
		all.complete(at[node], c.describeStreamsAt(ctx, node, at[node], all))
	}
	return all.complete(groups, nil)
}

// describeStreamsAt adds the groups of one coordinator to all.
func (c *Cluster) describeStreamsAt(ctx context.Context, node int32, groups []string, all answers[streamsGroup]) error {
	answer, err := c.client.Broker(int(node)).RetriableRequest(ctx, &kmsg.StreamsGroupDescribeRequest{Groups: groups})
	if err != nil {
		return err
	}
	described := answer.(*kmsg.StreamsGroupDescribeResponse).Groups
	var names []string
	for i := range described {
		_, read := inputsOf(&described[i])
		names = append(names, read...)
	}
	var topics kadm.TopicDetails
	if len(names) > 0 {
		slices.Sort(names)
		if topics, err = c.adm.ListTopics(ctx, slices.Compact(names)...); err != nil {
			return err
		}
	}
	for i := range described {
		g := &described[i]
		all.set(g.Group, streamsGroupOf(g, node, topics), kerr.ErrorForCode(g.ErrorCode))
	}
	return nil
}

// inputsOf returns the topics that each subtopology of a group reads, and all of them in order.
func inputsOf(g *kmsg.StreamsGroupDescribeResponseGroup) (of map[string][]string, all []string) {
	if g.Topology == nil || len(g.Members) == 0 {
		return nil, nil
	}
	of = map[string][]string{}
	for _, s := range g.Topology.Subtopologies {
		of[s.SubtopologyID] = slices.Clone(s.SourceTopics)
		for _, t := range s.RepartitionSourceTopics {
			of[s.SubtopologyID] = append(of[s.SubtopologyID], t.Topic)
		}
	}
	all = slices.Concat(slices.Collect(maps.Values(of))...)
	slices.Sort(all)
	return of, slices.Compact(all)
}

func streamsGroupOf(g *kmsg.StreamsGroupDescribeResponseGroup, node int32, topics kadm.TopicDetails) streamsGroup {
	group := streamsGroup{detail: streamsDetail(g, node, topics)}
	if g.Topology == nil {
		return group
	}

	for _, s := range g.Topology.Subtopologies {
		group.sources = append(group.sources, s.SourceTopics...)
		for _, t := range slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics) {
			group.internal = append(group.internal, t.Topic)
		}
	}
	return group
}

func streamsDetail(
	g *kmsg.StreamsGroupDescribeResponseGroup, node int32, topics kadm.TopicDetails,
) *adminapi.GroupDetail {
	inputs, read := inputsOf(g)
	var members []adminapi.Member
	for _, m := range g.Members {
		row := adminapi.Member{
			Member: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost, Instance: valueOf(m.InstanceID),
			Rack: valueOf(m.RackID), Topics: read, Assignment: adminapi.Assignment{}, Epoch: &m.MemberEpoch,
			Tasks: &adminapi.Tasks{
				Process:       m.ProcessID,
				Active:        tasksOf(m.Assignment.ActiveTasks),
				Standby:       tasksOf(m.Assignment.StandbyTasks),
				TargetActive:  tasksOf(m.TargetAssignment.ActiveTasks),
				TargetStandby: tasksOf(m.TargetAssignment.StandbyTasks),
			},
		}
		// A task reads the partition with its number in each input that has so many.
		for subtopology, numbers := range row.Tasks.Active {
			for _, topic := range inputs[subtopology] {
				n, _ := slices.BinarySearch(numbers, int32(len(topics[topic].Partitions)))
				assign(row.Assignment, topic, numbers[:n])
			}
		}
		members = append(members, row)
	}
	detail := &adminapi.GroupDetail{
		Group: g.Group, Kind: adminapi.KindStreams, State: g.State, Protocol: valueOf(g.AssignorName),
		Coordinator: node, Epochs: &adminapi.Epochs{Group: g.Epoch, Assignment: g.AssignmentEpoch},
	}
	if problems := detailOf(&g.UnknownTags); len(problems) > 0 {
		detail.Problems = strings.Split(string(problems), "\n")
	}
	return withMembers(detail, members)
}

func tasksOf(from []kmsg.TaskIDs) adminapi.Assignment {
	a := adminapi.Assignment{}
	for _, t := range from {
		assign(a, t.SubtopologyID, t.Partitions)
	}
	return a
}

// allStreamsGroups describes the Streams groups whose coordinators answer soon. The error names the others.
func (c *Cluster) allStreamsGroups(ctx context.Context) (described answers[streamsGroup], _ error) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	groups, missing, failed := c.listGroups(ctx)
	maps.DeleteFunc(groups, func(_ string, g adminapi.Group) bool { return g.Kind != adminapi.KindStreams })
	if len(groups) > 0 {
		described = askAboutAll(ctx, c, slices.Sorted(maps.Keys(groups)), (*Cluster).streamsGroups)
	}
	return described, cmp.Or(failed, missing)
}

// StreamsWarnings names the Streams groups that are harmed if the topics are deleted, or else get more partitions. It
// knows only the groups that the user may describe. A coordinator that does not answer soon causes a warning.
func (c *Cluster) StreamsWarnings(ctx context.Context, deleted bool, topics ...string) (warnings []string) {
	if len(topics) == 0 {
		return nil
	}
	described, failed := c.allStreamsGroups(ctx)

	for _, name := range slices.Sorted(maps.Keys(described)) {
		if err := described[name].err; isSilent(err) {
			failed = cmp.Or(failed, groupError(name, err))
		}
		g := described[name].value
		for _, topic := range topics {
			harm := "its internal topics may not fit any more, and then it stops until it is reset"
			switch {
			case !slices.Contains(g.sources, topic) && !slices.Contains(g.internal, topic):
				continue
			case deleted && slices.Contains(g.internal, topic):
				harm = "the topic is created again, empty, and the state in it is lost"
			case deleted:
				harm = "it cannot run without this topic"
			case len(g.internal) == 0:
				continue
			}
			warnings = append(warnings, fmt.Sprintf("the Streams group %s uses %s: %s", name, topic, harm))
		}
	}
	if failed != nil {
		warnings = append(warnings, "not all Streams groups could be checked: "+kafkaerr.Text(failed))
	}
	return warnings
}
