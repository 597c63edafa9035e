package adminapi

import (
	"encoding/json"
	"time"

	"chronik/internal/base/api"
)

// ListTransactions lists the transactions that have not ended.
// Permission: The list has the transactional ids on which the user has Describe.
type ListTransactions struct {
	Op[TransactionList] `route:"GET /v1/transactions" needs:"acls"`

	All bool `query:"all"` // Also list the transactional ids whose last transaction has ended.
	// With `partition`, add the first offset of each transaction in that partition of this topic.
	Topic     string `query:"topic"`
	Partition *int32 `query:"partition" min:"0"` // The partition of `topic`.
}

// AbortTransaction aborts an open transaction. The status is 404 if no transaction is open.
// Permission: Write on the transactional id.
type AbortTransaction struct {
	Op[*Aborted] `route:"POST /v1/transactions/abort" needs:"acls"`

	// The transactional id of the producer.
	TransactionalID string `query:"transactional_id" required:"transactional_id is needed"`
	// Abort only the transaction that began at this time, such as `2026-12-24T18:00:00Z`.
	Since string `query:"since"`
}

// ListPendingGroups lists the consumer groups that have offsets in an open transaction. The response has only the
// groups that this node coordinates.
type ListPendingGroups struct {
	Op[api.PendingGroups] `route:"GET /v1/pending-groups" needs:"describe"`

	ProducerID json.Number `query:"producer_id" required:""` // The producer id of the transaction.
}

// Transaction is a transactional id with its last transaction.
type Transaction struct {
	ID         string     `json:"transactional_id"`
	State      string     `json:"state"` // open, committing, aborting, idle, committed or aborted
	Since      *time.Time `json:"since"` // null unless it is open, committing or aborting
	TimeoutMS  int32      `json:"timeout_ms"`
	ProducerID int64      `json:"producer_id"`
	Epoch      int16      `json:"producer_epoch"`
	// Coordinator is a node.
	Coordinator int32 `json:"coordinator"`
	// Partitions are those in which the transaction has not ended. A partition of __consumer_offsets stands for
	// consumer groups.
	Partitions []string `json:"partitions"`
	Ends       string   `json:"ends"` // the events that end the transaction
	// FirstOffset is that of its first record in the partition of the request, if it has one there. Consumers with
	// read_committed wait at the lowest one.
	FirstOffset *int64 `json:"first_offset,omitempty"`

	// Topics has the partitions of Partitions by their topics. The admin API does not send it.
	Topics map[string]map[int32]struct{} `json:"-"`
}

// Timeout is the time after which the cluster aborts the transaction.
func (t *Transaction) Timeout() time.Duration { return time.Duration(t.TimeoutMS) * time.Millisecond }

// Age is how long the transaction has been in its state, in full seconds. The clocks of the machines may differ.
func (t *Transaction) Age() time.Duration {
	if t.Since == nil {
		return 0
	}
	return max(time.Since(*t.Since), 0).Truncate(time.Second)
}

// Aborted is the result of an abort. The partitions apply it soon after it.
type Aborted struct {
	ID         string   `json:"transactional_id"`
	Aborted    bool     `json:"aborted"` // false: no transaction was open
	Partitions []string `json:"partitions"`
	// Left are partitions that had not applied the abort when 'chronik txn abort' stopped waiting.
	Left []string `json:"left,omitempty"`
}
