package drill

import (
	"time"

	"chronik/internal/objstore/restore"
)

// Report is the result of a drill.
type Report struct {
	Cluster string `json:"cluster"`
	Store   string `json:"store"`
	// Problems are the reasons why the drill has failed. It has passed if there are none.
	Problems []string `json:"problems"`
	// BackupFault is the first problem of the backup itself. It is absent if only the running cluster was unreadable.
	BackupFault string `json:"backup_fault,omitempty"`
	// Ahead and Split are the offsets and the transactions that may not fit the restored records.
	Ahead *restore.Ahead  `json:"offsets_ahead,omitempty"`
	Split []restore.Split `json:"split_transactions,omitempty"`
	// Stale is the warning that the last recovery points are incomplete.
	Stale string `json:"incomplete_points_in_time,omitempty"`
	// Compared is false without a running cluster. The losses are then unknown, and shown as 0.
	Compared bool `json:"compared"`
	// CompleteUpTo is the time up to which the backup has everything.
	CompleteUpTo time.Time `json:"complete_up_to,omitzero"`
	// RestoreSeconds is the time until one node has served all topics. Bytes were downloaded for that.
	RestoreSeconds float64  `json:"restore_seconds"`
	Bytes          int64    `json:"bytes"`
	Topics         []*Topic `json:"topics"`
	Groups         []Group  `json:"groups"`
}

// Topic is a topic of the backup, or of the running cluster.
type Topic struct {
	Topic string `json:"topic"`
	// Records were read. Compared counts those that the running cluster still has.
	Records  int64 `json:"records"`
	Compared int64 `json:"compared_records"`
	// Lost counts the offsets that the cluster had at the start of the drill, and that the restore does not bring back.
	// LostSeconds is the age of the oldest backup that lacks some.
	Lost        int64   `json:"lost_records"`
	LostSeconds float64 `json:"lost_seconds"`
	// Unread is true if a problem has ended the reading of a partition. More may then be lost.
	Unread bool `json:"unread,omitempty"`
	// Since is "created" or "deleted" if that has happened to the topic since the backup.
	Since string `json:"since_backup,omitempty"`
}

// Group is a group with offsets in the backup, or in the running cluster.
type Group struct {
	Group string `json:"group"`
	// Restored counts the partitions whose offsets come back, and Lost those that have one only in the cluster.
	Restored int `json:"restored_offsets"`
	Lost     int `json:"lost_offsets"`
	// Behind is the number of records by which the restored offsets are behind those of the cluster.
	Behind int64 `json:"behind_records"`
}
