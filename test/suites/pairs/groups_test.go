//go:build integration

package pairs

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// member is a member of a consumer group, a share group or a Streams group.
type member struct {
	*cluster
	// kind begins the names of its settings.
	kind, group, id string
	epoch           int32
	assigned        []int32 // the partitions of the jobs
	standby         []kmsg.TaskIDs
	interval        time.Duration
	lastHeartbeat   time.Time
}

const leaveEpoch = -1

func (m *member) duration(name string) time.Duration {
	return time.Duration(m.number(groupScope, m.kind+"."+name)) * time.Millisecond
}

// heartbeat joins the group if the member is new, or if its session has expired.
func (m *member) heartbeat() {
	m.t.Helper()
	send := map[string]func(int) error{"consumer": m.sendConsumer, "share": m.sendShare, "streams": m.sendStreams}
	session, leaves := m.duration("session.timeout.ms"), m.epoch == leaveEpoch

	err := m.atCoordinator(groupCoordinator, m.group, send[m.kind])
	if errors.Is(err, kerr.UnknownMemberID) && time.Since(m.lastHeartbeat) > session {
		m.events[memberExpired] = true
		if leaves {
			return
		}
		m.epoch, m.assigned, m.standby = 0, nil, nil
		err = m.atCoordinator(groupCoordinator, m.group, send[m.kind])
	}
	if err != nil {
		m.t.Fatalf("the heartbeat of %s in %s, %v after its last: %v", m.id, m.group, time.Since(m.lastHeartbeat), err)
	}

	m.lastHeartbeat = time.Now()
	if !leaves && (m.interval <= 0 || m.interval >= session || m.interval > m.duration("heartbeat.interval.ms")) {
		m.t.Fatalf("%s in %s gets a heartbeat interval of %v", m.id, m.group, m.interval)
	}
}

func (m *member) leave() {
	m.epoch = leaveEpoch
	m.heartbeat()
}

// accept takes the fields that all three responses have.
func (m *member) accept(code int16, message *string, epoch, intervalMillis int32) error {
	if code == 0 {
		m.epoch, m.interval = epoch, time.Duration(intervalMillis)*time.Millisecond
	}
	return errorOf(code, message)
}

func (m *member) sendConsumer(node int) error {
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: m.group, MemberID: m.id, MemberEpoch: m.epoch, RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: []string{string(jobsTopic)}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	if len(m.assigned) > 0 {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: m.jobsID, Partitions: m.assigned}}
	}

	resp := m.request(node, req).(*kmsg.ConsumerGroupHeartbeatResponse)
	if resp.Assignment != nil {
		m.assigned = nil
		for _, t := range resp.Assignment.Topics {
			m.assigned = append(m.assigned, t.Partitions...)
		}
	}
	return m.accept(resp.ErrorCode, resp.ErrorMessage, resp.MemberEpoch, resp.HeartbeatIntervalMillis)
}

func (m *member) sendShare(node int) error {
	resp := m.request(node, &kmsg.ShareGroupHeartbeatRequest{
		Version: 1, GroupID: m.group, MemberID: m.id, MemberEpoch: m.epoch,
		SubscribedTopicNames: []string{string(jobsTopic)},
	}).(*kmsg.ShareGroupHeartbeatResponse)
	if resp.Assignment != nil {
		m.assigned = nil
		for _, t := range resp.Assignment.TopicPartitions {
			m.assigned = append(m.assigned, t.Partitions...)
		}
	}
	return m.accept(resp.ErrorCode, resp.ErrorMessage, resp.MemberEpoch, resp.HeartbeatIntervalMillis)
}

func (m *member) sendStreams(node int) error {
	req := &kmsg.StreamsGroupHeartbeatRequest{
		Version: 1, Group: m.group, MemberID: m.id, MemberEpoch: m.epoch, ProcessID: &m.id,
		RebalanceTimeoutMillis: 60_000, ActiveTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
		StandbyTasks: append([]kmsg.TaskIDs{}, m.standby...),
	}
	if len(m.assigned) > 0 {
		req.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: m.assigned}}
	}
	if m.epoch == 0 {
		// The source is its own changelog, as for a table. So the tasks have state, and need no further topic.
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
				SubtopologyID: "0", SourceTopics: []string{string(jobsTopic)},
				StateChangelogTopics: []kmsg.TopicInfo{{Topic: string(jobsTopic)}},
			}},
		}
	}

	resp := m.request(node, req).(*kmsg.StreamsGroupHeartbeatResponse)
	if resp.ActiveTasks != nil {
		m.assigned, m.standby = nil, resp.StandbyTasks
		for _, t := range resp.ActiveTasks {
			m.assigned = append(m.assigned, t.Partitions...)
		}
	}
	return m.accept(resp.ErrorCode, resp.ErrorMessage, resp.MemberEpoch, resp.HeartbeatIntervalMillis)
}

// awaitAssignment reports whether the members get all partitions in time, and each of them at least one.
func awaitAssignment(limit time.Duration, members ...*member) bool {
	pause := min(100*time.Millisecond, members[0].duration("session.timeout.ms"))
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(pause) {
		var all []int32
		for _, m := range members {
			m.heartbeat()
			all = append(all, m.assigned...)
		}

		slices.Sort(all)
		distinct := len(slices.Compact(slices.Clone(all)))
		if m := members[0]; distinct < len(all) && m.kind != "share" {
			m.t.Fatalf("two members of %s have the same partition: %v", m.group, all)
		}
		isIdle := func(m *member) bool { return m.assigned == nil }
		if distinct == jobPartitions && !slices.ContainsFunc(members, isIdle) {
			return true
		}
	}
	return false
}

// joinTwo returns two members that share the partitions.
func joinTwo(c *cluster, kind, group string) (first, second *member) {
	first = &member{cluster: c, kind: kind, group: group, id: "first"}
	second = &member{cluster: c, kind: kind, group: group, id: "second"}
	if kind == "streams" && first.duration("initial.rebalance.delay.ms") > time.Minute {
		if awaitAssignment(300*time.Millisecond, first, second) {
			c.t.Fatal("the Streams group does not wait for its initial delay")
		}
		c.change(groupScope, "streams.initial.rebalance.delay.ms", "0")
	}

	// Without an initial delay, the first member gets all, and the second one waits for the next assignment.
	if awaitAssignment(2*time.Second, first, second) {
		return first, second
	}
	if interval := kind + ".assignment.interval.ms"; first.duration("assignment.interval.ms") > time.Minute {
		c.change(groupScope, interval, "0")
	}
	if !awaitAssignment(3*time.Second, first, second) {
		c.t.Fatalf("the members of %s have the partitions %v and %v", group, first.assigned, second.assigned)
	}
	return first, second
}

func checkStreamsGroup(c *cluster) {
	first, second := joinTwo(c, "streams", streamsGroup)
	if len(first.standby)+len(second.standby) > 0 && c.number(groupScope, "streams.num.standby.replicas") == 0 {
		c.t.Errorf("the members have the standby tasks %v and %v", first.standby, second.standby)
	}
}

// consumer reads the jobs with read_committed, and commits its offsets.
type consumer struct {
	*member
	log       *jobLog
	positions [jobPartitions]int64
	committed bool
}

func newConsumer(c *cluster, log *jobLog) *consumer {
	first, second := joinTwo(c, "consumer", consumerGroup)
	second.leave()
	return &consumer{member: first, log: log}
}

func (c *consumer) consume() {
	c.t.Helper()
	if c.committed {
		c.checkOffsets()
	}
	topic := kmsg.OffsetCommitRequestTopic{Topic: string(jobsTopic)}
	for p := range int32(jobPartitions) {
		c.positions[p] = c.log.readJobs(p, c.positions[p], readCommitted)
		topic.Partitions = append(topic.Partitions,
			kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: c.positions[p], LeaderEpoch: -1})
	}

	c.heartbeat()
	req := &kmsg.OffsetCommitRequest{
		Version: 9, Group: c.group, MemberID: c.id, Generation: c.epoch, Topics: []kmsg.OffsetCommitRequestTopic{topic},
	}
	testkit.NoErr(c.t, c.atCoordinator(groupCoordinator, c.group, func(node int) (err error) {
		for _, p := range c.request(node, req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions {
			err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
		}
		return err
	}))
	c.committed = true
}

func (c *consumer) checkOffsets() {
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: c.group}
	testkit.NoErr(c.t, c.atCoordinator(groupCoordinator, c.group, func(node int) error {
		resp := c.request(node, req).(*kmsg.OffsetFetchResponse)
		var stored [jobPartitions]int64
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				stored[p.Partition] = p.Offset
			}
		}
		if resp.ErrorCode == 0 && stored != c.positions {
			return fmt.Errorf("the committed offsets are %v, want %v", stored, c.positions)
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	}))
}
