package adminapi

// InitCluster founds a new cluster from the empty nodes of `cluster.peers`, and responds when it serves clients. If the
// node belongs to a cluster, it changes nothing. A new cluster has no users, so a client with the certificate of a node
// needs no permission.
type InitCluster struct {
	Op[InitResult] `route:"POST /v1/cluster/init" needs:"administrator" majority:"optional" nodes:"true"`

	// How long to wait for the other nodes. After that time, the request has no further effect.
	WaitSeconds int32 `query:"wait_seconds" min:"1" max:"3600" default:"60"`
}

// InitResult names the cluster of the node.
type InitResult struct {
	ClusterID string `json:"cluster_id,omitempty"`
	// Founded is false if the cluster existed before the request.
	Founded bool `json:"founded"`
}
