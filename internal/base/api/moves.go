package api

// Rebalance has the moves that spread replicas and leaderships evenly. The work is complete when no move is under
// way or planned.
type Rebalance struct {
	// Begun has the moves that this request has begun.
	Begun []Move `json:"begun"`
	// UnderWay has all moves that have begun and not ended.
	UnderWay []Move `json:"under_way"`
	// Planned has the moves that have not begun yet. They begin when others have ended.
	Planned []Move `json:"planned"`
	// Unreachable has nodes that do not answer. Their replicas do not move, and they get none.
	Unreachable []int32 `json:"unreachable_nodes"`
	// Stalled has the nodes that get no replicas, because their disk or network stands still.
	Stalled []int32 `json:"stalled_nodes,omitempty"`
	// Leaders has the partitions that get another preferred leader.
	Leaders []LeaderMove `json:"leaders,omitempty"`
	// Reordered is the number of partitions whose replicas get another order. They keep their leader, but other nodes
	// will lead them when its node dies.
	Reordered int `json:"reordered,omitempty"`
	// LeaderImbalance is set if nothing can be moved and the leaderships are not even.
	LeaderImbalance *LeaderImbalance `json:"excess,omitempty"`
}

// LeaderImbalance is a node that leads far more partitions than the others.
type LeaderImbalance struct {
	Node  int32 `json:"node"`
	Leads int   `json:"leads"`
	Mean  int   `json:"mean"` // of all nodes that can lead
	// Lost is the node after whose death this is so; 0: it is so already.
	Lost int32 `json:"lost_node,omitempty"`
}

// Move takes a replica from one node to another. Each node has a replica of `__meta`, so only its vote moves.
type Move struct {
	RaftGroup   string `json:"group"`
	RaftGroupID uint64 `json:"group_id"`
	ReplicaID   uint64 `json:"replica_id"` // the replica that moves; 0: an additional one
	From        int32  `json:"from_node"`  // 0: the replica is an additional one
	To          int32  `json:"to_node"`    // 0: the replica is removed
	Bytes       int64  `json:"bytes"`      // to transfer; 0 if unknown
	// Witness: the move concerns the witness, which gets no old records.
	Witness bool `json:"witness,omitempty"`
}

// LeaderMove takes the leadership of a partition from one node to another.
type LeaderMove struct {
	RaftGroup string `json:"group"`
	From      int32  `json:"from_node"`
	To        int32  `json:"to_node"`
}

// Plan has the changes that drain a node or change a replication factor.
type Plan struct {
	Changes []Change `json:"changes"`
	// Blocked has the partitions that cannot be changed.
	Blocked []Blocked `json:"blocked"`
	// Stalled has the nodes that get no replicas, because their disk or network stands still.
	Stalled []int32 `json:"stalled_nodes,omitempty"`
}

// Change is the planned assignment of a partition.
type Change struct {
	RaftGroup   string  `json:"group"`
	RaftGroupID uint64  `json:"group_id"`
	From        []int32 `json:"from_nodes"` // the preferred leader first
	To          []int32 `json:"to_nodes"`
	Bytes       int64   `json:"bytes"` // to transfer; 0 if unknown
	// FromWitness and ToWitness are the nodes of the witness before and after. They are absent without one.
	FromWitness int32 `json:"from_witness,omitempty"`
	ToWitness   int32 `json:"to_witness,omitempty"`
}

// Blocked is a partition that cannot be changed. The reason includes the remedy.
type Blocked struct {
	RaftGroup string `json:"group"`
	Reason    string `json:"reason"`
}

// Moves has the changes of replicas and nodes that are under way.
type Moves struct {
	// Moves are the changes of partitions' replicas that have not ended.
	Moves []MoveProgress `json:"moves"`
	// Draining are the nodes that are being emptied.
	Draining []Draining `json:"draining"`
}

// States of a MoveProgress.
const (
	MoveWaiting    = "waiting" // for its turn, or see WaitsFor
	MoveUnderWay   = "moving"
	MoveCancelling = "cancelling" // the new replicas are removed
)

// MoveProgress is the progress of the change of a partition's replicas.
type MoveProgress struct {
	RaftGroup   string  `json:"group"`
	RaftGroupID uint64  `json:"group_id"`
	Topic       string  `json:"topic"`
	From        []int32 `json:"from_nodes"` // the present replicas, the preferred leader first
	To          []int32 `json:"to_nodes"`
	State       string  `json:"state"`
	Reason      string  `json:"reason,omitempty"` // why the partition changes
	// FromWitness and ToWitness are the nodes of the witness before and after. They are absent without one.
	FromWitness int32 `json:"from_witness,omitempty"`
	ToWitness   int32 `json:"to_witness,omitempty"`
	// BytesDone of BytesTotal are on the new nodes.
	BytesDone      int64   `json:"bytes_done"`
	BytesTotal     int64   `json:"bytes_total"`
	BytesPerSecond float64 `json:"bytes_per_second"`
	// WaitsFor is the next event of the move.
	WaitsFor string `json:"waits_for"`
	// Stalled: that event does not happen by itself.
	Stalled bool `json:"stalled,omitempty"`
}

// Draining is a node that is being emptied. It may be stopped when both numbers are 0. Its replica of the metadata
// does not count: it leaves with the node.
type Draining struct {
	Node     int32 `json:"node"`
	Replicas int   `json:"replicas"`
	Leaders  int   `json:"leaders"`
	// Blocked has the partitions whose replica cannot leave the node.
	Blocked []Blocked `json:"blocked"`
}

// RemovedNode is a node that has left the cluster.
type RemovedNode struct {
	Node    int32 `json:"node"`
	Removed bool  `json:"removed"` // always true
}

// ReadmittedNode is a node id that may join the cluster.
type ReadmittedNode struct {
	Node int32 `json:"node"`
	// Changed is set if the id was refused until this request.
	Changed bool `json:"changed"`
	DryRun  bool `json:"dry_run"`
}
