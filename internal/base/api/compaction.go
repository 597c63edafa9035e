package api

// States of the compaction of a partition.
const (
	CompactionClean   = "clean"   // no pass is due
	CompactionDirty   = "dirty"   // a pass is due, or will be
	CompactionRunning = "running" // a pass runs
	CompactionFailed  = "failed"  // the last pass failed, and the next one comes later
	CompactionWaiting = "waiting" // this node does not compact at present
)

// Compaction describes the compaction of a partition. Only the leader has it, and only for topics with
// cleanup.policy=compact.
type Compaction struct {
	State string `json:"state"`
	// Reason is why it failed or waits.
	Reason string `json:"reason,omitempty"`
	// DirtyBytes are the records that no pass has covered, of TotalBytes. Both are without the active segment.
	DirtyBytes int64   `json:"dirty_bytes"`
	TotalBytes int64   `json:"total_bytes"`
	DirtyRatio float64 `json:"dirty_ratio"`
	// OldestDirtySeconds is the age of the oldest record that no pass has covered; 0 without one.
	OldestDirtySeconds float64 `json:"oldest_dirty_seconds"`
	RunningSeconds     float64 `json:"running_seconds,omitempty"`
	// RunningBytes are those that the running pass has read and written.
	RunningBytes int64   `json:"running_bytes,omitempty"`
	Failures     int     `json:"failures"` // consecutive
	RetrySeconds float64 `json:"retry_seconds,omitempty"`
	// Last is the last pass that ended well on this node.
	Last *CompactionPass `json:"last,omitempty"`
}

// CompactionPass is a pass that has ended.
type CompactionPass struct {
	SecondsAgo     float64 `json:"seconds_ago"`
	TookSeconds    float64 `json:"took_seconds"`
	BytesBefore    int64   `json:"bytes_before"` // of the segments that were written again
	BytesAfter     int64   `json:"bytes_after"`
	SegmentsBefore int     `json:"segments_before"`
	SegmentsAfter  int     `json:"segments_after"`
}

// Compactions has the partitions of a topic that the answering node leads.
type Compactions struct {
	Partitions []PartitionCompaction `json:"partitions"`
}

// PartitionCompaction is the compaction of a partition.
type PartitionCompaction struct {
	Partition int32 `json:"partition"`
	Compaction
}
