package adminapi

import "chronik/internal/base/api"

// The kinds of groups. Kafka calls them types.
const (
	KindClassic  = "classic"  // a member assigns the partitions
	KindConsumer = "consumer" // the coordinator assigns them (KIP-848)
	KindShare    = "share"    // the members share them, and acknowledge each record (KIP-932)
	KindStreams  = "streams"  // the coordinator assigns the tasks of Kafka Streams (KIP-1071)
)

// Group is a row of the list of groups.
type Group struct {
	Group       string `json:"group"`
	Kind        string `json:"kind"`
	State       string `json:"state"`
	Protocol    string `json:"protocol_type"`
	Coordinator int32  `json:"coordinator"`
	// Lag is nil if it is unknown or not wanted.
	Lag *int64 `json:"lag,omitempty"`
	// LagIsPartial is set if the lag lacks a partition.
	LagIsPartial bool `json:"lag_is_partial,omitempty"`
	// LagSeconds comes with the lag. It is the largest one of the group's partitions, and nil if one is unknown.
	LagSeconds *int64 `json:"lag_seconds,omitempty"`
	// Stuck comes with the lag. It is nil if no partition is stuck.
	Stuck *Stuck `json:"stuck,omitempty"`
	// BeyondEnd comes with the lag. It counts the partitions whose committed offset is above their end.
	BeyondEnd int `json:"beyond_end,omitempty"`
	// RedriveState comes with the lag. It is set if the group is the redrive state of a share group.
	RedriveState bool `json:"redrive_state,omitempty"`
	// Members and Topics are nil if the lag is not wanted, or if the coordinator does not answer.
	Members *int         `json:"members,omitempty"`
	Topics  []GroupTopic `json:"topics,omitempty"`
}

// GroupTopic sums up the partitions of a group in one topic.
type GroupTopic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	// Members is the number of members that have a partition of it.
	Members int `json:"members"`
	// Lag is nil if it is unknown.
	Lag *int64 `json:"lag,omitempty"`
	// LagIsPartial is set if the lag lacks a partition.
	LagIsPartial bool `json:"lag_is_partial,omitempty"`
	// LagSeconds is the largest one of the partitions, and nil if one is unknown.
	LagSeconds *int64 `json:"lag_seconds,omitempty"`
}

// Stuck sums up the stuck partitions of a group.
type Stuck struct {
	Partitions int `json:"partitions"`
	// The other fields are about the partition that has stood still for the longest time.
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Offset is that of the next record. If that is not known, it is the committed one. A consumer may fail at a later
	// record.
	Offset  int64 `json:"offset"`
	Seconds int64 `json:"seconds"`
	// Cause is that partition's stuck_cause.
	Cause string `json:"cause"`
}

// GroupDetail describes a group.
type GroupDetail struct {
	Group string `json:"group"`
	Kind  string `json:"kind"`
	State string `json:"state"`
	// Protocol is the assignor.
	Protocol    string `json:"protocol"`
	Coordinator int32  `json:"coordinator"`
	// Epochs is nil for a classic group.
	Epochs     *Epochs     `json:"epochs,omitempty"`
	Lag        int64       `json:"lag"` // of all partitions whose lag is known
	Members    []Member    `json:"members"`
	Partitions []Committed `json:"partitions"`
	// LagSeconds is the largest one of the partitions, and nil if one is unknown.
	LagSeconds *int64 `json:"lag_seconds,omitempty"`
	// Topics has the sums of the listed partitions.
	Topics []GroupTopic `json:"topics,omitempty"`
	// Queue has the records of a share group in all partitions with a start offset. It is nil without one.
	Queue *api.Queue `json:"queue,omitempty"`
	// Locks has up to 1,000 locks of a share group, the longest first.
	Locks []GroupLock `json:"locks,omitempty"`
	// UnlistedJobs is the number of records in flight that are not in Locks, because the list is cut.
	UnlistedJobs int64 `json:"unlisted_jobs,omitempty"`
	// Problems tell what is wrong with a Streams group or with the dead-letter records of a share group, and what to
	// do.
	Problems []string `json:"problems,omitempty"`
	// Events is nil if the coordinator does not tell them.
	Events *api.GroupEvents `json:"events,omitempty"`
	api.GroupHoldups
}

// Epochs count the changes of a group.
type Epochs struct {
	// Group rises when members, subscriptions or topics change.
	Group int32 `json:"group"`
	// Assignment is the epoch of the group for which the target assignment was computed.
	Assignment int32 `json:"target"`
}

// Member is a member of a group.
type Member struct {
	Member     string `json:"member"`
	ClientID   string `json:"client_id"`
	Host       string `json:"host"`
	Instance   string `json:"instance_id,omitempty"`
	Rack       string `json:"rack,omitempty"`
	Partitions int    `json:"partitions"` // the number of those in Assignment
	// Topics and Pattern are its subscription.
	Topics     []string   `json:"topics,omitempty"`
	Pattern    string     `json:"pattern,omitempty"`
	Assignment Assignment `json:"assignment"`
	// Epoch is nil in a classic group.
	Epoch *int32 `json:"epoch,omitempty"`
	// TargetAssignment has the partitions that it shall have. Only groups of the kind consumer have one.
	TargetAssignment Assignment `json:"target,omitzero"`
	// Classic: it uses the classic protocol in a group of the kind consumer.
	Classic bool `json:"classic,omitempty"`
	// Tasks is nil unless the group is a Streams group. Assignment then has the partitions of the active tasks.
	Tasks *Tasks `json:"tasks,omitempty"`
}

// Tasks are the tasks of a member of a Streams group. Each list has the numbers of tasks by their subtopologies.
type Tasks struct {
	// Process is the id of its instance of the application. Each thread of an instance is a member.
	Process string     `json:"process"`
	Active  Assignment `json:"active"`
	Standby Assignment `json:"standby"`
	// TargetActive and TargetStandby are the tasks that it shall have.
	TargetActive  Assignment `json:"target_active"`
	TargetStandby Assignment `json:"target_standby"`
}

// Assignment has the sorted numbers of partitions by their topics.
type Assignment map[string][]int32

// Committed is the progress of a group in a partition.
type Committed struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Committed is -1 if no offset is committed. For a share group it is the start offset: that of the first record
	// that is not finished.
	Committed int64 `json:"committed"`
	End       int64 `json:"high_watermark"` // -1: the leader does not answer
	Lag       int64 `json:"lag"`            // -1 in the states beyond_end, unsubscribed, unassigned and unknown
	// State is caught_up, lagging, began_at_end, not_fetched, beyond_end, unsubscribed, unassigned or unknown.
	// docs/reference/health.md#partition-states-of-a-group describes them.
	State string `json:"state"`
	// LagSeconds tells for how long the oldest record that is not committed or finished has waited. It is 0 without
	// one, and nil if it is unknown. A delayed record counts since it is due. It is measured every 10 seconds.
	LagSeconds *int64 `json:"lag_seconds,omitempty"`
	// Members is the number of members that have the partition. The other fields are empty unless it is 1.
	Members  int    `json:"members"`
	Member   string `json:"member"`
	ClientID string `json:"client_id"`
	Host     string `json:"host"`
	// Queue has the records of a share group. It is nil without a start offset.
	Queue *api.Queue `json:"queue,omitempty"`
	// QueueUnknown is the reason why numbers of Queue are unknown.
	QueueUnknown string `json:"queue_unknown,omitempty"`
	// StillSeconds is the time for which a consumer group has had lag here without moving its offset, in steps of 10
	// seconds. A new coordinator continues it.
	StillSeconds int64 `json:"still_seconds,omitempty"`
	// Stuck: a record waits, and the offset has not moved for a minute. A slow consumer gets twice its recent pause,
	// and at most 10 minutes.
	Stuck bool `json:"stuck,omitempty"`
	// StuckCause is rebalance, pending_offsets, open_transaction, quota, no_members or record.
	// docs/reference/health.md#causes-of-a-stuck-partition describes them.
	StuckCause string `json:"stuck_cause,omitempty"`
	// ProducerID is that of the transaction for which the partition is stuck.
	ProducerID *int64 `json:"producer_id,omitempty"`
	// TransactionalID is that of ProducerID. It needs Describe on the transactional id.
	TransactionalID string `json:"transactional_id,omitempty"`
	// Waiting is known for up to 32 partitions with lag, first for those that stand still.
	Waiting *WaitingRecord `json:"waiting,omitempty"`
	// WaitingUnknown is the reason why the waiting record was not found.
	WaitingUnknown string `json:"waiting_unknown,omitempty"`
	// RedriveState is set if the offset tracks which dead-letter records of a share group are handled.
	RedriveState bool `json:"redrive_state,omitempty"`
}

// GroupLock has records that a member has acquired in a partition.
type GroupLock struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	api.Lock
}

// ResetResult has the offsets before and after a reset.
type ResetResult struct {
	Group      string        `json:"group"`
	Kind       string        `json:"kind"`
	DryRun     bool          `json:"dry_run"`
	Partitions []ResetOffset `json:"partitions"`
	// Warnings has a sentence if the time is in the future. Such a reset is refused if it would skip to the end.
	Warnings []string `json:"warnings,omitempty"`
}

// ResetOffset is the change of one partition. Before is -1 without a committed offset.
type ResetOffset struct {
	Topic     string `json:"topic"`
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
	Before    int64  `json:"before"`
	After     int64  `json:"after"`
	End       int64  `json:"high_watermark"`
}

// Skipped describes the skip of a record.
type Skipped struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Offset is that of the record. Before and After are the committed offsets. Before is -1 without one. Offset and
	// After are -1 in a dry run that names no record.
	Offset int64 `json:"offset"`
	Before int64 `json:"before"`
	After  int64 `json:"after"`
	// Next has the group's next 20 records, in a dry run that names none. Keys and values are cut after 200 bytes, also
	// in Record and PassedOver.
	Next []Record `json:"next,omitempty"`
	// Record is the named record.
	Record *Record `json:"record,omitempty"`
	// PassedOver has the records from the committed offset up to the named one. The group does not get them either.
	PassedOver []Record `json:"passed_over,omitempty"`
	// Members must stop before the record can be skipped. Only a dry run succeeds with members.
	Members []Member `json:"members"`
	// Copy is the place of the named record's copy, if one is wanted. The copies of PassedOver precede it.
	Copy   *Sent `json:"copy,omitempty"`
	DryRun bool  `json:"dry_run"`
}

// DeletedGroup describes a group that is deleted.
type DeletedGroup struct {
	Group string `json:"group"`
	// Topics are those on which it had offsets, as far as the user may describe them.
	Topics []string `json:"topics"`
	// Offsets are the committed offsets, or the start offsets of a share group.
	Offsets []DeletedOffset `json:"offsets"`
	DryRun  bool            `json:"dry_run"`
}

// DeletedOffsets describes the offsets that a group loses in a topic.
type DeletedOffsets struct {
	Group      string          `json:"group"`
	Topic      string          `json:"topic"`
	Partitions []DeletedOffset `json:"partitions"`
	DryRun     bool            `json:"dry_run"`
}

// DeletedOffset is the committed offset or start offset that a partition had.
type DeletedOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}
