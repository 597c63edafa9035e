package api

import "time"

// RestoreInfo describes the restore or recovery that has made a cluster.
type RestoreInfo struct {
	// From is the id of the old cluster.
	From string    `json:"from"`
	At   time.Time `json:"at"`
	// BackupAt is the time of the restored state. A recovery from a disk has none.
	BackupAt time.Time `json:"backup_at,omitzero"`
	// Held are the topics whose records and committed offsets stay until an operator resumes their retention.
	Held []string `json:"held_topics"`
}

// Release has the topics whose retention resumes after a restore or recovery.
type Release struct {
	DryRun bool            `json:"dry_run"`
	Topics []ReleasedTopic `json:"topics"`
	// Uncounted are the partitions and the shards of consumer groups whose leaders have not answered. The numbers lack
	// their part.
	Uncounted []string `json:"uncounted,omitempty"`
	// Unchecked is set if all retention has waited for an object store that fails. It resumes, too.
	Unchecked bool `json:"unchecked,omitempty"`
}

// ReleasedTopic is a topic with paused retention, and the data that is removed when it resumes.
type ReleasedTopic struct {
	Topic string `json:"topic"`
	// Compacted: compaction resumes, too. The numbers do not have the records that it will remove.
	Compacted bool `json:"compacted"`
	Surplus
}

// Surplus is the data that only a hold keeps.
type Surplus struct {
	// Records is the number of records, and RemovedRecords the number of those beyond the retention. Both are
	// differences of offsets, so the markers of transactions and the gaps of compaction count, too.
	Records        int64 `json:"records"`
	RemovedRecords int64 `json:"removed_records"`
	RemovedBytes   int64 `json:"removed_bytes"`
	// ExpiredOffsets is the number of committed offsets that are older than their retention.
	ExpiredOffsets int `json:"expired_offsets"`
}

// Add adds the numbers of another part.
func (s *Surplus) Add(more Surplus) {
	s.Records += more.Records
	s.RemovedRecords += more.RemovedRecords
	s.RemovedBytes += more.RemovedBytes
	s.ExpiredOffsets += more.ExpiredOffsets
}
