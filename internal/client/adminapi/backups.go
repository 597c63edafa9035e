package adminapi

import "chronik/internal/base/api"

// ListCheckpoints lists the checkpoints of this node and the backups of the cluster.
type ListCheckpoints struct {
	Op[api.CheckpointList] `route:"GET /v1/snapshots" needs:"describe"`

	Archived string `query:"archived"` // With `false`, the response leaves out the backups.
}

// TakeCheckpoints writes checkpoints now. The response comes when they are durable. It is a TakenCheckpoints with
// `nodes=all`.
type TakeCheckpoints struct {
	Op[NewCheckpoints] `route:"POST /v1/snapshots" needs:"alter"`

	// With `all`, all nodes write checkpoints. Without it, only the answering node does.
	Nodes string `query:"nodes"`
	// Write only that of this partition of the topic. -1 means all partitions.
	Partition *int32 `query:"partition" min:"-1" default:"-1"`
	// Write only those of this topic.
	Topic string `query:"topic"`
	// Each node also uploads the checkpoints of the partitions that it leads, as backups.
	Upload bool `query:"upload"`
}

// ListRestorePoints lists the recovery points.
type ListRestorePoints struct {
	Op[api.RecoveryPoints] `route:"GET /v1/snapshots/moments" needs:"describe"`
}

// ListBackupTopics lists the topics that have a backup, also deleted ones. It reads one object for each partition.
type ListBackupTopics struct {
	Op[api.BackupTopics] `route:"GET /v1/backup/topics" needs:"describe"`
}

// ForgetTopic removes the past of a topic from the object store.
type ForgetTopic struct {
	Op[api.Forgotten] `route:"POST /v1/snapshots/forget" needs:"alter"`

	// The name or the id of an existing or deleted topic.
	Topic  string `query:"topic" required:"topic is missing: want the name or the id of a topic"`
	DryRun bool   `query:"dry_run"`
}

// ReportDrill keeps the result of a drill on this node. The command `chronik backup drill` sends it to each node. It
// needs one of the two parameters.
type ReportDrill struct {
	Op[api.Drills] `route:"POST /v1/backup/drills" needs:"alter"`

	// The cause for which a drill has failed.
	Problem string `query:"problem"`
	// The time that the restore of a good drill took, in milliseconds.
	RestoreMs *int64 `query:"restore_ms" max:"2147483647" default:"-1"`
}

// ReportDamage reports a fault in the backup to this node. The command `chronik backup verify` sends it to each node.
// The backup is then at risk, until the leaders have read it back and have uploaded the corrupt bytes again.
type ReportDamage struct {
	Op[api.CorruptionReport] `route:"POST /v1/backup/damage" needs:"alter"`

	// The fault that was found.
	Problem string `query:"problem" required:""`
	// The id of a Raft group whose backup has the fault. Without it, the report is about all of them.
	GroupIDs []string `query:"group_id"`
}

// CloneTopic makes a new topic with the records and the offsets of this one. It needs an object store. For a compacted
// topic, use the command `chronik topic clone`.
// Permission: Read on the topic, and Create on the new one. The offsets of a group need Read on that group.
type CloneTopic struct {
	Op[api.Cloned] `route:"POST /v1/topics/{topic}/clone" needs:"acls"`

	Topic  string `path:"topic"`
	As     string `query:"as" required:"as is missing: want the name of the new topic"` // The name of the new topic.
	DryRun bool   `query:"dry_run"`
	Wait   bool   `query:"wait"`
	// Make the topic although the backup is known to lack records. Otherwise that is refused, also in a dry run.
	AcceptLoss bool `query:"accept_loss"`
}

// RestoreTopic makes a topic from a recovery point. The path may also have the id of the topic. For a compacted topic,
// use the command `chronik backup restore`.
// Permission: The same as for a clone. A deleted topic, or one of another cluster, needs Alter on the cluster.
type RestoreTopic struct {
	Op[api.Cloned] `route:"POST /v1/topics/{topic}/restore" needs:"acls"`

	At string `query:"at" required:""` // A time such as `2026-12-24T18:00:00Z`, or `last` for the newest backups.
	TopicRestore
}

// TopicRestore has the parameters that both restores of a topic share.
type TopicRestore struct {
	Topic   string `path:"topic"`
	As      string `query:"as"`      // The name of the new topic. The default is the old name.
	Cluster string `query:"cluster"` // The id of the cluster whose backups have the topic. The default is this cluster.
	DryRun  bool   `query:"dry_run"`
	Wait    bool   `query:"wait"`
	// Make the topic although the backup is known to lack records. Otherwise that is refused, also in a dry run.
	AcceptLoss bool `query:"accept_loss"`
}

// RestoreTopicExactly restores a topic as it was. The topic keeps its offsets, groups, settings and replication factor,
// and its retention is paused. The path may also have its id. A topic of this name that a client has created on
// demand is replaced, and another topic gets its records.
// Permission: The same as for `POST /v1/topics/{topic}/restore`. To replace a topic, the user also needs Read and
// Delete on it.
type RestoreTopicExactly struct {
	Op[api.Cloned] `route:"POST /v1/backup/topics/{topic}/restore" needs:"acls"`

	At string `query:"at"` // A time such as `2026-12-24T18:00:00Z`. The default is the newest backup.
	TopicRestore
}
