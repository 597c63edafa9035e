package api

import "time"

// MaxErasedKeys is the number of keys that one erasure takes.
const MaxErasedKeys = 10_000

// EraseRequest asks to remove the records of some keys from topics, or one record.
type EraseRequest struct {
	Topics []string
	Keys   [][]byte
	// Partition and Offset name the record. Both are -1 with Keys.
	Partition int32
	Offset    int64
	Reference string
	DryRun    bool
	// TopicIDs, if set, are those of a dry run. The erasure may concern no other topic.
	TopicIDs []string
}

// Erasures lists erasures, the newest first.
type Erasures struct {
	Erasures []Erasure `json:"erasures"`
}

// Erasure is the receipt of an erasure, or the result of its dry run. It has no key.
type Erasure struct {
	ID     string `json:"id,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
	// Origin is the id in the cluster from which the erasure was imported.
	Origin    string    `json:"origin,omitempty"`
	At        time.Time `json:"at"`
	Principal string    `json:"principal"`
	Reference string    `json:"reference,omitempty"`
	// Topics includes the clones, but not the dead-letter topics.
	Topics []string `json:"topics"`
	// TopicIDs has their ids in a dry run.
	TopicIDs []string `json:"topic_ids,omitempty"`
	// Keys is the number of different keys. It is 0 if one record is erased, whose offset Offset then has.
	Keys   int    `json:"keys"`
	Offset *int64 `json:"offset,omitempty"`
	// Records counts those that the leaders have found so far, in the topics that you may describe.
	Records int64 `json:"records"`
	// Unmatched has, in a dry run, the positions of the keys without a record. The first key has 1.
	Unmatched []int `json:"unmatched_keys,omitempty"`
	// State is `done` when no place is pending, and `backups` when only the object store is. Otherwise it is `pending`.
	State string `json:"state"`
	// Partitions has those with erased records, and those that are not done. A list of erasures leaves it out.
	Partitions []ErasedPartition `json:"partitions,omitempty"`
	Places     []ErasurePlace    `json:"places"`
	// LeftBytes is about how much the leaders have yet to read, and TotalBytes how much that was at the beginning.
	LeftBytes  int64 `json:"left_bytes,omitempty"`
	TotalBytes int64 `json:"total_bytes,omitempty"`
}

// The states of an Erasure and of an ErasurePlace.
const (
	ErasurePending    = "pending"
	ErasureInBackups  = "backups"
	ErasureDone       = "done"
	ErasureNotReached = "not reached"
)

// ErasedPartition has the erased records of a partition.
type ErasedPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Records   int64  `json:"records"`
	Done      bool   `json:"done"`
}

// ErasurePlace is a place that has had the records, or may have had them.
type ErasurePlace struct {
	Place string `json:"place"`
	// State is `done`, `pending` or `not reached`.
	State string `json:"state"`
	// At is when the place was checked and found done.
	At time.Time `json:"at,omitzero"`
	// Detail is the cause of a pending place, or the next step for one that is not reached.
	Detail string `json:"detail,omitempty"`
}
