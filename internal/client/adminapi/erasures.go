package adminapi

import (
	"io"

	"chronik/internal/base/api"
)

// EraseRecords erases the records of some keys from topics, or one record. It responds when the erasure has begun, and
// a dry run when it has counted the records. The keys are in the body, so that no log has them:
// `{"keys": ["c-7"], "keys_base64": ["AAAABw=="]}`.
// Permission: Read and Delete on each topic.
type EraseRecords struct {
	Op[api.Erasure] `route:"POST /v1/erasures" needs:"acls"`

	Topics []string `query:"topic" required:"topic is missing: want the name of a topic"`
	// The partition of the one record.
	Partition *int32 `query:"partition" default:"-1"`
	// The offset of the one record.
	Offset *int64 `query:"offset" default:"-1"`
	// Your own name for the request, such as the number of a ticket. It is stored and logged.
	Reference string `query:"reference"`
	// The `topic_ids` of a dry run. The request is refused if it would concern another topic now.
	TopicIDs []string  `query:"topic_id"`
	DryRun   bool      `query:"dry_run"`
	Body     io.Reader `body:"true"`
}

// ErasedKeys is the body of an EraseRecords.
type ErasedKeys struct {
	Text   []string `json:"keys,omitempty"`
	Binary [][]byte `json:"keys_base64,omitempty"`
}

// ListErasures lists the erasures of the last 90 days.
// Permission: Describe on one of an erasure's topics.
type ListErasures struct {
	Op[api.Erasures] `route:"GET /v1/erasures" needs:"acls"`

	Topic string `query:"topic"` // Only the erasures of this topic.
}

// GetErasure returns the receipt of an erasure. It asks all nodes.
// Permission: Describe on one of its topics.
type GetErasure struct {
	Op[api.Erasure] `route:"GET /v1/erasures/{erasure}" needs:"acls"`

	ID string `path:"erasure"`
}
