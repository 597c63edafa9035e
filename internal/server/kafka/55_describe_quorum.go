package kafka

import (
	"context"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// DescribeQuorum: versions 0 to 2. It describes the metadata group in the view of its leader. Learners are Kafka's
// observers. The offsets are Raft's indexes plus 1, because Kafka names the end of a log.
//
//	v1  times. A replica that is connected has fetched now. If it also has all entries, it has caught up now
//	v2  the directory ids, and the voters' addresses for Raft

// quorumTopic is Kafka's name of the metadata's log, which has one partition.
const quorumTopic = "__cluster_metadata"

func describeQuorum(
	h *clusterRequests, ctx context.Context, r *wire.Request, req *kmsg.DescribeQuorumRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	if err := h.authorizeCluster(r); err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), textOf(err)
		return resp
	}
	// As in Kafka, a request for anything but exactly this partition fails as a whole.
	valid := len(req.Topics) == 1 && req.Topics[0].Topic == quorumTopic &&
		len(req.Topics[0].Partitions) == 1 && req.Topics[0].Partitions[0].Partition == 0
	for _, t := range req.Topics {
		wt := kmsg.DescribeQuorumResponseTopic{Topic: t.Topic}
		wt.Partitions = make([]kmsg.DescribeQuorumResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			wt.Partitions[i].Partition, wt.Partitions[i].ErrorCode = p.Partition, kerr.UnknownTopicOrPartition.Code
			wt.Partitions[i].ErrorMessage = textOf(kerr.UnknownTopicOrPartition)
		}
		resp.Topics = append(resp.Topics, wt)
	}
	if valid {
		wp := &resp.Topics[0].Partitions[0]
		q, err := h.metaQuorum(ctx)
		wp.ErrorCode, wp.ErrorMessage, wp.LeaderID = h.code(r.Key, err), textOf(err), -1
		if err == nil {
			resp.Nodes = showQuorum(h.cluster.Image(), q, h.wall().UnixMilli(), wp)
		}
	}
	return resp
}

// metaQuorum asks the leader of the metadata group. After an error, Kafka's clients ask again.
func (h *clusterRequests) metaQuorum(ctx context.Context) (leaders.Quorum, error) {
	leader, _, ok := h.cluster.Leader(ident.MetaRaftGroup)
	if !ok {
		return leaders.Quorum{}, failf(kerr.NotLeaderForPartition, "the metadata has no leader")
	}
	q, err := h.others.MetaQuorum(ctx, leader)
	switch {
	case err != nil:
		return q, failf(kerr.NotLeaderForPartition, "node %d leads the metadata and does not answer: %v", leader, err)
	case len(q.Replicas) == 0:
		return q, failf(kerr.NotLeaderForPartition, "node %d has stopped leading the metadata", leader)
	}
	return q, nil
}

// showQuorum fills the partition, and returns the addresses of the voters.
func showQuorum(
	img *metadata.Image, q leaders.Quorum, now int64, wp *kmsg.DescribeQuorumResponseTopicPartition,
) (nodes []kmsg.DescribeQuorumResponseNode) {
	leader := q.Replicas[0]
	wp.LeaderID, wp.LeaderEpoch, wp.HighWatermark = int32(leader.Node), int32(q.Term), int64(q.Commit)+1
	for _, r := range q.Replicas {
		state := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		state.ReplicaID, state.LogEndOffset = int32(r.Node), int64(r.Match)+1
		if r.Match == 0 {
			state.LogEndOffset = -1 // it has not answered this leader yet
		}
		if known := img.Meta.Replica(r.ID); known != nil {
			state.ReplicaDirectoryID = known.DirectoryID
		}
		if r.Connected {
			state.LastFetchTimestamp = now
		}
		if r.Connected && r.Match >= leader.Match {
			state.LastCaughtUpTimestamp = now
		}
		if r.Learner {
			wp.Observers = append(wp.Observers, state)
		} else {
			wp.CurrentVoters = append(wp.CurrentVoters, state)
		}
	}
	// A node can have two voters while its disk is replaced. Java's client fails if it has two addresses.
	for _, b := range img.JoinedBrokers() {
		votes := slices.ContainsFunc(q.Replicas, func(r leaders.Replica) bool { return r.Node == b.Node && !r.Learner })
		if host, port, err := net.SplitHostPort(b.RaftAddr); err == nil && votes {
			number, _ := strconv.ParseUint(port, 10, 16) // the node has checked it
			nodes = append(nodes, kmsg.DescribeQuorumResponseNode{
				NodeID:    int32(b.Node),
				Listeners: []kmsg.DescribeQuorumResponseNodeListener{{Name: "RAFT", Host: host, Port: uint16(number)}},
			})
		}
	}
	return nodes
}
