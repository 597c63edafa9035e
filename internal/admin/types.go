package admin

import (
	"net"
	"time"
)

// Cluster is the answer of /v1/cluster: the metadata as this node has applied it.
type Cluster struct {
	ClusterID string  `json:"cluster_id"`
	Node      int32   `json:"node"`              // the node that answers
	Version   string  `json:"version,omitempty"` // of that node; nodes up to release 0.4.0 do not send it
	MetaIndex uint64  `json:"meta_index"`
	Nodes     []Node  `json:"nodes"`
	Topics    []Topic `json:"topics"`
	// Internal holds __meta and the shards of __consumer_offsets and __transaction_state.
	Internal []Partition `json:"internal"`
	// ReplicationFactor is the number of replicas that new topics get (cluster.replication_factor of the node).
	ReplicationFactor int `json:"replication_factor,omitempty"`
	// ObjectStore is nil if the node has none.
	ObjectStore *ObjectStore `json:"object_store,omitempty"`
	// Ancestors are the clusters from whose folders in the object store this one still copies cold segments.
	Ancestors []string `json:"ancestors,omitempty"`
	// Rescue is nil unless topics are held after a restore or a recovery.
	Rescue *Rescue `json:"rescue,omitempty"`
}

// ObjectStore is the object store as the answering node sees it.
type ObjectStore struct {
	URL string `json:"url"`
	// Problem is the reason why the node uploads nothing. It is empty if the node uploads, and for 10 s after its
	// start, while it waits for the other nodes.
	Problem string `json:"problem,omitempty"`
	// Advice is the remedy, if the store fails.
	Advice string `json:"advice,omitempty"`
	// Backup is nil while the node starts, and up to release 0.6.0.
	Backup *BackupProgress `json:"backup,omitempty"`
	// Absent has the running nodes that do not use this store. Snapshots of the groups that they lead are missing.
	Absent []int32 `json:"absent_nodes,omitempty"`
	// Behind is the number of groups that the node leads and whose latest checkpoint is not in the store.
	Behind int `json:"groups_behind"`
	// ClockAheadSeconds is the node's clock minus the store's. It is 0 until the node has measured it.
	ClockAheadSeconds int64 `json:"clock_ahead_seconds,omitempty"`
}

// Node is a registered node. Alive is the view of the node that answers. A node that has not joined has no addresses.
type Node struct {
	ID    int32  `json:"id"`
	Store string `json:"store"`
	Kafka string `json:"kafka"`
	Raft  string `json:"raft"`
	Admin string `json:"admin"`
	Rack  string `json:"rack,omitempty"`
	Alive bool   `json:"alive"`
	// Draining: its replicas move to other nodes, and it gets no new ones.
	Draining bool `json:"draining,omitempty"`
	// Cluster is the id of the cluster that a command expects at the node's addresses.
	Cluster string `json:"-"`
}

// Reachable returns the admin address addr. If it has no specific host, the result has the host of the address kafka.
func Reachable(addr, kafka string) string {
	host, port, err1 := net.SplitHostPort(addr)
	kafkaHost, _, err2 := net.SplitHostPort(kafka)
	everywhere := host == "" || net.ParseIP(host).IsUnspecified()
	if err1 == nil && err2 == nil && everywhere {
		return net.JoinHostPort(kafkaHost, port)
	}
	return addr
}

// Topic is a topic with its partitions.
type Topic struct {
	Topic      string      `json:"topic"`
	ID         string      `json:"id"`
	Partitions []Partition `json:"partitions"`
	// Copy is set if a mirror has created the topic.
	Copy *TopicCopy `json:"copy,omitempty"`
}

// Partition is a group and its replicas in the metadata.
type Partition struct {
	Group      string             `json:"group"`
	GroupID    uint64             `json:"group_id"`
	Partition  int32              `json:"partition"`
	Leader     int32              `json:"leader_node"` // 0 if none is known
	Term       uint64             `json:"term"`
	Generation uint64             `json:"generation"`
	Replicas   []PartitionReplica `json:"replicas"`
	// Move is the assignment to which the replicas are on their way; nil if there is none.
	Move *Assignment `json:"move,omitempty"`
}

// Assignment is the list of nodes that shall have the replicas of a partition.
type Assignment struct {
	Nodes []int32 `json:"nodes"` // the preferred leader first
	// Begun: the new replicas exist or are made. Cancelled: they are removed again.
	Begun     bool   `json:"begun"`
	Cancelled bool   `json:"cancelled,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// PartitionReplica is a replica in the metadata.
type PartitionReplica struct {
	ReplicaID uint64 `json:"replica_id"`
	Node      int32  `json:"node"`
	Joining   bool   `json:"joining,omitempty"`
	Lost      bool   `json:"lost,omitempty"`
	Learner   bool   `json:"learner,omitempty"`
}

// Topic returns the topic called name, or nil.
func (c *Cluster) Topic(name string) *Topic {
	for i := range c.Topics {
		if c.Topics[i].Topic == name {
			return &c.Topics[i]
		}
	}
	return nil
}

// NodeByID returns the node with this id, or nil.
func (c *Cluster) NodeByID(id int32) *Node {
	for i := range c.Nodes {
		if c.Nodes[i].ID == id {
			return &c.Nodes[i]
		}
	}
	return nil
}

// Replicas is the answer of /v1/replicas.
type Replicas struct {
	Node    int32  `json:"node"`
	Version string `json:"version,omitempty"` // of the node; nodes up to release 0.4.0 do not send it
	// Starting is the step of the start that the node waits for. It is empty when clients are served.
	Starting string    `json:"starting,omitempty"`
	Replicas []Replica `json:"replicas"`
	Retired  []Replica `json:"retired"`
	// WithoutQuorum has the groups without a majority, in the view of this node.
	WithoutQuorum []Shortfall `json:"without_quorum"`
	// Disk is the disk of the answering node. It is nil while the node starts, and in the answers of old releases.
	Disk *Disk `json:"disk,omitempty"`
	// Damage describes damaged data that the node found on its disk recently. It is empty if there was none.
	Damage string `json:"damage,omitempty"`
	// ObjectStore is nil if the node has none.
	ObjectStore *ObjectStore `json:"object_store,omitempty"`
	// Tiers is nil while no partition needs the object store for cold segments.
	Tiers *Tiers `json:"tiers,omitempty"`
	// MirrorProblems are those that this node knows.
	MirrorProblems []MirrorProblem `json:"mirror_problems,omitempty"`
	// HangingTransactions are those that this node coordinates and that should have ended, at most 100 of them.
	HangingTransactions []Transaction `json:"hanging_transactions,omitempty"`
	// CertificateFiles are those of the node, and RefusedCertificates are the reasons why it is not connected with
	// others.
	CertificateFiles    []CertificateFile    `json:"certificate_files,omitempty"`
	RefusedCertificates []RefusedCertificate `json:"refused_certificates,omitempty"`
}

// Disk is the file system that has a node's data directory.
type Disk struct {
	SizeBytes int64 `json:"size_bytes"`
	FreeBytes int64 `json:"free_bytes"`
	// UsedBytes are those of files. The rest may be reserved for the system. 0: unknown.
	UsedBytes int64 `json:"used_bytes,omitempty"`
	// State is ok, nearly-full or full. A node whose disk is full refuses records.
	State string `json:"state"`
	// Problem is a text with the cause and the remedy. It is empty if the state is ok.
	Problem string `json:"problem,omitempty"`
}

// States of a Disk.
const (
	DiskOK         = "ok"
	DiskNearlyFull = "nearly-full"
	DiskFull       = "full"
)

// Advice about groups without a majority.
const (
	AwayHint = "start the nodes that are away; if a disk is lost for good, start its node with an empty data directory"
	LostHint = "start those nodes with their old disks; if these are lost for good, stop this node, then 'chronik " +
		"cluster recover --dry-run' says what it can save"
	// PartlyLostHint is for a cluster whose metadata has a majority. A recovery would give up the data of all other
	// nodes.
	PartlyLostHint = "start those nodes with their old disks; if these are lost for good, see 'Only some partitions " +
		"are lost' in docs/operating.md"
)

// ShortfallHint returns the advice about groups without a majority.
func ShortfallHint(fs []Shortfall) string {
	hint := AwayHint
	for i := range fs {
		switch {
		case fs[i].Lost && fs[i].Group == "__meta":
			return LostHint
		case fs[i].Lost:
			hint = PartlyLostHint
		}
	}
	return hint
}

// Shortfall is a group whose majority the answering node cannot reach.
type Shortfall struct {
	Group   string         `json:"group"`
	Voters  int            `json:"voters"`
	Present int            `json:"present"`
	Missing []MissingVoter `json:"missing"`
	// Lost: so many disks are lost that the others can never be a majority.
	Lost bool `json:"lost"`
}

// MissingVoter is a voter that does not take part.
type MissingVoter struct {
	ReplicaID uint64 `json:"replica_id"`
	Node      int32  `json:"node"`
	Store     string `json:"store"`
	// State is unreachable or replaced. Replaced means that the node has another disk now.
	State string `json:"state"`
	// CurrentStore is the store that a replaced voter's node has now.
	CurrentStore string `json:"current_store,omitempty"`
}

// Replica is a replica on the answering node. Counters are since process start.
type Replica struct {
	Node           int32  `json:"node,omitempty"`
	Topic          string `json:"topic"`
	Partition      int32  `json:"partition"`
	Group          string `json:"group"`
	ReplicaID      uint64 `json:"replica_id"`
	Role           string `json:"role"`
	LeaderNode     int32  `json:"leader_node"`
	Term           uint64 `json:"term"`
	FirstIndex     uint64 `json:"first_index"`
	LastIndex      uint64 `json:"last_index"`
	CommitIndex    uint64 `json:"commit_index"`
	AppliedIndex   uint64 `json:"applied_index"`
	SnapshotIndex  uint64 `json:"snapshot_index"`
	LogStartOffset int64  `json:"log_start_offset"`
	HighWatermark  int64  `json:"high_watermark"`
	// consumers with read_committed get the records before it
	LastStableOffset      int64     `json:"last_stable_offset"`
	SizeBytes             int64     `json:"size_bytes"` // of the records on the disk
	State                 string    `json:"state"`
	Reason                string    `json:"reason,omitempty"` // the reason if it is halted, quarantined or damaged
	Resting               bool      `json:"resting"`          // the group is idle and sends no heartbeats
	SnapshotsCreated      uint64    `json:"snapshots_created"`
	SnapshotsInstalled    uint64    `json:"snapshots_installed"`
	SnapshotBytesReceived uint64    `json:"snapshot_bytes_received"`
	SnapshotBytesReused   uint64    `json:"snapshot_bytes_reused"`
	EntriesReplayed       uint64    `json:"entries_replayed"`
	Transfer              *Transfer `json:"transfer"`
	// OldestTransaction is open and holds the last stable offset. Only the leader has it.
	OldestTransaction *OpenTransaction `json:"oldest_transaction,omitempty"`
	Compaction        *Compaction      `json:"compaction,omitempty"`
	// MirrorWaits is the reason why the copy of a mirror's partition has not been in step for a while.
	MirrorWaits string `json:"mirror_waits,omitempty"`
	// FutureRecordMs is the time of a record, in Unix milliseconds, that keeps retention from removing old ones.
	FutureRecordMs int64 `json:"future_record_ms,omitempty"`
	// Tier is nil unless the replica has segments in the object store, or on their way there.
	Tier *ReplicaTier `json:"tier,omitempty"`
	// Progress is the progress of the replica in the view of its leader. A node has it only for
	// groups that it leads.
	*Progress
	// Followers, on a leader, are the group's other replicas.
	Followers []Follower `json:"followers,omitempty"`
}

// Progress is the progress of a replica in the view of its leader.
type Progress struct {
	// MatchIndex is the highest index that is known to be durable on the replica. LagEntries is the
	// number of later entries in the leader's log, and LagBytes their size, estimated by the mean
	// size of the leader's entries.
	MatchIndex uint64 `json:"match_index"`
	LagEntries uint64 `json:"lag_entries"`
	LagBytes   int64  `json:"lag_bytes"`
	// Late is set for a voter that has not caught up with its leader for 10 s.
	Late bool `json:"late,omitempty"`
}

// Follower is a replica in the view of its leader.
type Follower struct {
	ReplicaID uint64 `json:"replica_id"`
	Node      int32  `json:"node"` // 0: unknown
	Learner   bool   `json:"learner,omitempty"`
	Alive     bool   `json:"alive"` // its node is connected
	// State is raft's: StateProbe, StateReplicate or StateSnapshot.
	State string `json:"state"`
	Progress
}

// Transfer is a transfer of a snapshot.
type Transfer struct {
	Group          string  `json:"group"`
	Topic          string  `json:"topic"`
	Partition      int32   `json:"partition"`
	Direction      string  `json:"direction"` // in or out
	State          string  `json:"state"`     // queued, manifest, transferring or finishing
	Source         int32   `json:"source_node"`
	Target         int32   `json:"target_node"`
	Index          uint64  `json:"index"` // of the snapshot
	Term           uint64  `json:"term"`
	BytesDone      uint64  `json:"bytes_done"`
	BytesTotal     uint64  `json:"bytes_total"`
	BytesReused    uint64  `json:"bytes_reused"`
	BytesPerSecond float64 `json:"bytes_per_second"`
	SecondsLeft    float64 `json:"seconds_left"` // 0: unknown
	Seconds        float64 `json:"seconds"`      // since its start
	Attempts       int     `json:"attempts"`
	// BytesReceived came over the network, and From has their sources. Both are set only for
	// transfers to this node.
	BytesReceived uint64           `json:"bytes_received"`
	From          []TransferSource `json:"from,omitempty"`
}

// TransferSource is a source of a snapshot's bytes: "node 2", "object store".
type TransferSource struct {
	Source string `json:"source"`
	Bytes  uint64 `json:"bytes"`
}

// Digest is the answer of /v1/digest: over the stored batches as a consumer reads them.
type Digest struct {
	From    int64  `json:"from"`
	To      int64  `json:"to"`
	Records int64  `json:"records"`
	Batches int64  `json:"batches"`
	SHA256  string `json:"sha256"`
}

// Snapshots is the answer of GET /v1/snapshots.
type Snapshots struct {
	Snapshots []Checkpoint `json:"snapshots"` // of this node
	Archived  *Archived    `json:"archived,omitempty"`
	// ObjectStore is nil if the node has none. The answer of POST has it, too.
	ObjectStore *ObjectStore `json:"object_store,omitempty"`
}

// TakenSnapshots is the answer of POST /v1/snapshots?nodes=all.
type TakenSnapshots struct {
	Snapshots []Checkpoint `json:"snapshots"` // of all nodes
	// Failed are the nodes that took none.
	Failed []FailedNode `json:"failed_nodes"`
}

// FailedNode is a node that did not do its part, with the reason.
type FailedNode struct {
	Node  int32  `json:"node"`
	Error string `json:"error"`
}

// Checkpoint is a checkpoint on a node.
type Checkpoint struct {
	// Node is the node. It is absent if this is the answering one.
	Node      int32  `json:"node,omitempty"`
	Group     string `json:"group"`
	GroupID   uint64 `json:"group_id"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Index     uint64 `json:"index"`
	Leader    bool   `json:"leader"`
	// Uploaded is the index in the object store after a POST with upload; 0 without upload, or if
	// this node does not lead the group.
	Uploaded uint64 `json:"uploaded,omitempty"`
	Error    string `json:"error,omitempty"`
}

// Archived has the cluster's snapshots in the object store.
type Archived struct {
	URL       string             `json:"url"`             // empty: none is set
	Error     string             `json:"error,omitempty"` // why the list is not complete
	Snapshots []ArchivedSnapshot `json:"snapshots"`
	// Omitted counts the older snapshots that a very long list leaves out.
	Omitted int `json:"omitted,omitempty"`
}

// ArchivedSnapshot is a snapshot in the object store.
type ArchivedSnapshot struct {
	Group      string    `json:"group"` // empty if it is not in the metadata
	GroupID    uint64    `json:"group_id"`
	Index      uint64    `json:"index"`
	LeaderTerm uint64    `json:"leader_term"`
	Modified   time.Time `json:"modified"`
	Object     string    `json:"object"` // its manifest
}
