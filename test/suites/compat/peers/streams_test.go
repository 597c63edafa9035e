//go:build long

package peers

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

type (
	streamsHeartbeat = kmsg.StreamsGroupHeartbeatRequest
	subtopology      = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
)

// assignmentDelayed is the status of a member that waits for its first assignment.
const assignmentDelayed = 5

// thread is a member of a Streams group. Its topology reads the story's topic and has one store.
type thread struct {
	s         *story
	conn      *conn
	group, id string
	epoch     int32
	active    []kmsg.TaskIDs
}

func (s *story) thread(group, id string) *thread {
	return &thread{s: s, conn: dial(s.t, s.addr), group: group, id: id, active: []kmsg.TaskIDs{}}
}

// heartbeat sends a join while the member has no epoch, and later its tasks. It follows the answer.
func (m *thread) heartbeat(changes ...func(*streamsHeartbeat)) *kmsg.StreamsGroupHeartbeatResponse {
	m.s.t.Helper()
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = m.group, m.id, m.epoch
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = m.active, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if m.epoch == 0 {
		req.RebalanceTimeoutMillis, req.ProcessID = 300_000, &m.id
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []subtopology{{
			SubtopologyID: "0", SourceTopics: []string{m.s.name},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: m.group + "-changelog"}},
		}}}
	}
	for _, change := range changes {
		change(req)
	}
	resp := m.s.askOver(m.conn, 0, req).(*kmsg.StreamsGroupHeartbeatResponse)
	if resp.ErrorCode == 0 {
		m.epoch = resp.MemberEpoch
		if resp.ActiveTasks != nil {
			m.active = resp.ActiveTasks
		}
	}
	return resp
}

// try notes the error and the statuses of an answer. It leaves out the status that depends on the time.
func (m *thread) try(step string, changes ...func(*streamsHeartbeat)) {
	m.s.t.Helper()
	resp := m.heartbeat(changes...)
	var statuses []int8
	for _, status := range resp.Status {
		if status.StatusCode != assignmentDelayed {
			statuses = append(statuses, status.StatusCode)
		}
	}
	slices.Sort(statuses)
	m.s.note(step, "%s, statuses %v", codeName(resp.ErrorCode), statuses)
}

func countTasks(tasks []kmsg.TaskIDs) (n int) {
	for _, of := range tasks {
		n += len(of.Partitions)
	}
	return n
}

// settle sends heartbeats until the member has n tasks, and confirms them.
func (m *thread) settle(n int) {
	m.s.t.Helper()
	m.s.await(fmt.Sprintf("%s has %d tasks", m.id, n), func() bool {
		had := countTasks(m.active)
		testkit.NoErr(m.s.t, kerr.ErrorForCode(m.heartbeat().ErrorCode))
		return had == n && countTasks(m.active) == n
	})
}

func (s *story) describeStreams(step, group string) {
	s.t.Helper()
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{group}}
	g := s.ask(0, req).(*kmsg.StreamsGroupDescribeResponse).Groups[0]
	var parts []string
	for _, m := range g.Members {
		parts = append(parts, fmt.Sprintf("{%s in process %s, has %d, target %d, epoch %s}", m.MemberID, m.ProcessID,
			countTasks(m.Assignment.ActiveTasks), countTasks(m.TargetAssignment.ActiveTasks),
			epochBeside(m.MemberEpoch, g.AssignmentEpoch)))
	}
	slices.Sort(parts)
	if g.Topology != nil {
		for _, sub := range g.Topology.Subtopologies {
			store := sub.StateChangelogTopics[0]
			parts = append(parts, fmt.Sprintf("{%v to %s with %d partitions}", sub.SourceTopics, store.Topic,
				store.NumPartitions))
		}
	}
	s.note(step, "%s, state %q, %v", codeName(g.ErrorCode), g.State, parts)
}

func streamsMembers(s *story) {
	s.describeStreams("an unknown group", s.name)
	a, b := s.thread(s.name, "a"), s.thread(s.name, "b")
	a.try("join before the internal topic exists")
	a.settle(2)
	s.describeStreams("one member", s.name)
	s.list("list", "streams")
	b.try("another topology", func(r *streamsHeartbeat) { r.Topology.Subtopologies[0].StateChangelogTopics = nil })
	b.try("a newer topology", func(r *streamsHeartbeat) { r.Topology.Epoch = 1 })
	b.try("the same topology")
	a.settle(1)
	b.settle(1)
	s.describeStreams("two members", s.name)
	a.try("an unknown task", func(r *streamsHeartbeat) {
		r.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{2}}}
	})
	a.try("an epoch of the future", func(r *streamsHeartbeat) { r.MemberEpoch += 10 })
	a.try("an unknown member", func(r *streamsHeartbeat) { r.MemberID = "c" })
	s.commit("commit", 9, a.id, a.epoch, a.active[0].Partitions...)
	s.deleteGroup("delete with members")
	b.try("ask for a shutdown", func(r *streamsHeartbeat) { r.ShutdownApplication = true })
	a.try("hear of the shutdown")
	for _, m := range []*thread{a, b} {
		m.heartbeat(func(r *streamsHeartbeat) { r.MemberEpoch = -1 })
	}
	s.describeStreams("no members", s.name)
	s.deleteGroup("delete without members")
}

// wrongTopologies has a group for each join.
func wrongTopologies(s *story) {
	_, err := kadm.NewClient(s.client).CreateTopic(s.t.Context(), 3, 1, nil, "three-partitions")
	testkit.NoErr(s.t, err)
	s.await("the node knows the topic", func() bool {
		ends, err := kadm.NewClient(s.client).ListEndOffsets(s.t.Context(), "three-partitions")
		return err == nil && ends.Error() == nil
	})
	for i, c := range []struct {
		step   string
		change func(*subtopology)
	}{
		{"a missing source", func(t *subtopology) { t.SourceTopics = []string{"absent"} }},
		{"an invalid name", func(t *subtopology) { t.SourceTopics = []string{"a/b"} }},
		{"a source of the cluster", func(t *subtopology) { t.SourceTopics = []string{"__consumer_offsets"} }},
		{"an expression", func(t *subtopology) { t.SourceTopicRegex = []string{"t.*"} }},
		{"a large changelog", func(t *subtopology) { t.StateChangelogTopics[0].Topic = "three-partitions" }},
		{"a changelog with a size", func(t *subtopology) { t.StateChangelogTopics[0].NumPartitions = 2 }},
		{"a join of unequal topics", func(t *subtopology) {
			t.SourceTopics = append(t.SourceTopics, "three-partitions")
			t.CopartitionGroups = []kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup{
				{SourceTopics: []int16{0, 1}},
			}
		}},
	} {
		s.thread(fmt.Sprint(s.name, i), "a").try(c.step, func(r *streamsHeartbeat) {
			c.change(&r.Topology.Subtopologies[0])
		})
	}
	s.thread(s.name, "a").try("no topology", func(r *streamsHeartbeat) { r.Topology = nil })
	s.thread(s.name, "a").try("no lists of tasks", func(r *streamsHeartbeat) { r.StandbyTasks = nil })
}
