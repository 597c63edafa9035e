package adminapi

import "chronik/internal/base/api"

// Topic is a row of the list of topics.
type Topic struct {
	Topic             string `json:"topic"`
	ID                string `json:"id"`
	Internal          bool   `json:"internal"`
	Partitions        int    `json:"partitions"`
	ReplicationFactor int    `json:"replication_factor"`
	Error             string `json:"error,omitempty"`
	// Offline partitions have no leader. UnderReplicated ones have a leader, but too few replicas in their ISR.
	Offline         int `json:"offline_partitions,omitempty"`
	UnderReplicated int `json:"under_replicated_partitions,omitempty"`
	// Totals is nil if the sizes are not known.
	*Totals
}

// Totals are the records of a topic in the partitions whose leader answers.
type Totals struct {
	// Records counts offsets. So it includes transaction markers, and the records that compaction has removed.
	Records     int64 `json:"records"`
	SizeBytes   int64 `json:"size_bytes"`
	RemoteBytes int64 `json:"cold_bytes,omitempty"`        // only in the object store, and not part of SizeBytes
	Silent      int   `json:"silent_partitions,omitempty"` // the number of the other partitions
	// Written is the sum of the end offsets. It grows with each record, and does not shrink when old ones are removed.
	Written int64 `json:"written"`
}

// TopicDetail describes a topic.
type TopicDetail struct {
	Topic      string      `json:"topic"`
	ID         string      `json:"id"`
	Internal   bool        `json:"internal"`
	Partitions []Partition `json:"partitions"`
	Configs    []Config    `json:"configs"`
	// ConfigError is the reason why the settings are missing.
	ConfigError string `json:"config_error,omitempty"`
}

// Partition is a partition of a topic. The offsets and the size are -1 if its leader does not answer.
type Partition struct {
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader"` // -1: none
	LeaderEpoch int32   `json:"leader_epoch"`
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	Start       int64   `json:"log_start_offset"`
	End         int64   `json:"high_watermark"`
	// Stable is the last stable offset: consumers with read_committed wait there for an open transaction.
	Stable int64 `json:"last_stable_offset"`
	// SizeBytes is nil if the sizes are not known.
	SizeBytes *int64 `json:"size_bytes,omitempty"`
	// RemoteBytes are only in the object store, and not part of SizeBytes.
	RemoteBytes int64 `json:"cold_bytes,omitempty"`
	// OpenTransaction blocks the last stable offset. Only 'chronik topic describe' looks for it.
	OpenTransaction *OpenTransaction `json:"open_transaction,omitempty"`
	// Incomplete has the replicas that backfill old records. They vote, but they are not in the ISR.
	Incomplete []api.IncompleteReplica `json:"incomplete,omitempty"`
	// Witness is nil if the partition has none. It is neither in Replicas nor in the ISR.
	Witness *api.Witness `json:"witness,omitempty"`
}

// OpenTransaction is the transaction that blocks the last stable offset of a partition.
type OpenTransaction struct {
	ID         string `json:"transactional_id"` // empty if no coordinator knows the producer
	ProducerID int64  `json:"producer_id"`
	Epoch      int16  `json:"producer_epoch"`
}

// Config is a setting of a topic or a group with its value.
type Config struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// Source is the place of the value: topic, group, cluster, node or default.
	Source string `json:"source"`
	Doc    string `json:"doc,omitempty"` // the meaning of the setting
}

// Emptied describes the removal of all records of a topic.
type Emptied struct {
	Topic   string `json:"topic"`
	TopicID string `json:"topic_id"`
	// Records is the number of removed offsets. Markers of transactions and gaps count, too.
	Records    int64              `json:"records"`
	Partitions []EmptiedPartition `json:"partitions"`
	DryRun     bool               `json:"dry_run"`
	// Warnings names the groups that have not consumed the records. After the removal, it names the stopped ones that
	// could not be moved to the first record that stays.
	Warnings []string `json:"warnings,omitempty"`
}

// EmptiedPartition has the first offset of a partition before and after the removal.
type EmptiedPartition struct {
	Partition int32 `json:"partition"`
	Before    int64 `json:"before"`
	After     int64 `json:"after"`
}
