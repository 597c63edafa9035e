package adminapi

import (
	"slices"

	"chronik/internal/base/api"
)

// GetCluster gets the metadata and the current leaders.
type GetCluster struct {
	Op[api.Cluster] `route:"GET /v1/cluster" needs:"describe"`

	// Leave out the topics if they have more partitions than this.
	MaxPartitions *int32 `query:"max_partitions" default:"2147483647"`
}

// ListReplicas lists the replicas of this node.
type ListReplicas struct {
	Op[api.Replicas] `route:"GET /v1/replicas" needs:"describe"`
}

// ListTransfers lists the snapshots that this node sends or receives.
type ListTransfers struct {
	Op[api.TransferList] `route:"GET /v1/transfers" needs:"describe"`
}

// GetState gets the replicas and the transfers of any node.
type GetState struct {
	Op[api.State] `route:"GET /v1/state" needs:"describe"`

	Node *int32 `query:"node" min:"1"` // The id of the node. The default is the node that answers.
}

// GetDigest computes a hash of the records of a replica on this node. Replicas with the same records have the same
// hash.
type GetDigest struct {
	Op[api.Digest] `route:"GET /v1/digest" needs:"read-topic"`

	Topic     string `query:"topic" required:"topic is needed"`
	Partition int32  `query:"partition" default:"0"`      // The number of the partition.
	From      *int64 `query:"from" min:"-1" default:"-1"` // The first offset. -1 means the start of the log.
	To        *int64 `query:"to" min:"-1" default:"-1"`   // The offset after the last one. -1 means the high watermark.
}

// CompareBatch compares the batch at an offset on this node with that on another one. If they differ, the node notes
// that, and the cluster has the error lost_writes until an operator accepts the loss.
type CompareBatch struct {
	Op[Comparison] `route:"POST /v1/digest/compare" needs:"alter" repeatable:"true"`

	Topic     string `query:"topic" required:"topic is needed"`
	Partition int32  `query:"partition" default:"0"`                  // The number of the partition.
	Offset    int64  `query:"offset" min:"0" default:"0"`             // An offset in the batch.
	Node      int32  `query:"node" min:"1" required:"node is needed"` // The id of the other node.
}

// Comparison is the result of the comparison of two replicas.
type Comparison struct {
	Differs bool `json:"differs"`
}

// ListMoves lists the moves of replicas that have not ended.
type ListMoves struct {
	Op[api.Moves] `route:"GET /v1/cluster/moves" needs:"describe"`
}

// Rebalance spreads replicas and leaderships evenly.
type Rebalance struct {
	Op[api.Rebalance] `route:"POST /v1/cluster/rebalance" needs:"alter" repeatable:"true"`

	DryRun bool `query:"dry_run"`
}

// DrainNode gives the replicas of a node to other nodes. The response is the plan. `GET /v1/cluster/moves` shows its
// progress.
type DrainNode struct {
	Op[api.Plan] `route:"POST /v1/cluster/nodes/{node}/drain" needs:"alter" repeatable:"true"`

	Node   int32 `path:"node" min:"1"`
	Cancel bool  `query:"cancel"` // End the draining. The node keeps the replicas that it still has.
	DryRun bool  `query:"dry_run"`
}

// GetClusterSettings gets the settings that are equal on all nodes, and where the files of the nodes differ from them.
type GetClusterSettings struct {
	Op[api.ClusterSettings] `route:"GET /v1/cluster/settings" needs:"describe"`
}

// SpeedUp tells all nodes not to throttle the recovery of replicas for producers, for a time. It needs no majority.
// A node forgets it when it restarts.
type SpeedUp struct {
	Op[SpeedUpResult] `route:"POST /v1/cluster/speed-up" needs:"alter" repeatable:"true"`

	// The time after which the nodes throttle it again. With 0, they do so at once.
	Seconds *int32 `query:"seconds" min:"0" max:"86400" default:"3600"`
}

// SpeedUpResult has the responses of all nodes.
type SpeedUpResult struct {
	// Seconds is the time for which the nodes do not throttle the recovery. It is 0 after a cancellation.
	Seconds int32         `json:"seconds"`
	Nodes   []SpeedUpNode `json:"nodes"`
}

// SpeedUpNode is the response of one node.
type SpeedUpNode struct {
	Node int32 `json:"node"`
	// Error is the reason why the node has not confirmed the change.
	Error string `json:"error,omitempty"`
}

// AcceptLoss removes the notes of acknowledged writes that may be lost, on all nodes that respond. These then replace
// the replicas that differ from their leaders. It needs no majority.
type AcceptLoss struct {
	Op[AcceptedLoss] `route:"POST /v1/cluster/accept-loss" needs:"alter" repeatable:"true"`

	DryRun bool `query:"dry_run"`
}

// AcceptedLoss has the responses of all nodes.
type AcceptedLoss struct {
	Nodes []LossesOfNode `json:"nodes"`
}

// Losses returns each loss once.
func (a *AcceptedLoss) Losses() (all []string) {
	for _, n := range a.Nodes {
		all = append(all, n.Losses...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// LossesOfNode is the response of one node.
type LossesOfNode struct {
	Node int32 `json:"node"`
	// Losses describes the notes that the node had.
	Losses []string `json:"losses,omitempty"`
	// Error is the reason why the node has not confirmed the change.
	Error string `json:"error,omitempty"`
}

// SetMaintenance moves all leaderships away from a node, which keeps its replicas. The response does not wait for that.
// A GET request to the same path shows the progress.
type SetMaintenance struct {
	Op[api.Leaderships] `route:"POST /v1/cluster/nodes/{node}/maintenance" needs:"alter" repeatable:"true"`

	Node   int32 `path:"node" min:"1"`
	Cancel bool  `query:"cancel"` // End the maintenance.
	DryRun bool  `query:"dry_run"`
}

// GetMaintenance gets the number of a node's leaderships, and those that cannot move.
type GetMaintenance struct {
	Op[api.Leaderships] `route:"GET /v1/cluster/nodes/{node}/maintenance" needs:"describe"`

	Node int32 `path:"node" min:"1"`
}

// CheckStop says whether some nodes may stop together now. Only a response in which `safe` is true means yes.
type CheckStop struct {
	Op[api.StopCheck] `route:"GET /v1/cluster/may-stop" needs:"describe"`

	Nodes []string `query:"node" required:""` // The id of a node.
	// Accept the harm to partitions that can never spare a replica.
	AllowFragile bool `query:"allow_fragile"`
	// Ask whether their disks may be destroyed, too. A yes counts only if the response repeats `destroy`.
	Destroy bool `query:"destroy"`
}

// RemoveNode removes a drained node from the cluster.
type RemoveNode struct {
	Op[api.RemovedNode] `route:"POST /v1/cluster/nodes/{node}/remove" needs:"alter" repeatable:"true"`

	Node int32 `path:"node" min:"1"`
}

// ReadmitNode lets a node with the id of a decommissioned one join the cluster.
type ReadmitNode struct {
	Op[api.ReadmittedNode] `route:"POST /v1/cluster/nodes/{node}/readmit" needs:"alter" repeatable:"true"`

	Node   int32 `path:"node" min:"1"`
	DryRun bool  `query:"dry_run"`
}

// ReleaseTopics lets retention go on after a restore or recovery. The request needs either `topic` or `all`.
type ReleaseTopics struct {
	Op[api.Release] `route:"POST /v1/cluster/release" needs:"alter" repeatable:"true"`

	Topics []string `query:"topic"` // The name of a topic whose retention is paused.
	All    bool     `query:"all"`   // Resume the retention of all such topics.
	DryRun bool     `query:"dry_run"`
}
