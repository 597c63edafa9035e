package api

// Tiers describes whether a node can use the object store that has the remote segments.
type Tiers struct {
	// StoreID is the id of that store in the metadata; empty until a node has written it.
	StoreID string `json:"store_id,omitempty"`
	// Problem is the reason why the node neither offloads nor reads remote segments, and Advice is the remedy.
	Problem string `json:"problem,omitempty"`
	Advice  string `json:"advice,omitempty"`
}

// ReplicaTier describes the segments of a replica that are in the object store, or on their way there.
type ReplicaTier struct {
	// RemoteBytes are only in the object store.
	RemoteBytes int64 `json:"cold_bytes"`
	// RemoteEnd is the offset at which these records end.
	RemoteEnd int64 `json:"remote_end_offset,omitempty"`
	// Waiting has the segments that should be remote already. Only the leader reports it.
	Waiting *Waiting `json:"waiting,omitempty"`
	// Cloning is set while segments are copied from another topic or cluster. Only the leader reports it.
	Cloning *CloneProgress `json:"copying,omitempty"`
	// Lost describes a remote segment that is missing, corrupt or in an archive class.
	Lost string `json:"lost,omitempty"`
	// Stalled is the reason why readers of remote records stand still, if the store fails.
	Stalled string `json:"stalled,omitempty"`
	// Advice is the remedy for Lost, or else for Stalled.
	Advice string `json:"advice,omitempty"`
}

// IsQuiet reports whether there is nothing to report but the remote bytes. t may be nil.
func (t *ReplicaTier) IsQuiet() bool {
	return t == nil || (t.Lost+t.Stalled == "" && t.Cloning == nil && !t.Waiting.Overdue())
}

// Waiting describes the segments of a partition that are beyond the local retention and still on the disk.
type Waiting struct {
	Bytes int64 `json:"bytes"`
	// Seconds is how long the oldest of them has been waiting.
	Seconds float64 `json:"seconds"`
	// Problem is the error of the last attempt, if that failed.
	Problem string `json:"problem,omitempty"`
}

// OverdueSeconds is the time after which waiting segments are a problem.
const OverdueSeconds = 60

// Overdue reports whether the segments have been waiting for too long. w may be nil.
func (w *Waiting) Overdue() bool { return w != nil && w.Seconds >= OverdueSeconds }

// TopicStorage says where the records of a topic are, and what they cost. Prices are in US dollars, at common list
// prices of S3.
type TopicStorage struct {
	// ObjectStore: a node of the cluster has one. Tiered: the topic has remote.storage.enable=true.
	ObjectStore bool `json:"object_store"`
	Tiered      bool `json:"tiered"`
	// DiskBytes are on the disks of the leaders, and AllDiskBytes on those of all replicas.
	DiskBytes    int64 `json:"disk_bytes"`
	AllDiskBytes int64 `json:"all_disk_bytes"`
	// RemoteBytes are only in the object store. MonthlyDollars is their price, without the backups of the other
	// records.
	RemoteBytes    int64   `json:"cold_bytes"`
	MonthlyDollars float64 `json:"monthly_dollars"`
	// WaitingBytes should be remote already.
	WaitingBytes int64 `json:"waiting_bytes"`
	// StaysLocal is the reason why a tiered topic has bytes on the disks, and none that wait.
	StaysLocal string `json:"stays_local,omitempty"`
	// Requests are those that the nodes have sent since their start, for backups and for remote segments.
	Requests       Counts  `json:"requests"`
	RequestDollars float64 `json:"request_dollars"`
	// Origin is set while the topic is an unfinished clone. CloneLeftBytes also counts in a restored cluster.
	Origin         *TopicOrigin `json:"origin,omitempty"`
	CloneLeftBytes int64        `json:"copy_left_bytes"`
	// Partitions has those whose leader answers. Silent are the nodes that do not answer; their part is missing.
	Partitions []PartitionStorage `json:"partitions"`
	Silent     []int32            `json:"silent_nodes,omitempty"`
	// Incomplete has the replicas that backfill old records.
	Incomplete []IncompleteReplica `json:"incomplete,omitempty"`
	// Witnesses has those of the partitions with an even replication factor.
	Witnesses []Witness `json:"witnesses,omitempty"`
}

// Witness is the further voter of a partition with an even replication factor. It keeps only the newest records.
type Witness struct {
	Partition int32 `json:"partition"`
	Node      int32 `json:"node"`
	// InSync: it takes new records, so it could stand in for a replica.
	InSync bool `json:"in_sync"`
	// ShortensISR: all replicas are in sync, and the ISR lacks one of them only because the witness is not.
	ShortensISR bool `json:"shortens_isr,omitempty"`
}

// PartitionStorage describes where the records of a partition are, in the view of its leader.
type PartitionStorage struct {
	Partition int32 `json:"partition"`
	DiskBytes int64 `json:"disk_bytes"`
	// LocalStartOffset is the first offset on the disk.
	LocalStartOffset int64 `json:"local_start_offset"`
	ReplicaTier
}
