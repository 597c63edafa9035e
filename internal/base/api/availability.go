package api

// Peer is the connection of the answering node to another node.
type Peer struct {
	Node      int32 `json:"node"`
	Connected bool  `json:"connected"`
	// Silent is set if the connection is open, but the heartbeats of the peer have stopped.
	Silent bool `json:"silent,omitempty"`
	// Error is that of the last attempt to connect.
	Error string `json:"error,omitempty"`
	// OtherCluster is set if a node of another cluster has answered that attempt.
	OtherCluster bool `json:"other_cluster,omitempty"`
	// LostSince is when the connection ended. It is absent while there is one.
	LostSince Onset `json:"lost_since,omitzero"`
}

// Founding is what a node does by its settings when it starts on an empty disk.
type Founding struct {
	Node int32 `json:"node"`
	// Founders found a new cluster if the disks of them all are empty. There are none if the node never does that.
	Founders []int32 `json:"founders,omitempty"`
}

// BrokenLink is a pair of running nodes that are not connected.
type BrokenLink struct {
	// From is a node that reports it.
	From int32 `json:"from"`
	To   int32 `json:"to"`
	// Error is that of its last attempt to connect.
	Error string `json:"error,omitempty"`
}

// Survival says after which further loss every partition would still have a majority. Only replicas that are in sync
// count.
type Survival struct {
	// Text is a sentence for people.
	Text string `json:"text"`
	// AnyNode is true if the cluster survives the loss of any one node.
	AnyNode bool `json:"any_node"`
	// AnyZone is true if it also has zones, and survives the loss of any one.
	AnyZone bool `json:"any_zone"`
	// CriticalNodes are those whose loss would stop a partition, or take the last copy of its old records offline.
	CriticalNodes []int32 `json:"critical_nodes,omitempty"`
	Zones         []Zone  `json:"zones,omitempty"`
}

// Zone has the nodes with one value of node.rack.
type Zone struct {
	Name  string  `json:"name"`
	Nodes []int32 `json:"nodes"`
	// WouldStop is the number of partitions that its loss would stop, with the metadata and the coordinators.
	WouldStop int `json:"would_stop"`
	// WouldStopInternal is the part of WouldStop that is the metadata and the coordinators.
	WouldStopInternal int `json:"would_stop_internal,omitempty"`
}
