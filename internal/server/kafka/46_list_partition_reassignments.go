package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// ListPartitionReassignments: version 0. It lists all moves of topic partitions, whether they come from a client, an
// operator or the cluster itself.

func listPartitionReassignments(
	h *clusterRequests, ctx context.Context, r *wire.Request, req *kmsg.ListPartitionReassignmentsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	if err := h.authorizeCluster(r); err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
		return resp
	}
	img := h.newestImage(ctx)
	add := func(t *metadata.Topic, partitions []*metadata.Partition) {
		wt := kmsg.ListPartitionReassignmentsResponseTopic{Topic: t.Name}
		for _, mp := range partitions {
			if r := reassignmentOf(mp); r != nil {
				wt.Partitions = append(wt.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{
					Partition: mp.Partition, Replicas: r.replicas, AddingReplicas: r.adding,
					RemovingReplicas: r.removing,
				})
			}
		}
		if len(wt.Partitions) > 0 {
			resp.Topics = append(resp.Topics, wt)
		}
	}
	if req.Topics == nil {
		for t := range img.Topics() {
			add(t, t.Partitions)
		}
	}
	for i := range req.Topics {
		t := img.Topic(req.Topics[i].Topic)
		if t == nil {
			continue
		}
		var asked []*metadata.Partition
		for _, n := range req.Topics[i].Partitions {
			if mp, err := findPartition(t, n); err == nil {
				asked = append(asked, mp)
			}
		}
		add(t, asked)
	}
	return resp
}
