package api

import (
	"cmp"
	"time"
)

// States of a mirror's topic.
const (
	MirrorStateCopying    = "copying" // not caught up
	MirrorStateMirroring  = "mirroring"
	MirrorStatePaused     = "paused"
	MirrorStateStopped    = "stopped" // it needs an operator
	MirrorStatePromoting  = "promoting"
	MirrorStatePromoted   = "promoted"
	MirrorStateFailedOver = "failed over"
	MirrorStateReverting  = "reverting"
	MirrorStateReverted   = "reverted" // the source owns it again
)

// MirrorSettings are the settings of a mirror that a request names. The others are nil.
type MirrorSettings struct {
	From, Topics, Exclude, Groups []string
	// Resolve has pairs such as "kafka1=10.0.0.5".
	Resolve   []string
	MaxRate   *int64
	GroupWait *time.Duration
	Forward   *bool
}

// NewMirror is a request to create a mirror.
type NewMirror struct {
	MirrorSettings
	// Open: the mirrored topics may be read by all clients, although the source requires authentication.
	Open bool
	// Replace: topics of the same names here are deleted.
	Replace bool
	DryRun  bool
}

// MirrorPlan is the response to a request that creates or alters a mirror.
type MirrorPlan struct {
	Mirror string `json:"mirror"`
	// Done is false after a dry run, and if there are Errors.
	Done   bool     `json:"done"`
	Errors []string `json:"errors,omitempty"`
	// Nodes has the result of each node's attempt to connect.
	Nodes    []MirrorAttempt  `json:"nodes"`
	Cluster  string           `json:"cluster,omitempty"`
	Software string           `json:"software,omitempty"`
	Topics   []PlannedTopic   `json:"topics"`
	Skipped  []SkippedTopic   `json:"skipped,omitempty"`
	Groups   []PlannedGroup   `json:"groups,omitempty"`
	Settings []ChangedSetting `json:"settings,omitempty"`
	Warnings []string         `json:"warnings,omitempty"`
	// Grants are commands for the source. They give the mirror's user the permissions that it lacks.
	Grants []string `json:"grants,omitempty"`
	// ACLs and Quotas are those of the source. Only a dry run has them.
	ACLs   []ACL   `json:"acls,omitempty"`
	Quotas []Quota `json:"quotas,omitempty"`
	// ExistingUsers are the users of these ACLs that exist here.
	ExistingUsers []string `json:"existing_users,omitempty"`
}

// MirrorAttempt is the result of a node's attempt to connect to all brokers of a source.
type MirrorAttempt struct {
	Node    int32  `json:"node"`
	Error   string `json:"error,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	Brokers int    `json:"brokers"`
	// Login is true if the node has a client properties file for the mirror.
	Login bool `json:"login"`
	// Warnings names the settings of that file that do not take effect as they seem to.
	Warnings []string `json:"warnings,omitempty"`
	// Unusable is true if the source has answered, and lacks requests that a mirror needs.
	Unusable bool `json:"unusable,omitempty"`
}

// PlannedTopic is a topic that a mirror begins to copy.
type PlannedTopic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	// Bytes is 0 if the source does not name the size. For a topic that is Tiered there, it is an estimate.
	Bytes  int64 `json:"bytes,omitempty"`
	Tiered bool  `json:"tiered,omitempty"`
	// Replaces is true if a topic of this name is deleted here.
	Replaces bool `json:"replaces,omitempty"`
}

// PlannedGroup is a consumer group of the source that reads planned topics, or that the source does not describe.
type PlannedGroup struct {
	Group   string   `json:"group"`
	Members int      `json:"members"`
	Topics  []string `json:"topics"`
	// Offsets is the number of partitions with a committed offset, and Lag the number of offsets behind these.
	Offsets int    `json:"offsets"`
	Lag     int64  `json:"lag"`
	Problem string `json:"problem,omitempty"`
}

// ReplicationFactor is the name of the ChangedSetting for the number of replicas.
const ReplicationFactor = "replication factor"

// ChangedSetting is a setting that has another value in mirrored topics than in the source's topics.
type ChangedSetting struct {
	Name   string `json:"name"`
	Source string `json:"source"`
	// Here is empty if the mirrored topics lack the setting.
	Here   string   `json:"here,omitempty"`
	Topics []string `json:"topics"`
}

// SkippedTopic is a topic of the source that a mirror cannot copy.
type SkippedTopic struct {
	Topic  string `json:"topic"`
	Reason string `json:"reason"`
}

// MirrorList has all mirrors of the cluster.
type MirrorList struct {
	Mirrors []Mirror `json:"mirrors"`
}

// Mirror is a connection to another cluster, the source, with the topics and consumer groups that follow it.
type Mirror struct {
	Name             string            `json:"name"`
	From             []string          `json:"from"`
	Cluster          string            `json:"cluster"`
	Software         string            `json:"software,omitempty"`
	Include          []string          `json:"include"`
	Exclude          []string          `json:"exclude"`
	IncludeGroups    []string          `json:"include_groups"`
	Resolve          map[string]string `json:"resolve,omitempty"`
	MaxRate          int64             `json:"max_rate"`
	GroupWaitSeconds float64           `json:"group_wait_seconds"`
	Forward          bool              `json:"forward"`
	// Login is true if the nodes connect to the source with a client properties file.
	Login bool `json:"login,omitempty"`
	// Problems are those of the whole mirror, such as a source that does not answer.
	Problems       []string       `json:"problems,omitempty"`
	BytesPerSecond float64        `json:"bytes_per_second"`
	Topics         []MirrorTopic  `json:"topics"`
	Skipped        []SkippedTopic `json:"skipped,omitempty"`
	Groups         []MirrorGroup  `json:"groups"`
}

// MirrorTopic is a topic of a mirror.
type MirrorTopic struct {
	Topic string `json:"topic"`
	State string `json:"state"`
	// Reason is one word for why the topic has stopped. Problem is the text for that, or for why it waits.
	Reason     string `json:"reason,omitempty"`
	Problem    string `json:"problem,omitempty"`
	Partitions int    `json:"partitions"`
	// LagRecords counts the offsets that are known to be missing here. LagSeconds is the longest time since a partition
	// had all records of the source; it counts from the last change of its leader at most.
	LagRecords int64   `json:"lag_records"`
	LagSeconds float64 `json:"lag_seconds"`
	// Percent and SecondsLeft are estimates for the state "copying". SecondsLeft is 0 if it is unknown.
	Percent     float64 `json:"percent"`
	SecondsLeft float64 `json:"seconds_left,omitempty"`
	// Obstacles are the events for which a promotion waits. Failure is why the last one has failed.
	Obstacles []string `json:"obstacles,omitempty"`
	Failure   string   `json:"failure,omitempty"`
	// CutOver is true when all partitions take the writes of clients. Closing: the source still takes them, too.
	CutOver bool `json:"switched"`
	Closing bool `json:"closing,omitempty"`
	// LateRecords counts the source's offsets after the cutover.
	LateRecords int64 `json:"late_records"`
	// RollbackCopy is set if new records go to the source, or have done so.
	RollbackCopy *RollbackCopy `json:"way_back,omitempty"`
	// Details has each partition, if the request asks for them.
	Details []MirrorPartition `json:"details,omitempty"`
}

// MirrorPartition is a partition of a mirror as its leader sees it.
type MirrorPartition struct {
	Partition int32 `json:"partition"`
	Node      int32 `json:"node"` // 0: no leader has answered
	// End is the offset after the last record of the source that is here.
	End int64 `json:"end"`
	// SourceStart and SourceEnd are those of the source's log, as of HeardSeconds ago; -1 if they are unknown.
	SourceStart  int64   `json:"source_start"`
	SourceEnd    int64   `json:"source_end"`
	HeardSeconds float64 `json:"heard_seconds"`
	CaughtUp     bool    `json:"in_step"`
	LagSeconds   float64 `json:"lag_seconds"`
	// Rate is the number of offsets that are copied in a second.
	Rate float64 `json:"rate,omitempty"`
	// QuietSeconds is for how long the source is known to have had no writes, except forwarded ones. Writer is the
	// producer id of the last one; -1 if it had none.
	QuietSeconds    float64 `json:"quiet_seconds"`
	Writer          int64   `json:"writer"`
	OpenTransaction bool    `json:"open_transaction,omitempty"`
	CutOver         bool    `json:"switched,omitempty"`
	Problem         string  `json:"problem,omitempty"`
	// LateFrom is the source's offset from which on it has late records. Those of a rollback may lie between them.
	LateFrom int64 `json:"late_from,omitempty"`
	// RollbackCopy is set while new records go to the source, and after a revert.
	RollbackCopy *RollbackCopyPartition `json:"way_back,omitempty"`
}

// RollbackCopyEnded is the Step of a rollback that copies nothing any more, although the topic has stayed here.
const RollbackCopyEnded = "ended"

// RollbackCopy describes the copy of a promoted topic's new records to the source.
type RollbackCopy struct {
	// Step is "copying", "ended", or one of a revert: "catching up", "draining", "moving groups" and "reverted".
	Step string `json:"step"`
	// Until is the time at which it ends, or has ended.
	Until time.Time `json:"until"`
	// LagRecords counts the offsets here that are not copied yet. LagSeconds is the longest time since the source had
	// all committed records of a partition; it counts from the last change of its leader at most.
	LagRecords int64   `json:"lag_records"`
	LagSeconds float64 `json:"lag_seconds"`
	// LateRecords counts the offsets that others have written in the source.
	LateRecords int64 `json:"late_records"`
	// Reason says in a word or two why a partition has stopped. Problem is the text for that, or for why it waits.
	Reason  string `json:"reason,omitempty"`
	Problem string `json:"problem,omitempty"`
	// Failure is why the last revert has failed, or why the rollback has ended early.
	Failure string `json:"failure,omitempty"`
}

// RollbackCopyPartition is the rollback of a partition as its leader sees it.
type RollbackCopyPartition struct {
	// End is that of the log here. The source has the committed records below CopiedTo, up to its offset SourceEnd.
	End         int64   `json:"end"`
	CopiedTo    int64   `json:"copied_to"`
	SourceEnd   int64   `json:"source_end"`
	LagSeconds  float64 `json:"lag_seconds"`
	LateRecords int64   `json:"late_records"`
	Reason      string  `json:"reason,omitempty"`
	Problem     string  `json:"problem,omitempty"`
}

// Lag returns the number of the source's offsets that are known to be missing here.
func (p *MirrorPartition) Lag() int64 { return max(0, p.SourceEnd-max(p.End, p.SourceStart)) }

// MirrorGroup is a consumer group with offsets of a mirror's topics.
type MirrorGroup struct {
	Group string `json:"group"`
	// Here is true if it belongs to this cluster, and false if it follows the source.
	Here         bool `json:"here"`
	MembersHere  int  `json:"members_here"`
	MembersThere int  `json:"members_there"`
	// Waiting is the reason why consumers that want to join here have to wait.
	Waiting string   `json:"waiting,omitempty"`
	Problem string   `json:"problem,omitempty"`
	Topics  []string `json:"topics"`
}

// MirrorAction is a request that changes topics of a mirror.
type MirrorAction struct {
	// Topics are the named ones. With All, they are those of the mirror for which the action is possible.
	Topics []string
	All    bool
	// DryRun: the request is checked, and changes nothing.
	DryRun bool
	// Timeout limits a promotion or a revert.
	Timeout time.Duration
	// AcceptLoss: the action goes on although consumers may miss records.
	AcceptLoss bool
	// The others are for a promotion.
	AbortOpen bool
	// CloseSource is nil for the default: the topics whose cutover begins are closed in the source.
	CloseSource *bool
	// KeepSource is the duration of the rollback; nil: no change.
	KeepSource *time.Duration
}

// MirrorChanged has the topics that an action on a mirror has changed, or would change.
type MirrorChanged struct {
	Topics []string `json:"topics"`
	// AlreadyPromoted has the chosen topics that a dry run of a promotion leaves out of Topics.
	AlreadyPromoted []string `json:"already_promoted,omitempty"`
	Warnings        []string `json:"warnings,omitempty"`
	DryRun          bool     `json:"dry_run,omitempty"`
}

// Kinds of a MirrorProblem. They are kinds of a Problem, too.
const (
	MirrorForwards     = "mirror_forwards" // forwarded writes that fail in the source
	MirrorGroups       = "mirror_groups"   // consumer groups that may skip records, or get none
	MirrorSource       = "mirror_source"   // permissions and settings in the source
	MirrorLate         = "mirror_late"     // records that the source has got after the cutover
	MirrorRollbackCopy = "mirror_way_back" // records or offsets that do not arrive in the source
)

// MirrorProblem is a problem that stops no mirrored topic, as one node knows it.
type MirrorProblem struct {
	Mirror string `json:"mirror"`
	Kind   string `json:"kind"`
	Text   string `json:"text"`
	// Group is the consumer group that has the problem, if there is one.
	Group string `json:"group,omitempty"`
	// Urgency orders the problems of one kind. The worst has the highest.
	Urgency int `json:"urgency,omitempty"`
}

// WorstFirst compares problems of one kind for sorting.
func WorstFirst(a, b MirrorProblem) int {
	return cmp.Or(cmp.Compare(b.Urgency, a.Urgency), cmp.Compare(a.Text, b.Text))
}

// Verification has the comparisons of those partitions of a mirrored topic that one node leads.
type Verification struct {
	Partitions []Verified `json:"partitions"`
}

// Verified is the comparison of a partition with that of the source.
type Verified struct {
	Partition int32 `json:"partition"`
	// From and To are the compared offsets, and Records the number of records that both sides have there.
	From    int64 `json:"from"`
	To      int64 `json:"to"`
	Records int64 `json:"records"`
	// Difference describes the first one. Error is why the comparison has not ended.
	Difference string `json:"difference,omitempty"`
	Error      string `json:"error,omitempty"`
}

// TopicMirroring names the mirror that has created a topic.
type TopicMirroring struct {
	Mirror string `json:"mirror"`
	// Live is true while the source owns the topic.
	Live bool `json:"live"`
	// Stopped is the reason why the topic needs an operator.
	Stopped string `json:"stopped,omitempty"`
}
