package api

import "time"

// UpgradeHold keeps the nodes from writing formats that an earlier release cannot read. Only an operator ends it.
type UpgradeHold struct {
	// Release is the one whose formats the nodes keep.
	Release string    `json:"release"`
	Since   time.Time `json:"since"`
	Seconds int64     `json:"seconds"` // since then
	// Late is set if newer formats may have been written before the hold began.
	Late bool `json:"late,omitempty"`
}

// Upgrade says how far the upgrade of a cluster is, and whether it can be undone.
type Upgrade struct {
	Nodes []NodeRelease `json:"nodes"`
	// ClusterVersion decides which formats the nodes write.
	ClusterVersion int `json:"cluster_version"`
	// Hold is nil if new formats begin by themselves.
	Hold *UpgradeHold `json:"hold,omitempty"`
	// CanGoBackTo is the oldest release that is certain to read all data. It is empty if that is not known.
	CanGoBackTo string `json:"can_go_back_to"`
	// Text explains this to people.
	Text string `json:"text"`
	// Changed is set if the request has begun or ended a hold, or would do so.
	Changed bool `json:"changed"`
	DryRun  bool `json:"dry_run,omitempty"`
}

// NodeRelease is the release that a node runs.
type NodeRelease struct {
	Node    int32  `json:"node"`
	Version string `json:"version,omitempty"`
	// Generation is the highest cluster version that the node supports.
	Generation int `json:"generation"`
	// Error is the reason why the node has not answered.
	Error string `json:"error,omitempty"`
}
