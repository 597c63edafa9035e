package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// AlterPartitionReassignments: versions 0 and 1. It stores on which nodes the replicas of partitions shall be, and
// returns. The replicas then move in the background. Without nodes, the partition's reassignment is cancelled.
//
//	v1  AllowReplicationFactorChange; earlier versions always allow it

func alterPartitionReassignments(
	h *clusterRequests, ctx context.Context, r *wire.Request, req *kmsg.AlterPartitionAssignmentsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	if err := h.authorizeCluster(r); err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), textOf(err)
		return resp
	}
	ctx, cancel := bounded(ctx, req.TimeoutMillis)
	defer cancel()
	img := h.cluster.Image()
	cmd := &metadata.AssignReplicas{}
	var slots []*kmsg.AlterPartitionAssignmentsResponseTopicPartition // of cmd.Groups
	named := map[*metadata.Partition]bool{}
	resp.Topics = make([]kmsg.AlterPartitionAssignmentsResponseTopic, len(req.Topics))
	for i := range req.Topics {
		rt, wt := &req.Topics[i], &resp.Topics[i]
		wt.Topic = rt.Topic
		wt.Partitions = make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, len(rt.Partitions))
		for j := range rt.Partitions {
			wp := &wt.Partitions[j]
			wp.Partition = rt.Partitions[j].Partition
			mp, err := h.wantedAssignment(img, rt.Topic, &rt.Partitions[j], req.AllowReplicationFactorChange)
			if err == nil && named[mp] {
				err = failf(kerr.InvalidRequest, "the partition is named more than once")
			}
			if err != nil {
				wp.ErrorCode, wp.ErrorMessage = h.code(r.Key, err), textOf(err)
				continue
			}
			named[mp] = true
			cmd.RaftGroups = append(cmd.RaftGroups, metadata.NewAssignment{
				RaftGroup: mp.RaftGroup, Nodes: toNodes(rt.Partitions[j].Replicas), Reason: "reassigned by a client",
			})
			slots = append(slots, wp)
		}
	}
	for groups := range slices.Chunk(cmd.RaftGroups, assignAtOnce) {
		h.submitAssignments(ctx, r, &metadata.AssignReplicas{RaftGroups: groups}, slots[:len(groups)])
		slots = slots[len(groups):]
	}
	return resp
}

// assignAtOnce is the number of partitions in one command. Its result must fit into an answer of the metadata leader.
const assignAtOnce = 1000

// wantedAssignment returns the partition that a client reassigns, or why it cannot. The metadata checks the nodes.
func (h *clusterRequests) wantedAssignment(
	img *metadata.Image, topic string, rp *kmsg.AlterPartitionAssignmentsRequestTopicPartition, anyFactor bool,
) (*metadata.Partition, error) {
	mp := img.TopicPartition(topic, rp.Partition)
	switch {
	case mp == nil:
		return nil, kerr.UnknownTopicOrPartition
	case rp.Replicas == nil && reassignmentOf(mp) == nil:
		return nil, kerr.NoReassignmentInProgress
	case rp.Replicas == nil:
		return mp, nil
	case len(rp.Replicas) == 0:
		return nil, failf(kerr.InvalidReplicaAssignment, "a partition needs at least one replica")
	}
	if err := checkReplicas(img, rp.Replicas); err != nil {
		return nil, err
	}
	if factor := len(mp.TargetNodes()); !anyFactor && len(rp.Replicas) != factor {
		return nil, failf(kerr.InvalidReplicationFactor,
			"the partition has %d replicas and would get %d, which the request does not allow", factor,
			len(rp.Replicas))
	}
	if why := img.MinReplication().Refusal(img, topic, mp, len(rp.Replicas)); why != "" {
		return nil, failf(kerr.PolicyViolation, "%s", why)
	}
	return mp, nil
}

// checkReplicas returns an error if a node is unknown or named twice.
func checkReplicas(img *metadata.Image, nodes []int32) error {
	for i, n := range nodes {
		switch {
		case img.Broker(ident.NodeID(n)) == nil:
			return failf(kerr.InvalidReplicaAssignment, "node %d is not in the cluster", n)
		case slices.Contains(nodes[:i], n):
			return failf(kerr.InvalidReplicaAssignment, "node %d is named twice; each replica needs a node of its own",
				n)
		}
	}
	return nil
}

func (h *clusterRequests) submitAssignments(
	ctx context.Context, r *wire.Request, cmd *metadata.AssignReplicas,
	slots []*kmsg.AlterPartitionAssignmentsResponseTopicPartition,
) {
	assigned, err := submit[metadata.AssignReplicasResult](ctx, h.commands, r.Client(), cmd)
	if err == nil && len(assigned.Errors) != len(cmd.RaftGroups) {
		err = errWrongResult(cmd, assigned)
	}
	for i, wp := range slots {
		perr := err
		if perr == nil && assigned.Errors[i] != nil {
			perr = assigned.Errors[i]
		}
		if perr != nil {
			wp.ErrorCode, wp.ErrorMessage = h.code(r.Key, perr), textOf(perr)
		}
	}
}
