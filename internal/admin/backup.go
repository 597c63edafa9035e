package admin

import "time"

// BackupProgress describes the backup of the groups that a node leads.
type BackupProgress struct {
	// CompleteUpTo is the date up to which the store has all of them. It is absent if the node leads none, or if
	// Pending is not 0.
	CompleteUpTo time.Time `json:"complete_up_to,omitzero"`
	// Pending is the number of groups without such a date.
	Pending int `json:"pending_groups,omitempty"`
	// Late has the groups whose due state is not in the store, or cannot be read there.
	Late []string `json:"late_groups,omitempty"`
	// Problem is the reason why the backup is at risk, and Advice is the remedy.
	Problem string `json:"problem,omitempty"`
	Advice  string `json:"advice,omitempty"`
	// Loss is the cause of the last loss of objects, for a day. The node uploads them again.
	Loss string `json:"loss,omitempty"`
	// Cleaning is the reason why old snapshots are not removed.
	Cleaning string `json:"cleaning_problem,omitempty"`
	// Marks has the dates of the nodes' marks in the store. It is absent if the node has not listed them lately.
	Marks map[int32]time.Time `json:"marks,omitempty"`
	// OwnMark is a date of this node's mark. Each node with the same store has it in Marks, or a later one.
	OwnMark time.Time `json:"own_mark,omitzero"`
}

// States of a BackupState.
const (
	// BackupNone: no node has an object store.
	BackupNone = "none"
	// BackupComplete: the store has all partitions, and the uploads keep up.
	BackupComplete = "complete"
	// BackupPending: the first uploads of some partitions are under way.
	BackupPending = "pending"
	// BackupAtRisk: uploads fail or fall behind, or objects cannot be read. A problem has the reason.
	BackupAtRisk = "at_risk"
	// BackupUnknown: some partitions have no leader that reports their backup.
	BackupUnknown = "unknown"
)

// BackupState sums up the backup of a cluster.
type BackupState struct {
	State string `json:"state"`
	// CompleteUpTo is the date up to which the store has all partitions. It is absent if that is not known.
	CompleteUpTo time.Time `json:"complete_up_to,omitzero"`
}
