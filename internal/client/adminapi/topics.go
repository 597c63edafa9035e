package adminapi

import (
	"chronik/internal/base/api"
)

// ListTopics lists the topics with their sizes.
// Permission: The list has the topics on which the user has Describe.
type ListTopics struct {
	Op[TopicList] `route:"GET /v1/topics" needs:"acls"`
}

// CreateTopic creates a topic.
// Permission: Create on the topic or on the cluster.
type CreateTopic struct {
	Op[api.CreatedTopic] `route:"POST /v1/topics" needs:"acls"`

	Topic string `query:"topic" required:"topic is needed"`
	// The number of partitions. The default is the node's `topic.default_partitions`.
	Partitions *int32 `query:"partitions" min:"1" default:"-1"`
	// The number of replicas. The default is the node's `cluster.replication_factor`.
	ReplicationFactor *int16 `query:"replication_factor" min:"1" default:"-1"`
	// A setting and its value, as `NAME=VALUE`.
	Configs []string `query:"config"`
	// Accept a retention below 10 seconds or 10 kB. Otherwise that is refused, and a dry run names it.
	AllowShortRetention bool `query:"allow_short_retention"`
	DryRun              bool `query:"dry_run"`
}

// GetTopic gets the partitions and the settings of a topic.
// Permission: Describe on the topic. The settings need DescribeConfigs.
type GetTopic struct {
	Op[*TopicDetail] `route:"GET /v1/topics/{topic}" needs:"acls"`

	Topic string `path:"topic"`
}

// GetTopicStorage finds out where the records of a topic are, and what they cost.
// Permission: Describe on the topic.
type GetTopicStorage struct {
	Op[api.TopicStorage] `route:"GET /v1/topics/{topic}/storage" needs:"acls"`

	Topic string `path:"topic"`
}

// AlterTopic changes the settings of a topic. The request needs `config` or `delete_config`.
// Permission: AlterConfigs on the topic.
type AlterTopic struct {
	Op[api.AlteredTopic] `route:"POST /v1/topics/{topic}/settings" needs:"acls"`

	Topic string `path:"topic"`
	SettingChanges
	// Accept a retention below 10 seconds or 10 kB. Otherwise that is refused, and a dry run names it.
	AllowShortRetention bool `query:"allow_short_retention"`
	DryRun              bool `query:"dry_run"`
}

// SettingChanges are changes of the settings of a topic or a group.
type SettingChanges struct {
	Set    []string `query:"config"`
	Delete []string `query:"delete_config"`
}

// AddPartitions adds partitions to a topic.
// Permission: Alter on the topic.
type AddPartitions struct {
	Op[api.ExtendedTopic] `route:"POST /v1/topics/{topic}/partitions" needs:"acls"`

	Topic string `path:"topic"`
	// The number of partitions that the topic has afterwards.
	Partitions int32 `query:"partitions" min:"1" required:"partitions is missing: want the new number of partitions"`
	DryRun     bool  `query:"dry_run"`
}

// SetReplication changes the number of replicas of a topic. The response is the plan. `GET /v1/cluster/moves` shows its
// progress.
type SetReplication struct {
	Op[api.Plan] `route:"POST /v1/topics/{topic}/replication" needs:"alter" repeatable:"true"`

	Topic string `path:"topic"`
	// The number of replicas of each partition.
	Factor int  `query:"factor" min:"1" max:"32767" required:"factor is missing: want the number of replicas of each partition"`
	DryRun bool `query:"dry_run"`
}

// CompactTopic compacts the partitions of a topic that this node leads.
type CompactTopic struct {
	Op[api.Compactions] `route:"POST /v1/topics/{topic}/compact" needs:"alter"`

	Topic     string `path:"topic"`
	Partition *int32 `query:"partition" default:"-1"` // Compact only this partition.
	Wait      bool   `query:"wait"`                   // Respond only when the compaction has ended.
}

// ExplainTopicSettings explains the settings that a topic can have.
type ExplainTopicSettings struct {
	Op[TopicSettings] `route:"GET /v1/topic-settings" needs:"login"`
}

// EmptyTopic removes all records of a topic. The topic keeps its settings, and its offsets go on. A topic that is only
// compacted is refused.
// Permission: Delete on the topic.
type EmptyTopic struct {
	Op[*Emptied] `route:"POST /v1/topics/{topic}/empty" needs:"acls"`

	Topic  string `path:"topic"`
	DryRun bool   `query:"dry_run"`
	Force  bool   `query:"force"`
}

// DeleteTopic deletes a topic with its records.
// Permission: Delete on the topic or on the cluster.
type DeleteTopic struct {
	Op[DeletedTopic] `route:"POST /v1/topics/{topic}/delete" needs:"acls"`

	Topic  string `path:"topic"`
	DryRun bool   `query:"dry_run"`
	Force  bool   `query:"force"`
}
