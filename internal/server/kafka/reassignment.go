package kafka

import (
	"context"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// reassignment is the stored move of a partition in the form in which Kafka shows it.
type reassignment struct {
	// replicas are the wanted nodes, the preferred leader first, and behind them those of removing. Kafka's tools
	// take the partition for moved as soon as its replicas are the wanted ones. So they must not be before the end.
	replicas         []int32
	adding, removing []int32
}

// reassignmentOf returns the reassignment of a partition, or nil if there is none. A cancelled move is none: its new
// replicas leave without ever having been voters.
func reassignmentOf(mp *metadata.Partition) *reassignment {
	now, wanted := mp.ReplicaNodes(), mp.TargetNodes()
	r := &reassignment{adding: without(wanted, now), removing: without(now, wanted)}
	if len(r.adding)+len(r.removing) == 0 {
		return nil
	}
	r.replicas = append(fromNodes(wanted), r.removing...)
	return r
}

// newestImage returns this node's Image after it has become as new as the cluster's metadata. Kafka's tools send each
// request to another node and take a reassignment that is missing in the answer for finished. If the metadata group
// does not answer, no reassignment can begin or end either, so the Image is returned as it is.
func (h *clusterRequests) newestImage(ctx context.Context) *metadata.Image {
	ctx, cancel := context.WithTimeout(ctx, newestImageWait)
	defer cancel()
	if err := h.cluster.ReadMetadata(ctx); err != nil {
		h.log.Warn("reassignments are read from metadata that may be old", "err", err)
	}
	return h.cluster.Image()
}

// newestImageWait is less than the time after which clients give up.
const newestImageWait = 5 * time.Second

// without returns the nodes of a that are not in b, in order of id.
func without(a, b []ident.NodeID) []int32 {
	rest := []int32{}
	for _, n := range a {
		if !slices.Contains(b, n) {
			rest = append(rest, int32(n))
		}
	}
	slices.Sort(rest)
	return rest
}

// fromNodes returns nodes in the form of Kafka's responses.
func fromNodes(nodes []ident.NodeID) []int32 {
	ids := make([]int32, len(nodes))
	for i, n := range nodes {
		ids[i] = int32(n)
	}
	return ids
}
