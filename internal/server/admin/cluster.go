package admin

import (
	"context"
	"slices"
	"strconv"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

// State is the state of a node, and what it knows of its cluster.
type State interface {
	// Node returns the id of the node.
	Node() int32
	// ClusterUpTo returns the cluster. It leaves out the topics if they have more partitions than this.
	ClusterUpTo(partitions int) api.Cluster
	Replicas() api.Replicas
	Transfers() []api.Transfer
	// StateOf returns the state of a node. Other nodes are asked over the connections between the nodes, which work
	// even if their admin addresses are not reachable.
	StateOf(ctx context.Context, node int32) (api.State, error)
	// Digest hashes the batches with offsets in [from, to); -1 means from the log start, to the high watermark.
	Digest(ctx context.Context, topic string, partition int32, from, to int64) (api.Digest, error)
}

// StateRoutes returns the routes that show the state.
func StateRoutes(state State) []Route {
	with := using(state)
	return []Route{
		handle(with, getCluster),
		handle(with, listReplicas),
		handle(with, listTransfers),
		handle(with, getState),
		handle(with, getDigest),
	}
}

// Placement changes where replicas and leaders are. With dryRun nothing changes.
type Placement interface {
	// Rebalance begins moves that give each node an equal number of replicas, as many as may run at the same time.
	Rebalance(ctx context.Context, dryRun bool) (api.Rebalance, error)
	// Drain has the cluster give the node's replicas to other nodes. With cancel the node keeps those that it still
	// has, and takes new ones again.
	Drain(ctx context.Context, node int32, cancel, dryRun bool) (api.Plan, error)
	// SetMaintenance has the node hand over its leaderships. With cancel it may lead again.
	SetMaintenance(ctx context.Context, node int32, cancel, dryRun bool) (api.Leaderships, error)
	// Leaderships asks a node what it leads.
	Leaderships(ctx context.Context, node int32) (api.Leaderships, error)
	// RemoveNode removes a node without replicas from the cluster.
	RemoveNode(ctx context.Context, node int32) error
	// ReadmitNode lets a node with a decommissioned id join again.
	ReadmitNode(ctx context.Context, node int32, dryRun bool) (changed bool, _ error)
	// SetReplication gives each partition of the topic this number of replicas.
	SetReplication(ctx context.Context, topic string, factor int, dryRun bool) (api.Plan, error)
}

// PlacementRoutes returns the routes that move replicas and leaders.
func PlacementRoutes(placement Placement) []Route {
	with := using(placement)
	return []Route{
		handle(with, rebalance),
		handle(with, drainNode),
		handle(with, setMaintenance),
		handle(with, getMaintenance),
		handle(with, removeNode),
		handle(with, readmitNode),
		handle(with, setReplication),
	}
}

// MayStopFunc asks all nodes for their state, and returns the harm that a stop of these nodes would do.
type MayStopFunc func(ctx context.Context, q api.StopQuestion) (api.StopCheck, error)

// StopCheckRoutes returns the route that says whether nodes may stop.
func StopCheckRoutes(mayStop MayStopFunc) []Route {
	return []Route{handle(using(mayStop), checkStop)}
}

// CompactFunc starts to compact the partitions of the topic that this node leads, or one of them (-1: all). With wait
// it returns after the passes.
type CompactFunc func(ctx context.Context, topic string, partition int32, wait bool) (api.Compactions, error)

// ReleaseFunc ends the holds that a restore or recovery has put on these topics, or on all if there are no names.
type ReleaseFunc func(ctx context.Context, topics []string, dryRun bool) (api.Release, error)

// UpkeepRoutes returns the routes for compaction and retention.
func UpkeepRoutes(compact CompactFunc, release ReleaseFunc) []Route {
	return []Route{handle(using(compact), compactTopic), handle(using(release), releaseTopics)}
}

func getCluster(_ context.Context, state State, r adminapi.GetCluster) (api.Cluster, error) {
	return state.ClusterUpTo(int(*r.MaxPartitions)), nil
}

func listReplicas(_ context.Context, state State, _ adminapi.ListReplicas) (api.Replicas, error) {
	return state.Replicas(), nil
}

func listTransfers(_ context.Context, state State, _ adminapi.ListTransfers) (api.TransferList, error) {
	return api.TransferList{Transfers: state.Transfers()}, nil
}

func getState(ctx context.Context, state State, r adminapi.GetState) (api.State, error) {
	if r.Node == nil {
		return state.StateOf(ctx, state.Node())
	}
	return state.StateOf(ctx, *r.Node)
}

func getDigest(ctx context.Context, state State, r adminapi.GetDigest) (api.Digest, error) {
	return state.Digest(ctx, r.Topic, r.Partition, *r.From, *r.To)
}

func listMoves(ctx context.Context, h Health, _ adminapi.ListMoves) (api.Moves, error) {
	return h.Moves(ctx), nil
}

func rebalance(ctx context.Context, p Placement, r adminapi.Rebalance) (api.Rebalance, error) {
	return p.Rebalance(ctx, r.DryRun)
}

func drainNode(ctx context.Context, p Placement, r adminapi.DrainNode) (api.Plan, error) {
	return p.Drain(ctx, r.Node, r.Cancel, r.DryRun)
}

func setMaintenance(ctx context.Context, p Placement, r adminapi.SetMaintenance) (api.Leaderships, error) {
	return p.SetMaintenance(ctx, r.Node, r.Cancel, r.DryRun)
}

func getMaintenance(ctx context.Context, p Placement, r adminapi.GetMaintenance) (api.Leaderships, error) {
	return p.Leaderships(ctx, r.Node)
}

func checkStop(ctx context.Context, mayStop MayStopFunc, r adminapi.CheckStop) (api.StopCheck, error) {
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
	return mayStop(ctx, api.StopQuestion{Nodes: slices.Compact(nodes), AllowFragile: r.AllowFragile, Destroy: r.Destroy})
}

func removeNode(ctx context.Context, p Placement, r adminapi.RemoveNode) (api.RemovedNode, error) {
	return api.RemovedNode{Node: r.Node, Removed: true}, p.RemoveNode(ctx, r.Node)
}

func readmitNode(ctx context.Context, p Placement, r adminapi.ReadmitNode) (api.ReadmittedNode, error) {
	changed, err := p.ReadmitNode(ctx, r.Node, r.DryRun)
	return api.ReadmittedNode{Node: r.Node, Changed: changed, DryRun: r.DryRun}, err
}

func releaseTopics(ctx context.Context, release ReleaseFunc, r adminapi.ReleaseTopics) (api.Release, error) {
	if r.All == (len(r.Topics) > 0) {
		return api.Release{}, invalidf("want either topic=NAME, once or more, or all=true")
	}
	return release(ctx, r.Topics, r.DryRun)
}
