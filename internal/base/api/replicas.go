package api

// Replicas has the replicas of one node, and the problems that this node knows.
type Replicas struct {
	Node    int32  `json:"node"`
	Version string `json:"version,omitempty"` // of the node
	// Starting is the step of the start that the node waits for. It is empty when clients are served.
	Starting string    `json:"starting,omitempty"`
	Replicas []Replica `json:"replicas"`
	Retired  []Replica `json:"retired"`
	// WithoutQuorum has the Raft groups without a majority, in the view of this node.
	WithoutQuorum []MissingQuorum `json:"without_quorum"`
	// Degradation is nil unless the answering node is degraded.
	Degradation *Degradation `json:"sickness,omitempty"`
	// Peers are the connections to the other nodes.
	Peers []Peer `json:"peers,omitempty"`
	// Foundings has the answering node, and the peers whose settings it knows.
	Foundings []Founding `json:"foundings,omitempty"`
	// Disk is the disk of the answering node. It is nil while the node starts, and in the responses of old releases.
	Disk *Disk `json:"disk,omitempty"`
	// OpenFiles describes a lack of file descriptors in the last seconds. It is empty if there was none.
	OpenFiles string `json:"open_files,omitempty"`
	// Corruption describes corrupt data that the node found on its disk recently. It is empty if there was none.
	Corruption string `json:"damage,omitempty"`
	// ObjectStore is nil if the node has none.
	ObjectStore *ObjectStore `json:"object_store,omitempty"`
	// Tiers is nil while no partition needs the object store for remote segments.
	Tiers *Tiers `json:"tiers,omitempty"`
	// MirrorProblems are those that this node knows.
	MirrorProblems []MirrorProblem `json:"mirror_problems,omitempty"`
	// GroupSettings has the defaults and bounds for groups that are set, and in force on the node.
	GroupSettings map[string]string `json:"group_settings,omitempty"`
	// SettingDifferences has the cluster settings for which the node's file has another value than the one in force.
	SettingDifferences []SettingDifference `json:"setting_differences,omitempty"`
	// GroupProblems are those that this node has found in groups.
	GroupProblems []GroupProblem `json:"group_problems,omitempty"`
	// ClientProblems name the clients that create too much on this node.
	ClientProblems []ClientProblem `json:"client_problems,omitempty"`
	// HangingTransactions are those that this node coordinates and that should have ended, at most 100 of them.
	HangingTransactions []Transaction `json:"hanging_transactions,omitempty"`
	// CertificateFiles are those of the node, and RefusedCertificates are the reasons why it is not connected with
	// other nodes.
	CertificateFiles    []CertificateFile    `json:"certificate_files,omitempty"`
	RefusedCertificates []RefusedCertificate `json:"refused_certificates,omitempty"`
	// LacksOAuthKeys is set until the node has read the keys of each issuer of tokens.
	LacksOAuthKeys bool `json:"lacks_oauth_keys,omitempty"`
	// Unreached has the addresses of the node about which probes complain.
	Unreached []UnreachedAddress `json:"unreached,omitempty"`
	// TopicReplicas is the number of the node's replicas that count against its limit.
	TopicReplicas int `json:"topic_replicas,omitempty"`
	// MaxReplicas is that limit.
	MaxReplicas int `json:"max_replicas,omitempty"`
	// UnknownVariables has a sentence for each environment variable of the node that looks like a setting and is none.
	UnknownVariables []string `json:"unknown_variables,omitempty"`
	// ClockAheadSeconds is the node's clock minus that of the other nodes. It is absent below 10 seconds.
	ClockAheadSeconds int64 `json:"clock_ahead_seconds,omitempty"`
	// Return is nil unless the node catches up after an outage.
	Return *Return `json:"return,omitempty"`
	// Backfill is nil unless the node has incomplete replicas.
	Backfill *Backfill `json:"backfill,omitempty"`
	// YieldsToProducers is set while the node throttles the replacement of replicas for its producers.
	YieldsToProducers bool `json:"yields_to_producers,omitempty"`
	// SpeedUpSeconds is the time for which the node will not throttle the recovery of replicas for its producers.
	SpeedUpSeconds float64 `json:"speed_up_seconds,omitempty"`
	// Backlog is absent if the node is on time and no work waits.
	Backlog Backlog `json:"backlog,omitzero"`
	// Saturation is nil unless the requests of clients have been queued for several seconds.
	Saturation *Saturation `json:"saturation,omitempty"`
	// UnsureReplicas are the ids of those that may have lost the end of their Raft log, until a leader catches them up.
	UnsureReplicas []uint64 `json:"unsure_replicas,omitempty"`
	// FailingJobs are the background jobs of the node that keep failing.
	FailingJobs []FailingJob `json:"failing_jobs,omitempty"`
}

// Replica is a replica on the answering node. Its counters begin with the process.
type Replica struct {
	Node            int32  `json:"node,omitempty"`
	Topic           string `json:"topic"`
	Partition       int32  `json:"partition"`
	RaftGroup       string `json:"group"`
	ReplicaID       uint64 `json:"replica_id"`
	Role            string `json:"role"`
	LeaderNode      int32  `json:"leader_node"`
	Term            uint64 `json:"term"`
	FirstIndex      uint64 `json:"first_index"`
	LastIndex       uint64 `json:"last_index"`
	CommitIndex     uint64 `json:"commit_index"`
	AppliedIndex    uint64 `json:"applied_index"`
	CheckpointIndex uint64 `json:"snapshot_index"`
	LogStartOffset  int64  `json:"log_start_offset"`
	HighWatermark   int64  `json:"high_watermark"`
	// Consumers with read_committed get the records before LastStableOffset.
	LastStableOffset int64  `json:"last_stable_offset"`
	SizeBytes        int64  `json:"size_bytes"` // of the records on the disk
	State            string `json:"state"`
	Reason           string `json:"reason,omitempty"` // the reason if it is halted, quarantined or corrupt
	Idle             bool   `json:"resting"`          // the Raft group is idle and sends no heartbeats
	// RefusesWrites is set on a leader whose majority needs a halted replica with a full Raft log.
	RefusesWrites bool `json:"refuses_writes,omitempty"`
	// Witness: it keeps only the records that another replica may lack.
	Witness bool `json:"witness,omitempty"`
	// Incomplete is set while the replica backfills old records.
	Incomplete bool `json:"incomplete,omitempty"`
	// ApplyWaits is set while the replica lacks disk space or a file, such as the output of a compaction, for its log.
	ApplyWaits            bool      `json:"apply_waits,omitempty"`
	CheckpointsCreated    uint64    `json:"snapshots_created"`
	SnapshotsInstalled    uint64    `json:"snapshots_installed"`
	SnapshotBytesReceived uint64    `json:"snapshot_bytes_received"`
	SnapshotBytesReused   uint64    `json:"snapshot_bytes_reused"`
	EntriesReplayed       uint64    `json:"entries_replayed"`
	Transfer              *Transfer `json:"transfer"`
	// OldestTransaction is open and blocks the last stable offset. Only the leader has it.
	OldestTransaction *OpenTransaction `json:"oldest_transaction,omitempty"`
	Compaction        *Compaction      `json:"compaction,omitempty"`
	// ReasonCodes say what Reason means, for programs.
	ReasonCodes []string `json:"reason_codes,omitempty"`
	// MissingBytes are those that an incomplete replica has yet to fetch. They are not part of SizeBytes.
	MissingBytes int64 `json:"missing_bytes,omitempty"`
	// DroppedBytes are those of the partition that a witness does not keep. They are not part of SizeBytes either.
	DroppedBytes int64 `json:"dropped_bytes,omitempty"`
	// MirrorWaits is the reason why a mirrored partition has not been caught up for a while.
	MirrorWaits string `json:"mirror_waits,omitempty"`
	// FutureRecordMs is the time of a record, in Unix milliseconds, that keeps retention from removing old ones.
	FutureRecordMs int64 `json:"future_record_ms,omitempty"`
	// Tier is nil unless the replica has segments in the object store, or on their way there.
	Tier *ReplicaTier `json:"tier,omitempty"`
	// Progress is the progress of the replica in the view of its leader. A node has it only for
	// Raft groups that it leads.
	*Progress
	// Followers, on a leader, are the other replicas of the Raft group.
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
	// Late is set for a voter that has not caught up with its leader for 10 s, or since it was away.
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

// TransferList has the running transfers of snapshots from and to one node.
type TransferList struct {
	Transfers []Transfer `json:"transfers"`
}

// Transfer is a transfer of a snapshot.
type Transfer struct {
	RaftGroup      string  `json:"group"`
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

// Digest is a hash of the stored batches of a replica, as a consumer reads them.
type Digest struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Next is the offset after the last batch, if that reaches beyond To.
	Next    int64  `json:"next,omitempty"`
	Records int64  `json:"records"`
	Batches int64  `json:"batches"`
	SHA256  string `json:"sha256"`
}
