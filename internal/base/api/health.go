package api

// State is the answer of GET /v1/state: the replicas and transfers of one node.
type State struct {
	Replicas  Replicas   `json:"replicas"`
	Transfers []Transfer `json:"transfers"`
}

// Health is the answer of GET /v1/health, and a part of 'chronik status --json'. Package health makes it.
type Health struct {
	// Healthy: every partition has a leader and all its replicas, and every node answers and has disk space.
	Healthy bool `json:"healthy"`
	// Summary is one line of text.
	Summary string `json:"summary"`
	// Problems has the worst first. It may have notes if the cluster is healthy.
	Problems []Problem `json:"problems"`
	// Nodes are all nodes of the cluster.
	Nodes []NodeHealth `json:"nodes"`
	// Backup is absent up to release 0.6.0.
	Backup BackupState `json:"backup,omitzero"`
}

// Levels of a Problem.
const (
	// LevelError: clients notice it.
	LevelError = "error"
	// LevelWarning: clients notice nothing, but another failure may stop partitions or lose data.
	LevelWarning = "warning"
	// LevelNote: the cluster is healthy.
	LevelNote = "note"
)

// Problem is something that an operator should know, with advice.
type Problem struct {
	Kind   string `json:"kind"` // for programs: one of the constants of package health
	Level  string `json:"level"`
	Text   string `json:"text"`
	Advice string `json:"advice,omitempty"`
	// Nodes and RaftGroups are those that have the problem.
	Nodes      []int32  `json:"nodes,omitempty"`
	RaftGroups []string `json:"groups,omitempty"`
}

// States of a NodeHealth.
const (
	NodeUp = "up"
	// NodeStarting: it runs and does not serve clients yet.
	NodeStarting = "starting"
	// NodeUnreachable: neither the caller nor the other nodes reach it.
	NodeUnreachable = "unreachable"
	// NodeUnknown: the other nodes reach it, but it does not report its state to the caller.
	NodeUnknown = "unknown"
)

// NodeHealth is the state of one node.
type NodeHealth struct {
	Node    int32  `json:"node"`
	State   string `json:"state"`
	Reason  string `json:"reason,omitempty"`  // why it is not up
	Version string `json:"version,omitempty"` // empty if unknown
	Disk    *Disk  `json:"disk,omitempty"`
	// Draining: its replicas move to other nodes.
	Draining bool `json:"draining,omitempty"`
	// Leaders is the number of partitions that the node leads, without internal ones; Replicas that of all its
	// replicas.
	Leaders  int `json:"leaders"`
	Replicas int `json:"replicas"`
}
