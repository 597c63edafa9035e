package adminapi

import "chronik/internal/base/api"

// CheckAlive checks that the process runs.
type CheckAlive struct {
	Op[Raw] `route:"GET /healthz" needs:"none"`
}

// CheckReady checks that the node serves clients. Only a client with Describe on the cluster gets the warnings and the
// reason.
type CheckReady struct {
	Op[Raw] `route:"GET /readyz" needs:"none"`

	// With `caught-up`, the node is ready only after its replicas have caught up, and its advertised addresses have
	// passed their check. No other value is allowed.
	Replicas []string `query:"replicas"`
}

// GetMetrics gets the metrics of the node. docs/reference/metrics.md lists them.
type GetMetrics struct {
	Op[Raw] `route:"GET /metrics" needs:"describe"`

	// With `false`, the series of single partitions are left out, except for the lag of consumers.
	Partitions *bool `query:"partitions" default:"true"`
}

// GetHealth finds out whether the cluster is healthy. The node asks all other nodes. The status is 200 even if the
// cluster is not healthy.
type GetHealth struct {
	Op[Verdict] `route:"GET /v1/health" needs:"describe"`
}

// GetStatus gets the verdict with the nodes, the transfers and the compactions.
type GetStatus struct {
	Op[api.Status] `route:"GET /v1/status" needs:"describe"`

	AllGroups bool `query:"all_groups"` // Name all Raft groups of each problem, and not only the first ten.
}

// GetOverview gets a short state of the whole cluster.
type GetOverview struct {
	Op[Overview] `route:"GET /v1/overview" needs:"describe"`
}

// GetHistory gets the throughput, latency and disk use of the last hour.
type GetHistory struct {
	Op[api.History] `route:"GET /v1/history" needs:"describe"`

	Since int64 `query:"since" default:"0"` // Return only the values after this Unix time, in seconds.
}

// Complain reports that a probe does not reach a node at an address for Kafka clients. `chronik probe --listen` sends
// it each second to another node, which passes it on. It expires after 10 seconds, and moves leaderships only if a
// second witness agrees.
type Complain struct {
	Op[api.ComplaintReceipt] `route:"POST /v1/cluster/nodes/{node}/complaints" needs:"alter" audit:"summed" repeatable:"true"`

	Node int32 `path:"node" min:"1"`
	// A random name of the probe's process, with at most 64 bytes.
	Probe string `query:"probe" required:"probe is missing: want a random name of the probe's process"`
	// The advertised address that the probe has tried.
	Address string `query:"address" required:"address is missing: want the host:port that the probe has tried"`
	// How long the probe has reached a majority of the nodes but not this one, in milliseconds.
	FailingMs int64 `query:"failing_ms" max:"2147483647" default:"0"`
	// The number of nodes that the probe reaches.
	Reached int32 `query:"reached" default:"0"`
	DryRun  bool  `query:"dry_run"`
}
