package admin

import (
	"context"
	"slices"
	"strconv"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

var clusterRoutes = []route{
	handle(withNode, getCluster),
	handle(withNode, listReplicas),
	handle(withNode, listTransfers),
	handle(withNode, getState),
	handle(withNode, getDigest),
	handle(withNode, listMoves),
	handle(withNode, rebalance),
	handle(withNode, speedUp),
	handle(withNode, drainNode),
	handle(withNode, setMaintenance),
	handle(withNode, getMaintenance),
	handle(withNode, checkStop),
	handle(withNode, removeNode),
	handle(withNode, releaseTopics),
	handle(withNode, getUpgrade),
	handle(withNode, holdUpgrade),
	handle(withNode, finalizeUpgrade),
}

func getCluster(_ context.Context, src Source, r adminapi.GetCluster) (api.Cluster, error) {
	return src.ClusterUpTo(int(*r.MaxPartitions)), nil
}

func listReplicas(_ context.Context, src Source, _ adminapi.ListReplicas) (api.Replicas, error) {
	return src.Replicas(), nil
}

func listTransfers(_ context.Context, src Source, _ adminapi.ListTransfers) (api.TransferList, error) {
	return api.TransferList{Transfers: src.Transfers()}, nil
}

func getState(ctx context.Context, src Source, r adminapi.GetState) (api.State, error) {
	if r.Node == nil {
		return src.StateOf(ctx, src.Node())
	}
	return src.StateOf(ctx, *r.Node)
}

func getDigest(_ context.Context, src Source, r adminapi.GetDigest) (api.Digest, error) {
	return src.Digest(r.Topic, r.Partition, *r.From, *r.To)
}

func listMoves(ctx context.Context, src Source, _ adminapi.ListMoves) (api.Moves, error) {
	return src.Moves(ctx), nil
}

func rebalance(ctx context.Context, src Source, r adminapi.Rebalance) (api.Rebalance, error) {
	return src.Rebalance(ctx, r.DryRun)
}

func speedUp(ctx context.Context, src Source, r adminapi.SpeedUp) (adminapi.SpeedUpResult, error) {
	return src.SpeedUp(ctx, *r.Seconds), nil
}

func drainNode(ctx context.Context, src Source, r adminapi.DrainNode) (api.Plan, error) {
	return src.Drain(ctx, r.Node, r.Cancel, r.DryRun)
}

func setMaintenance(ctx context.Context, src Source, r adminapi.SetMaintenance) (api.Leaderships, error) {
	return src.SetMaintenance(ctx, r.Node, r.Cancel, r.DryRun)
}

func getMaintenance(ctx context.Context, src Source, r adminapi.GetMaintenance) (api.Leaderships, error) {
	return src.Leaderships(ctx, r.Node)
}

func checkStop(ctx context.Context, src Source, r adminapi.CheckStop) (api.StopCheck, error) {
	var nodes []int32
	for _, text := range r.Nodes {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil || n < 1 {
			return api.StopCheck{}, invalidf("node=%q: want the id of a node, a number from 1", text)
		}
		nodes = append(nodes, int32(n))
	}
	if len(nodes) == 0 {
		return api.StopCheck{}, invalidf("want node=ID, once or more")
	}
	slices.Sort(nodes)
	return src.MayStop(ctx, slices.Compact(nodes), r.AllowFragile)
}

func removeNode(ctx context.Context, src Source, r adminapi.RemoveNode) (api.RemovedNode, error) {
	return api.RemovedNode{Node: r.Node, Removed: true}, src.RemoveNode(ctx, r.Node)
}

func releaseTopics(ctx context.Context, src Source, r adminapi.ReleaseTopics) (api.Release, error) {
	if r.All == (len(r.Topics) > 0) {
		return api.Release{}, invalidf("want either topic=NAME, once or more, or all=true")
	}
	return src.Release(ctx, r.Topics, r.DryRun)
}
