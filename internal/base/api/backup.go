package api

import (
	"fmt"
	"time"
)

// CheckpointList has the checkpoints of one node, and the cluster's backups in the object store.
type CheckpointList struct {
	Checkpoints []Checkpoint `json:"snapshots"` // of this node
	Backups     *BackupList  `json:"archived,omitempty"`
	// ObjectStore is nil if the node has none.
	ObjectStore *ObjectStore `json:"object_store,omitempty"`
}

// RequestedCheckpoints are the checkpoints that one node has written on request.
type RequestedCheckpoints struct {
	Requested   bool         `json:"requested"` // always true
	Checkpoints []Checkpoint `json:"snapshots"`
	// ObjectStore is nil if the node has none.
	ObjectStore *ObjectStore `json:"object_store,omitempty"`
}

// TakenCheckpoints are the checkpoints that all nodes have written on request.
type TakenCheckpoints struct {
	Checkpoints []Checkpoint `json:"snapshots"` // of all nodes
	// Failed are the nodes that took none.
	Failed []FailedNode `json:"failed_nodes"`
}

// FailedNode is a node that did not do its part, with the reason.
type FailedNode struct {
	Node  int32  `json:"node"`
	Error string `json:"error"`
}

// Checkpoint is the durable state of a replica on the disk of its node.
type Checkpoint struct {
	// Node is absent if it is the answering one.
	Node        int32  `json:"node,omitempty"`
	RaftGroup   string `json:"group"`
	RaftGroupID uint64 `json:"group_id"`
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	Index       uint64 `json:"index"`
	Leader      bool   `json:"leader"`
	// Uploaded is the index in the object store after a POST with upload; 0 without upload, or if
	// this node does not lead the Raft group.
	Uploaded uint64 `json:"uploaded,omitempty"`
	Error    string `json:"error,omitempty"`
}

// BackupList has the cluster's backups in the object store.
type BackupList struct {
	URL     string         `json:"url"`             // empty: none is set
	Error   string         `json:"error,omitempty"` // why the list is not complete
	Backups []StoredBackup `json:"snapshots"`
	// Omitted counts the older backups that a very long list leaves out.
	Omitted int `json:"omitted,omitempty"`
}

// StoredBackup is a backup in the object store.
type StoredBackup struct {
	RaftGroup   string    `json:"group"` // empty if it is not in the metadata
	RaftGroupID uint64    `json:"group_id"`
	Index       uint64    `json:"index"`
	LeaderTerm  uint64    `json:"leader_term"`
	Modified    time.Time `json:"modified"`
	Object      string    `json:"object"` // its manifest
}

// BackupProgress describes the backup of the Raft groups that a node leads.
type BackupProgress struct {
	// CompleteUpTo is the time up to which the store has all of them. It is absent if the node leads none, or if
	// Pending is not 0.
	CompleteUpTo time.Time `json:"complete_up_to,omitzero"`
	// Pending is the number of Raft groups without such a date.
	Pending int `json:"pending_groups,omitempty"`
	// Late has the Raft groups whose due state is not in the store, or cannot be read there.
	Late []string `json:"late_groups,omitempty"`
	// Suspect has the Raft groups, also of other leaders, that wait for a repair after a failed drill or check.
	Suspect []string `json:"suspect_groups,omitempty"`
	// Problem is the reason why the backup is at risk, and Advice is the remedy.
	Problem string `json:"problem,omitempty"`
	Advice  string `json:"advice,omitempty"`
	// Loss is the cause of the last loss of objects, for a day. The node uploads them again.
	Loss string `json:"loss,omitempty"`
	// Cleaning is the reason why old backups are not removed.
	Cleaning string `json:"cleaning_problem,omitempty"`
	// Marks has the times of the nodes' marks in the store. It is absent if the node has not listed them lately.
	Marks map[int32]time.Time `json:"marks,omitempty"`
	// OwnMark is a date of this node's mark. Each node with the same store has it in Marks, or a later one.
	OwnMark time.Time `json:"own_mark,omitzero"`
}

// CorruptionReport is the response to the report of a fault in the backup.
type CorruptionReport struct {
	// Suspect has the Raft groups whose backups wait for a repair.
	Suspect []string `json:"suspect_groups"`
}

// States of a BackupState.
const (
	// BackupNone: no node has an object store.
	BackupNone = "none"
	// BackupComplete: the store has all partitions, and the uploads keep up.
	BackupComplete = "complete"
	// BackupPending: some leaders have neither uploaded nor found an earlier backup yet. One may exist.
	BackupPending = "pending"
	// BackupAtRisk: uploads fail or fall behind, or objects cannot be read. A problem has the reason.
	BackupAtRisk = "at_risk"
	// BackupUnknown: some partitions have no leader that reports their backup.
	BackupUnknown = "unknown"
)

// BackupState sums up the backup of a cluster.
type BackupState struct {
	State string `json:"state"`
	// CompleteUpTo is the time up to which the store has all partitions. It is absent if that is not known.
	CompleteUpTo time.Time `json:"complete_up_to,omitzero"`
	// Drills is absent if no drill has reported its result.
	Drills Drills `json:"drills,omitzero"`
}

// FailedDrill begins the Problem of a BackupProgress if the newest report about its Suspect groups is that of a drill.
const FailedDrill = "a drill has failed: "

// Drills has the last results of 'chronik backup drill'.
type Drills struct {
	// LastGood is the end of the last drill that has passed, and RestoreSeconds the time that its restore took.
	LastGood       time.Time `json:"last_good,omitzero"`
	RestoreSeconds float64   `json:"restore_seconds,omitempty"`
	// LastFailed is the end of the last drill that has failed, and Problem its cause. A good drill may have followed.
	LastFailed time.Time `json:"last_failed,omitzero"`
	Problem    string    `json:"problem,omitempty"`
}

// Merge adds the results of other that are newer.
func (d *Drills) Merge(other Drills) {
	if other.LastGood.After(d.LastGood) {
		d.LastGood, d.RestoreSeconds = other.LastGood, other.RestoreSeconds
	}
	if other.LastFailed.After(d.LastFailed) {
		d.LastFailed, d.Problem = other.LastFailed, other.Problem
	}
}

// BackupTopics has the topics that can be restored from the object store, by name.
type BackupTopics struct {
	Topics []BackupTopic `json:"topics"`
}

// BackupTopic is a topic with a backup.
type BackupTopic struct {
	Topic      string `json:"topic"`
	ID         string `json:"id"`
	Partitions int32  `json:"partitions"`
	// Records counts the offsets in the newest backups, also those of markers and of compacted records.
	Records int64     `json:"records"`
	Newest  time.Time `json:"newest_backup"`
	// Deleted is set if the cluster no longer has the topic.
	Deleted bool `json:"deleted"`
}

// RecoveryPoints has the times whose state can be restored from the object store.
type RecoveryPoints struct {
	RecoveryPoints []RecoveryPointRange `json:"moments"` // the oldest first
}

// RecoveryPointRange is a series of recovery points that can be restored, at equal distances.
type RecoveryPointRange struct {
	From         time.Time `json:"from"`
	To           time.Time `json:"to"`
	EverySeconds float64   `json:"every_seconds"` // 0 if it is one recovery point
	// MissingRaftGroups is the highest number of Raft groups that one of the recovery points lacks.
	MissingRaftGroups int `json:"missing_groups"`
}

// Forgotten is a topic whose past is removed from the object store.
type Forgotten struct {
	Topic   string `json:"topic"`
	TopicID string `json:"topic_id"`
	Deleted bool   `json:"deleted"`
	// LastBackup is the time of the newest backup of a deleted topic.
	LastBackup time.Time `json:"last_snapshot,omitzero"`
	FreedBytes int64     `json:"freed_bytes"`
	// StoredBytes is the size of the topic in the object store. Only a dry run measures it.
	StoredBytes int64 `json:"stored_bytes,omitempty"`
	// OtherClusters are those whose folders in the same object store still have the topic. SearchError is the reason
	// why there may be more.
	OtherClusters []string `json:"other_clusters,omitempty"`
	SearchError   string   `json:"search_error,omitempty"`
}

// Describe returns a text that distinguishes the topic from others of its name.
func (f Forgotten) Describe() string {
	if f.Deleted {
		return fmt.Sprintf("the deleted topic %s (id %s, newest backup %s)", f.Topic, f.TopicID,
			f.LastBackup.Format(time.RFC3339))
	}
	return fmt.Sprintf("the existing topic %s (id %s)", f.Topic, f.TopicID)
}
