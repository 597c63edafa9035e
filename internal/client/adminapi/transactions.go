package adminapi

import (
	"encoding/json"

	"chronik/internal/base/api"
	"chronik/internal/client/operate"
)

// ListTransactions lists the transactions that have not ended.
// Permission: The list has the transactional ids on which the user has Describe.
type ListTransactions struct {
	Op[TransactionList] `route:"GET /v1/transactions" needs:"acls"`

	All bool `query:"all"` // Also list the transactional ids whose last transaction has ended.
}

// AbortTransaction aborts an open transaction. The status is 404 if no transaction is open.
// Permission: Write on the transactional id.
type AbortTransaction struct {
	Op[*operate.Aborted] `route:"POST /v1/transactions/abort" needs:"acls"`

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
