package api

import (
	"strconv"
	"time"
)

// Overview is the answer of GET /v1/overview: the state of the cluster in an answer that stays small with thousands of
// partitions.
type Overview struct {
	ClusterID string    `json:"cluster_id"`
	Node      int32     `json:"node"` // the node that answers
	Time      time.Time `json:"time"`
	Healthy   bool      `json:"healthy"`
	Summary   string    `json:"summary"`
	// Problems are those of /v1/health. Each has at most ten groups.
	Problems   []ShortProblem `json:"problems"`
	Nodes      []NodeOverview `json:"nodes"`
	Topics     int            `json:"topics"`
	Partitions int            `json:"partitions"`
	CatchingUp CatchingUp     `json:"returning"`
	// Lag has the consumer groups that lag: those whose lag grows first, then the highest lag.
	Lag []GroupLag `json:"lag"`
	// Backup is nil without an object store.
	Backup *BackupSummary `json:"backup,omitempty"`
}

// ShortProblem is a Problem of which Groups has only the first groups.
type ShortProblem struct {
	Problem
	RaftGroupCount int `json:"group_count"`
}

// NodeOverview is a node with its addresses.
type NodeOverview struct {
	NodeHealth
	Kafka string `json:"kafka"`
	Admin string `json:"admin"`
	Rack  string `json:"rack,omitempty"`
}

// CatchingUp describes the replicas that are not up to date.
type CatchingUp struct {
	// Replicas receive a snapshot or lack many entries. LagBytes is the estimated size of these entries.
	Replicas int   `json:"replicas"`
	LagBytes int64 `json:"lag_bytes"`
	// The next four fields are about all transfers of snapshots. SecondsLeft is 0 if it is unknown.
	BytesDone      uint64  `json:"bytes_done"`
	BytesTotal     uint64  `json:"bytes_total"`
	BytesPerSecond float64 `json:"bytes_per_second"`
	SecondsLeft    float64 `json:"seconds_left"`
	// Transfers are at most 20 of them.
	Transfers []Transfer `json:"transfers"`
}

// GroupLag is the number of records that a consumer group has not committed yet. Removed records do not count.
type GroupLag struct {
	Group string `json:"group"`
	Lag   int64  `json:"lag"`
	// Before is the lag that the group had that many seconds ago.
	Before  int64 `json:"before"`
	Seconds int   `json:"seconds"`
	Growing bool  `json:"growing"`
}

// BackupSummary is the state of the cluster's snapshots in the object store.
type BackupSummary struct {
	URL     string  `json:"url"`
	Problem string  `json:"problem,omitempty"`
	Absent  []int32 `json:"absent_nodes,omitempty"`
	// Behind is the number of groups whose latest checkpoint is not in the store. Silent are the nodes that do not
	// report theirs.
	Behind int     `json:"groups_behind"`
	Silent []int32 `json:"silent_nodes,omitempty"`
	// Complete: the store has the latest checkpoint of each group.
	Complete bool `json:"complete"`
	// Last is the time of the last upload. It is absent if no node has uploaded anything since its start.
	Last time.Time `json:"last_upload,omitzero"`
}

// HistoryStep is the time between two values of a History, and HistoryLength the time that it covers.
const (
	HistoryStep   = 10 * time.Second
	HistoryLength = time.Hour
)

// History is the answer of GET /v1/history.
type History struct {
	StepSeconds int `json:"step_seconds"`
	// Times are Unix seconds, the oldest first. Each Series has as many values.
	Times []int64       `json:"times"`
	Nodes []NodeHistory `json:"nodes"`
}

// NodeHistory has the series of one node.
type NodeHistory struct {
	Node int32 `json:"node"`
	// Error is the reason why the node has no series.
	Error  string            `json:"error,omitempty"`
	Series map[string]Series `json:"series,omitempty"`
}

// Series is a list of values that are not negative. A negative one stands for a missing value, which is null in JSON.
type Series []float64

// MarshalJSON implements json.Marshaler.
func (s Series) MarshalJSON() ([]byte, error) {
	b := append(make([]byte, 0, 2+8*len(s)), '[')
	for i, v := range s {
		if i > 0 {
			b = append(b, ',')
		}
		if v < 0 {
			b = append(b, "null"...)
		} else {
			b = strconv.AppendFloat(b, v, 'f', -1, 64)
		}
	}
	return append(b, ']'), nil
}

// LagHistory is the answer of GET /v1/groups/history.
type LagHistory struct {
	StepSeconds int `json:"step_seconds"`
	// Times are Unix seconds, the oldest first. Each Series has as many values.
	Times  []int64           `json:"times"`
	Groups map[string]Series `json:"groups"`
	// Silent are the nodes that did not answer. The values of the groups that they coordinate are missing.
	Silent []int32 `json:"silent_nodes,omitempty"`
}
