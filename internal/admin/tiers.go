package admin

import (
	"time"

	"chronik/internal/bucket"
)

// Tiers describes whether a node can use the object store that has the cold segments.
type Tiers struct {
	// StoreID is the id of that store in the metadata; empty until a node has written it.
	StoreID string `json:"store_id,omitempty"`
	// Problem is the reason why the node neither offloads nor reads cold segments, and Advice is the remedy.
	Problem string `json:"problem,omitempty"`
	Advice  string `json:"advice,omitempty"`
}

// ReplicaStore describes what the object store does for a replica. Only nodes of a cluster with a store report it.
type ReplicaStore struct {
	// ColdBytes are only in the object store. LocalStartOffset is the first offset on the disk.
	ColdBytes        int64 `json:"cold_bytes"`
	LocalStartOffset int64 `json:"local_start_offset"`
	// Requests are those that the node has sent for the group since its start, for backups and for cold segments.
	Requests bucket.Counts `json:"requests"`
	// Waiting has the segments that should be cold already. Only the leader reports it.
	Waiting *Waiting `json:"waiting,omitempty"`
	// Copying is set while segments are copied from another topic or cluster. Only the leader reports it.
	Copying *Copying `json:"copying,omitempty"`
	// Lost describes a cold segment that a reader needed, and that is missing or damaged in the store.
	Lost string `json:"lost,omitempty"`
}

// Waiting describes the segments of a partition that are beyond the local retention and still on the disk.
type Waiting struct {
	Bytes int64 `json:"bytes"`
	// Seconds is how long the oldest of them has been waiting.
	Seconds float64 `json:"seconds"`
	// Problem is the error of the last attempt, if that failed.
	Problem string `json:"problem,omitempty"`
}

// Copying is the progress of a partition whose cold segments are copied from another folder of the store.
type Copying struct {
	// Begun: the partition has the state of its origin and takes records.
	Begun     bool  `json:"begun"`
	LeftBytes int64 `json:"left_bytes"`
	// Problem is the error of the last attempt, if that failed.
	Problem string `json:"problem,omitempty"`
}

// TopicOrigin is the source of a restored or cloned topic whose segments are still being copied.
type TopicOrigin struct {
	ClusterID string `json:"cluster_id"`
	TopicID   string `json:"topic_id"`
	// Topic is the name of the source, if it exists in this cluster.
	Topic string    `json:"topic,omitempty"`
	At    time.Time `json:"at"`
}
