package kafka

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/group/topology"
	"chronik/internal/server/wire"
)

// StreamsGroupHeartbeat: versions 0 and 1. It is the only request of a member of a Streams group (KIP-1071).
//
//	v1  the status for missing client tags
//
// As in Kafka 4.4, no member gets warm-up tasks.

// These values of an answer are Kafka's defaults. Only warm-up tasks would need those that a group has set.
const (
	taskOffsetIntervalMs  = 60_000
	acceptableRecoveryLag = 10_000
)

func streamsGroupHeartbeat(
	h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.StreamsGroupHeartbeatRequest, reply replyFunc,
) {
	b, malformed := streamsHeartbeat(req)
	malformed = cmp.Or(checkStreamsHeartbeat(req), malformed)
	h.sendHeartbeat(ctx, r, b, malformed, func(a group.HeartbeatAnswer, err error) {
		if a.Late {
			reply(nil)
			return
		}
		resp := req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
		resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{} // with null, the client keeps the last statuses
		if a.Expected != nil {
			ours, theirs := a.Expected.Topology, b.Streams.Topology.Topology
			h.streams.refused(r, req.Group, ours, theirs)
			err = failf(a.Err, "the topology can change only while the group has no members, but %s",
				ours.Difference(theirs))
		}
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
			reply(resp)
			return
		}
		resp.MemberID, resp.MemberEpoch = b.Member, answeredEpoch(b, a)
		if s := a.Layout.Status; s != nil {
			detail := h.streams.notReady(ctx, r, req.Group, a.Layout)
			a.Statuses = append(a.Statuses, topology.Status{Code: s.Code, Detail: detail})
		}
		for _, s := range a.Statuses {
			if s.Code != topology.MissingClientTags || req.Version >= 1 {
				resp.Status = append(resp.Status,
					kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: s.Code, StatusDetail: s.Detail})
			}
		}
		if req.ShutdownApplication || (a.Group != nil && a.Group.Shutdown != "") {
			h.streams.shuttingDown(req.Group)
		}
		if a.Group != nil {
			if req.MemberEpoch == 0 && len(a.Group.Members) == 1 {
				h.streams.restarted(req.Group)
			}
			answerStreamsMember(req, a, resp)
		}
		reply(resp)
	})
}

func answerStreamsMember(
	req *kmsg.StreamsGroupHeartbeatRequest, a group.HeartbeatAnswer, resp *kmsg.StreamsGroupHeartbeatResponse,
) {
	resp.HeartbeatIntervalMillis = int32(a.Interval.Milliseconds())
	resp.TaskOffsetIntervalMillis, resp.AcceptableRecoveryLag = taskOffsetIntervalMs, acceptableRecoveryLag
	if a.Assign {
		resp.ActiveTasks, resp.StandbyTasks = a.Group.Topology.Tasks(nextgen.Partitions(a.Member.Assigned))
		resp.WarmupTasks = []kmsg.TaskIDs{}
	}
	resp.EndpointInformationEpoch = a.Group.EndpointEpoch
	// The epoch in a join may be that of a group that was deleted or restored since.
	if req.MemberEpoch == 0 || req.EndpointInformationEpoch != a.Group.EndpointEpoch {
		resp.PartitionsByUserEndpoint = partitionsByEndpoint(a.Group)
	}
}

// partitionsByEndpoint returns the partitions whose state each member with an endpoint can be asked for.
func partitionsByEndpoint(g *nextgen.Group) []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	type (
		activeTopic  = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
		standbyTopic = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
	)
	inputs := func(tasks []kmsg.TaskIDs) (topics []activeTopic) {
		byName := g.InputsOf(tasks)
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			topics = append(topics, activeTopic{Topic: name, Partitions: byName[name]})
		}
		return topics
	}
	all := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}
	for _, m := range g.Members {
		if m.Streams.Endpoint == nil {
			continue
		}
		active, standby := g.Topology.Tasks(nextgen.Partitions(m.Assigned))
		e := kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{
			UserEndpoint:     kmsg.Endpoint{Host: m.Streams.Endpoint.Host, Port: m.Streams.Endpoint.Port},
			ActivePartitions: inputs(active),
		}
		for _, t := range inputs(standby) {
			e.StandbyPartitions = append(e.StandbyPartitions, standbyTopic(t))
		}
		all = append(all, e)
	}
	return all
}

// streamsHeartbeat converts a request. The error is the fault of its topology, or nil.
func streamsHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest) (*group.NextGenHeartbeat, error) {
	s := &nextgen.StreamsRequest{Shutdown: req.ShutdownApplication}
	b := &group.NextGenHeartbeat{Group: req.Group, Kind: nextgen.Streams, Request: nextgen.Request{
		Member: req.MemberID, Epoch: req.MemberEpoch, Instance: orEmpty(req.InstanceID), Rack: orEmpty(req.RackID),
		RebalanceMs: req.RebalanceTimeoutMillis, Streams: s,
	}}
	s.Process = orEmpty(req.ProcessID)
	if e := req.UserEndpoint; e != nil {
		s.Endpoint = &nextgen.Endpoint{Host: e.Host, Port: e.Port}
	}
	if req.ClientTags != nil {
		s.Tags = make([]nextgen.Tag, len(req.ClientTags))
		for i, t := range req.ClientTags {
			s.Tags[i] = nextgen.Tag{Key: t.Key, Value: t.Value}
		}
	}
	if req.ActiveTasks != nil {
		active := appendTasks([]nextgen.Partition{}, req.ActiveTasks, false)
		b.Owned = inOrder(appendTasks(active, req.StandbyTasks, true))
	}
	if req.Topology == nil {
		return b, nil
	}
	t, err := topology.New(req.Topology)
	switch {
	case errors.Is(err, topology.ErrExpression):
		return b, failf(kerr.InvalidRequest, "%v", err)
	case err != nil:
		return b, failf(kerr.StreamsInvalidTopology, "%v", err)
	case t.Epoch < 0:
		return b, failf(kerr.StreamsInvalidTopology, "the topology's epoch is %d", t.Epoch)
	}
	s.Topology, s.TopologyEpoch = nextgen.NewTopology(t), t.Epoch
	for _, o := range req.TaskOffsets {
		if _, known := t.Index(o.SubtopologyID); known && o.Partition >= 0 { // the disk may have older tasks, too
			s.Stored = append(s.Stored, nextgen.Task(o.SubtopologyID, o.Partition, false))
		}
	}
	s.Stored = inOrder(s.Stored)
	return b, nil
}

func appendTasks(all []nextgen.Partition, tasks []kmsg.TaskIDs, standby bool) []nextgen.Partition {
	for _, of := range tasks {
		id := nextgen.Task(of.SubtopologyID, 0, standby).Topic
		for _, n := range of.Partitions {
			all = append(all, nextgen.Partition{Topic: id, Number: n})
		}
	}
	return all
}

// checkStreamsHeartbeat returns the fault in those fields that the heartbeats of share groups lack, or nil.
func checkStreamsHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest) error {
	names := []string{orEmpty(req.ProcessID)}
	if req.UserEndpoint != nil {
		names = append(names, req.UserEndpoint.Host)
	}
	for _, t := range req.ClientTags {
		names = append(names, t.Key, t.Value)
	}
	joins, listed := req.MemberEpoch == 0, req.ActiveTasks != nil
	switch {
	case isBlank(req.InstanceID) || isBlank(req.RackID):
		return failf(kerr.InvalidRequest, "the instance id or the rack is empty")
	case req.MemberEpoch < pauseEpoch:
		return failf(kerr.InvalidRequest, "the member's epoch is %d", req.MemberEpoch)
	case joins && req.RebalanceTimeoutMillis < 0:
		return failf(kerr.InvalidRequest, "a join needs a rebalance timeout")
	case listed != (req.StandbyTasks != nil) || listed != (req.WarmupTasks != nil):
		return failf(kerr.InvalidRequest, "a heartbeat needs all three lists of tasks, or none")
	case joins && (!listed || len(req.ActiveTasks)+len(req.StandbyTasks)+len(req.WarmupTasks) > 0):
		return failf(kerr.InvalidRequest, "a join needs three empty lists of tasks")
	case joins != (req.Topology != nil):
		return failf(kerr.InvalidRequest, "a join needs a topology, and no other heartbeat may have one")
	case slices.ContainsFunc(names, func(name string) bool { return len(name) > nextgen.MaxString }):
		return failf(kerr.InvalidRequest, "the process id, the host or a tag has more than %d bytes", nextgen.MaxString)
	}
	return nil
}
