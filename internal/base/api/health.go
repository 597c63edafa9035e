package api

import (
	"strings"
	"time"
)

// State has the replicas and transfers of one node.
type State struct {
	Replicas  Replicas   `json:"replicas"`
	Transfers []Transfer `json:"transfers"`
}

// Health is the verdict on the cluster. 'chronik status --json' prints it, too.
type Health struct {
	// Healthy: every partition has a leader and all its replicas, each with all records, and every node answers and has
	// disk space.
	Healthy bool `json:"healthy"`
	// Summary is one line of text.
	Summary string `json:"summary"`
	// Problems has the worst first. It may have notes if the cluster is healthy.
	Problems []Problem `json:"problems"`
	// Nodes are all nodes of the cluster.
	Nodes []NodeHealth `json:"nodes"`
	// BrokenLinks are the pairs of running nodes that are not connected.
	BrokenLinks []BrokenLink `json:"broken_links,omitempty"`
	Survival    *Survival    `json:"survival,omitempty"`
	Redundancy  *Redundancy  `json:"redundancy,omitempty"`
	Backup      BackupState  `json:"backup,omitzero"`
}

// Levels of a Problem.
const (
	// LevelError: clients notice it.
	LevelError = "error"
	// LevelWarning: clients notice nothing, but another failure may stop partitions or lose data.
	LevelWarning = "warning"
	// LevelNote: the cluster is healthy.
	LevelNote = "note"
)

// Problem is something that an operator should know, with advice.
type Problem struct {
	Kind   string `json:"kind"` // a fixed name for scripts
	Level  string `json:"level"`
	Text   string `json:"text"`
	Advice string `json:"advice,omitempty"`
	// Steps has the parts of Advice in their order. It is absent if there is only one.
	Steps []string `json:"steps,omitempty"`
	// Since is absent if no node knows when the problem began.
	Since Onset `json:"since,omitzero"`
	// Nodes and RaftGroups are those that have the problem.
	Nodes      []int32  `json:"nodes,omitempty"`
	RaftGroups []string `json:"groups,omitempty"`
	// Topics has the topics that the problem concerns, but at most five.
	Topics []string `json:"topics,omitempty"`
	// ConsumerGroup is the consumer group or share group that the problem concerns.
	ConsumerGroup string `json:"consumer_group,omitempty"`
	// Client is the client that causes the problem.
	Client *ProblemClient `json:"client,omitempty"`
}

// Advise replaces the advice and its steps.
func (p *Problem) Advise(steps ...string) {
	p.Advice, p.Steps = joinSteps(steps), nil
	if len(steps) > 1 {
		p.Steps = steps
	}
}

// AllSteps returns the steps of the advice, also if there is only one.
func (p Problem) AllSteps() []string {
	if len(p.Steps) == 0 && p.Advice != "" {
		return []string{p.Advice}
	}
	return p.Steps
}

func joinSteps(steps []string) string { return strings.Join(steps, "; ") }

// Onset is the time at which a state began, by the clock of a node.
type Onset struct {
	Time time.Time `json:"time"`
	// OrEarlier is set if the nodes that report it have run only since then.
	OrEarlier bool `json:"or_earlier,omitempty"`
}

// OnsetAt returns an Onset in whole seconds.
func OnsetAt(t time.Time) Onset { return Onset{Time: t.UTC().Truncate(time.Second)} }

// IsZero reports whether the time is unknown.
func (o Onset) IsZero() bool { return o.Time.IsZero() }

// ProblemClient names a client. Of an application with several instances, it is the most recent one.
type ProblemClient struct {
	// ClientID is cut if it is very long.
	ClientID string `json:"client_id"`
	// User is empty without authentication.
	User string `json:"user,omitempty"`
}

// FailingJob is a background job that keeps failing on one node.
type FailingJob struct {
	Name string `json:"name"`
	// Kind is the kind of its health problem.
	Kind string `json:"kind"`
	// Minor is set if the cluster stays healthy.
	Minor bool `json:"minor,omitempty"`
	// Text says what is wrong meanwhile.
	Text string `json:"text"`
	// Cause is the error of the last attempt.
	Cause  string `json:"cause"`
	Advice string `json:"advice,omitempty"`
	// Seconds is the time since the first of these failures.
	Seconds int64 `json:"seconds"`
}

// Kinds of a FailingJob.
const (
	JobFails        = "job_fails"        // a job without a kind of its own
	BackupUncleaned = "backup_uncleaned" // old backups are not removed
	EraseOverdue    = "erase_overdue"    // removed records are still on a disk
)

// ClientProblem is a problem that one node has with what clients create.
type ClientProblem struct {
	// Subject is equal on nodes that have the same problem.
	Subject string `json:"subject"`
	Problem
}

// GroupProblem is a problem that one node has found in a group. Its text does not name the group.
type GroupProblem struct {
	Group string `json:"group"`
	// Subject is equal on nodes that have the same problem. Without it, their texts are.
	Subject string `json:"subject,omitempty"`
	Problem
	// Invalid has the figures in the text of a note about invalid records.
	Invalid *InvalidRecords `json:"invalid,omitempty"`
}

// LostWrites is the kind of a problem, and of a StopRisk: acknowledged writes may be lost, and no operator has
// accepted that.
const LostWrites = "lost_writes"

// States of a NodeHealth.
const (
	NodeUp = "up"
	// NodeStarting: it runs and does not serve clients yet.
	NodeStarting = "starting"
	// NodeUnreachable: neither the caller nor the other nodes reach it.
	NodeUnreachable = "unreachable"
	// NodeUnknown: the other nodes reach it, but it does not report its state to the caller.
	NodeUnknown = "unknown"
)

// NodeHealth is the state of one node.
type NodeHealth struct {
	Node    int32  `json:"node"`
	State   string `json:"state"`
	Reason  string `json:"reason,omitempty"`  // why it is not up
	Version string `json:"version,omitempty"` // empty if unknown
	Disk    *Disk  `json:"disk,omitempty"`
	// Since is when an unreachable or isolated node lost its last connection. It is absent if that is unknown.
	Since Onset `json:"since,omitzero"`
	// Maintenance is nil unless an operator keeps the leaderships away from it.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
	// Draining: its replicas move to other nodes.
	Draining bool `json:"draining,omitempty"`
	// Drained: it is draining, and has no replica or leadership left.
	Drained bool `json:"drained,omitempty"`
	// Isolated: it runs, but reaches no other node.
	Isolated bool `json:"isolated,omitempty"`
	// Degradation is nil unless its disk, its network or its process is degraded.
	Degradation *Degradation `json:"sickness,omitempty"`
	// Leaders is the number of partitions that the node leads, without internal ones. Replicas is the number of
	// all its replicas.
	Leaders  int `json:"leaders"`
	Replicas int `json:"replicas"`
	// InternalReplicas is the part of Replicas that belongs to the metadata and the coordinators.
	InternalReplicas int `json:"internal_replicas,omitempty"`
	// Witnesses is the part of Replicas that keeps only the newest records.
	Witnesses int `json:"witnesses,omitempty"`
	// Return is nil unless the node catches up after an outage. That includes its backfill.
	Return *Return `json:"return,omitempty"`
	// Backfill is nil unless the node has incomplete replicas.
	Backfill *Backfill `json:"backfill,omitempty"`
}

// Disk is the file system that has a node's data directory.
type Disk struct {
	SizeBytes int64 `json:"size_bytes"`
	FreeBytes int64 `json:"free_bytes"`
	// UsedBytes are those of files. The rest may be reserved for the system. 0: unknown.
	UsedBytes int64 `json:"used_bytes,omitempty"`
	// State is ok, nearly-full or full. A node whose disk is full refuses records.
	State string `json:"state"`
	// Problem is a text with the cause and the remedy. It is empty if the state is ok.
	Problem string `json:"problem,omitempty"`
	// FullSince is absent unless the state is full.
	FullSince Onset `json:"full_since,omitzero"`
}

// States of a Disk.
const (
	DiskOK         = "ok"
	DiskNearlyFull = "nearly-full"
	DiskFull       = "full"
)
