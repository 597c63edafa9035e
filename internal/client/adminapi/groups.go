package adminapi

import (
	"chronik/internal/base/api"
)

// ListGroups lists the groups.
// Permission: The list has the groups on which the user has Describe. With Describe on the cluster it has all.
type ListGroups struct {
	Op[GroupList] `route:"GET /v1/groups" needs:"acls"`

	// Add the lag of each group, and its stuck partitions.
	Lag bool `query:"lag"`
	// List only the groups that read this topic or have offsets on it, with their lag there.
	Topic string `query:"topic"`
}

// GetGroup gets the members and the lag of a group.
// Permission: Describe on the group and on its topics. The waiting records need Read on the topics.
type GetGroup struct {
	Op[*GroupDetail] `route:"GET /v1/groups/describe" needs:"acls"`

	Group     string `query:"group" required:""`
	Topic     string `query:"topic"`     // List only the partitions of this topic.
	Partition *int32 `query:"partition"` // List only the partitions with this number.
}

// GetLagHistory gets the recent lag of one group or of all groups.
// Permission: Describe on the group.
type GetLagHistory struct {
	Op[api.LagHistory] `route:"GET /v1/groups/history" needs:"acls"`

	// Return the last hour of this group. Without it, the response has the last five minutes of all groups.
	Group *string `query:"group"`
	// Count only the records that are due: leave out those of share groups that wait for a delay or a backoff.
	Due bool `query:"due"`
}

// GetGroupSettings gets the settings of a group.
// Permission: DescribeConfigs on the group.
type GetGroupSettings struct {
	Op[ConfigList] `route:"GET /v1/groups/settings" needs:"acls"`

	Group string `query:"group" required:""`
}

// AlterGroup changes the settings of a group. The request needs `config` or `delete_config`.
// Permission: AlterConfigs on the group.
type AlterGroup struct {
	Op[api.AlteredGroup] `route:"POST /v1/groups/settings" needs:"acls"`

	Group string `query:"group" required:""`
	SettingChanges
	DryRun bool `query:"dry_run"`
}

// ListDelayedRecords lists the delayed records of a share group, the earliest due time first.
// Permission: Describe on the group and on its topics. Keys and values need Read on their topic.
type ListDelayedRecords struct {
	Op[*DelayedRecords] `route:"GET /v1/groups/delayed" needs:"acls"`

	Group     string `query:"group" required:""`
	Topic     string `query:"topic"`             // List only the records of this topic.
	Partition *int32 `query:"partition" min:"0"` // List only the records of the partitions with this number.
	// List only the records that block later ones of their key.
	Blocking bool `query:"blocking"`
	// Continue behind an earlier response, which has this value in `next`.
	After string `query:"after"`
	// The highest number of records in the response.
	Limit *int `query:"limit" min:"1" max:"1000" default:"50"`
	// Add the JSON of keys and values that have a schema.
	Decode bool `query:"decode"`
}

// ListDeadLetters lists the dead-letter records of a share group, the oldest first.
// Permission: Describe and DescribeConfigs on the group, Describe on the group `GROUP.retried`, and Read on the
// dead-letter topic.
type ListDeadLetters struct {
	Op[*DeadLetters] `route:"GET /v1/groups/dead-letters" needs:"acls"`

	Group *string `query:"group" required:"group is needed"`
	// The dead-letter topic, if it is not the group's present one.
	Topic string `query:"topic"`
	// Also list the records that were redriven or dismissed.
	Handled bool `query:"handled"`
	// The highest number of records in the response.
	Limit *int `query:"limit" min:"1" max:"100000" default:"1000"`
	// Add the JSON of keys and values that have a schema.
	Decode bool `query:"decode"`
	// Plain text, or conditions such as `status = PAID and total > 990`. docs/reference/record-formats.md#search-syntax describes them.
	Where string `query:"where"`
}

// CountDeadLetters counts the pending dead-letter records of all share groups.
// Permission: The response has the groups whose dead-letter records the user may list.
type CountDeadLetters struct {
	Op[DeadLetterCounts] `route:"GET /v1/groups/dead-letters/counts" needs:"acls"`
}

// RetryDeadLetters redrives dead-letter records to their queue, or dismisses them. The request needs `id`
// or `all`. Each group that reads the queue's topic gets the records again.
// Permission: Those for the list, Read on the group `GROUP.retried`, and Read and Write on the queue's topic.
type RetryDeadLetters struct {
	Op[*Retried] `route:"POST /v1/groups/retry" needs:"acls"`

	Group *string `query:"group" required:"group is needed"`
	// The dead-letter topic, if it is not the group's present one.
	Topic string `query:"topic"`
	// The id of a dead-letter record, such as `0:17`.
	IDs []string `query:"id"`
	// Allow the ids of records that were redriven or dismissed.
	Handled bool `query:"handled"`
	// Choose all pending dead-letter records.
	All bool `query:"all"`
	// Send nothing, and only mark the records as handled.
	Dismiss bool `query:"dismiss"`
	DryRun  bool `query:"dry_run"`
	// Also send records whose transaction is aborted or open. They then count as committed.
	Uncommitted bool `query:"uncommitted"`
	// In a compacted topic, also send records that overwrite a newer value or a tombstone of their key.
	Overwrite bool `query:"overwrite"`
}

// ResetOffsets sets the offsets of a group in one topic. The group must have no members. In a share group, this sets
// the start offsets.
// Permission: Read on the group and on the topic.
type ResetOffsets struct {
	Op[*ResetResult] `route:"POST /v1/groups/reset" needs:"acls"`

	OffsetReset
	Topic string `query:"topic" required:""`
	// Change only these partitions, such as `0,3`. An empty value means all.
	Partitions string `query:"partitions"`
}

// OffsetReset names a group and its new position.
type OffsetReset struct {
	Group  *string `query:"group" required:""`
	DryRun bool    `query:"dry_run"`
	// In place of `to`, move each committed offset by this number. A negative one goes back.
	ShiftBy *int64 `query:"shift_by" min:"-9223372036854775807"`
	To      string `query:"to"`
}

// ResetAllOffsets sets the offsets of a group in all topics in which it has some. The group must have no members. In a
// share group, this sets the start offsets.
// Permission: Read on the group and on its topics.
type ResetAllOffsets struct {
	Op[*ResetResult] `route:"POST /v1/groups/reset-all" needs:"acls"`

	OffsetReset
}

// SkipRecord moves a consumer group past a record. The group must have no members, and no offset that is pending in a
// transaction there. A dry run also succeeds with members or without `pass_over`, and lists the members and the records.
// Permission: Read on the group and on the topic, and Write on the topic of the copy.
type SkipRecord struct {
	Op[*Skipped] `route:"POST /v1/groups/skip" needs:"acls"`

	Group *string `query:"group" required:""`
	Topic string  `query:"topic" required:""`
	// The partition of the record.
	Partition *int32 `query:"partition" required:""`
	// The offset of the record at which the consumer fails. Only a dry run may omit it, and then lists the next records.
	Offset *int64 `query:"offset" min:"0"`
	// Skip only if the group still has this committed offset, which a dry run returns as `before`.
	Committed *int64 `query:"committed" min:"-1"`
	// Consent that the group does not get the records before `offset` either. It must be their number.
	PassOver *int `query:"pass_over" min:"0" default:"0"`
	// First copy the key, the value and the headers of each record that the group will not get to this topic. If that
	// fails, nothing is skipped.
	CopyTo string `query:"copy_to"`
	DryRun bool   `query:"dry_run"`
}

// DeleteGroup deletes a group with its offsets. The group must have no members. Its settings stay.
// Permission: Delete on the group.
type DeleteGroup struct {
	Op[*DeletedGroup] `route:"POST /v1/groups/delete" needs:"acls"`

	Group  *string `query:"group" required:"group is needed"`
	DryRun bool    `query:"dry_run"`
	Force  bool    `query:"force"`
}

// DeleteOffsets deletes the offsets of a group in one topic. No member may subscribe to the topic. A share group must
// have no members.
// Permission: Delete on the group, and Read on the topic.
type DeleteOffsets struct {
	Op[*DeletedOffsets] `route:"POST /v1/groups/delete-offsets" needs:"acls"`

	Group  *string `query:"group" required:"group is needed"`
	Topic  string  `query:"topic" required:"topic is needed"`
	DryRun bool    `query:"dry_run"`
	Force  bool    `query:"force"`
}
