package api

// Redundancy tells a cluster in which all replicas vote from one in which all records have all their copies.
type Redundancy struct {
	// AllVote: every node serves, and every partition has a leader and all its replicas, which vote and keep up.
	AllVote bool `json:"all_vote"`
	// Complete: in addition, no replica is incomplete or corrupt.
	Complete bool `json:"complete"`
	// IncompletePartitions have a replica that backfills old records.
	IncompletePartitions int `json:"incomplete_partitions"`
	// MissingBytes is the sum over the nodes that answer.
	MissingBytes int64 `json:"missing_bytes"`
}

// Backfill describes the incomplete replicas of a node. They store new records, and still fetch old ones.
type Backfill struct {
	Replicas int `json:"replicas"`
	// MissingBytes are still to be fetched. It is 0 if the node does not answer.
	MissingBytes int64 `json:"missing_bytes"`
}

// IncompleteReplica is a replica that backfills old records.
type IncompleteReplica struct {
	Partition int32 `json:"partition"`
	Node      int32 `json:"node"`
	// MissingBytes are still to be fetched. It is absent if they are unknown.
	MissingBytes int64 `json:"missing_bytes,omitempty"`
}
