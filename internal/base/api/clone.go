package api

import "time"

// CloneRequest asks for a new topic with the records, offsets and groups of another one.
type CloneRequest struct {
	// Source is the name or the id of a topic. Cluster is the id of its cluster; empty: this one.
	Source, Cluster string
	// As is the name of the new topic; empty: that of the source.
	As string
	// At chooses a recovery point of the past, and Last the newest backups in the object store. Without both, the source
	// is uploaded now.
	At   time.Time
	Last bool
	// DryRun makes all checks, and creates nothing. Wait delays the response until all segments are copied.
	DryRun, Wait bool
	// AcceptLoss makes the topic although the backup is known to lack records.
	AcceptLoss bool
	// Exact keeps the settings of the source, and brings its records back to the disks. The new topic gets a hold. It
	// replaces a topic that a client has created on demand since the source was deleted.
	Exact bool
}

// Cloned describes a topic that is made from the backups of another one, its source.
type Cloned struct {
	// Topic is the new topic. ID is empty unless it was created.
	Topic string `json:"topic"`
	ID    string `json:"id,omitempty"`
	// Source and SourceID name the source. The new topic begins with the state that it had at the time At.
	Source   string    `json:"source"`
	SourceID string    `json:"source_id"`
	Cluster  string    `json:"cluster"`
	At       time.Time `json:"at"`
	// Configs are the settings of the source.
	Configs map[string]string `json:"configs"`
	// ReplicationFactor is that of the source, 0 if it is unknown.
	ReplicationFactor int `json:"replication_factor,omitempty"`
	// Changes are the settings in which the new topic differs from its source. The name replication_factor stands
	// for the number of replicas. An empty value is the default.
	Changes []ConfigChange `json:"changes,omitempty"`
	// Gaps describe in sentences the records and offsets that the last state of the source lacks, or may lack.
	// MissingRecords is the number of offsets that it is known to lack.
	Gaps           []string `json:"gaps,omitempty"`
	MissingRecords int64    `json:"missing_records,omitempty"`
	// LostPartitions have no backup, and may have had records. They come back empty.
	LostPartitions int `json:"lost_partitions,omitempty"`
	// Compacted means that no topic was created: the client must write the records of these backups again.
	Compacted  bool              `json:"compacted"`
	Partitions []ClonedPartition `json:"partitions"`
	ClonedCounts
	// Groups have their offsets in the new topic, and the groups in LeftOut do not.
	Groups  []string       `json:"groups"`
	LeftOut []LeftOutGroup `json:"left_out_groups,omitempty"`
	// SegmentsCopied is set if the request has waited until all segments were copied.
	SegmentsCopied bool `json:"copied"`
	// Held is set if the new topic has the retention of its source, which is paused until an operator resumes it.
	Held bool `json:"held,omitempty"`
	// DiskBytes go back to the disks. Each byte counts once, not for each replica.
	DiskBytes int64 `json:"disk_bytes,omitempty"`
	// Replaced is set if the new topic takes the place of one that a client has created on demand.
	Replaced *ReplacedTopic `json:"replaced,omitempty"`
}

// ReplacedTopic is a topic that a client has created after its predecessor was deleted.
type ReplacedTopic struct {
	ID      string `json:"id"`
	Records int64  `json:"records"`
	// KeptAs is the topic that has these records now. It is empty if there are none.
	KeptAs string `json:"kept_as,omitempty"`
}

// ReplicationChange is the name of the replication factor in Cloned.Changes.
const ReplicationChange = "replication_factor"

// ClonedCounts describe the content of a partition, or of all partitions.
type ClonedCounts struct {
	// Records is the number of offsets. Markers of transactions have offsets, too.
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
	// OpenTransactions are aborted in the new topic. A transaction counts in each of its partitions.
	OpenTransactions int `json:"open_transactions"`
	// LostSegments are remote segments of the source that the object store lacks.
	LostSegments int `json:"lost_segments"`
}

// ClonedPartition is a partition of the source.
type ClonedPartition struct {
	Partition      int32 `json:"partition"`
	LogStartOffset int64 `json:"log_start_offset"`
	NextOffset     int64 `json:"next_offset"`
	ClonedCounts
	// RaftGroupID, Index and CreatedAt describe its backup. They are zero if it has none.
	RaftGroupID uint64    `json:"group_id,omitempty"`
	Index       uint64    `json:"index,omitempty"`
	CreatedAt   time.Time `json:"created_at,omitzero"`
}

// LeftOutGroup is a group whose offsets are not copied.
type LeftOutGroup struct {
	Group  string `json:"group"`
	Reason string `json:"reason"`
}

// LastRecoveryPoint is the value of the parameter at that stands for the newest backups of a topic.
const LastRecoveryPoint = "last"

// CloneProgress is the progress of a partition whose remote segments are copied from another folder of the store.
type CloneProgress struct {
	// Begun: the partition has the state of its origin and takes records.
	Begun     bool  `json:"begun"`
	LeftBytes int64 `json:"left_bytes"`
	// Problem is the error of the last attempt, if that failed.
	Problem string `json:"problem,omitempty"`
	// Lost is set if the problem is a corrupt or missing backup, so that waiting does not help.
	Lost bool `json:"lost,omitempty"`
}

// TopicOrigin is the source of a restored or cloned topic whose segments are still being copied.
type TopicOrigin struct {
	ClusterID string `json:"cluster_id"`
	TopicID   string `json:"topic_id"`
	// Topic is the name of the source, if it exists in this cluster.
	Topic string    `json:"topic,omitempty"`
	At    time.Time `json:"at"`
}
