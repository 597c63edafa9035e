package api

// Transaction is a transaction as its coordinator sees it.
type Transaction struct {
	TransactionalID string `json:"transactional_id"`
	ProducerID      int64  `json:"producer_id"`
	ProducerEpoch   int16  `json:"producer_epoch"`
	// State is open, committing or aborting. Seconds is how long the transaction has been in it.
	State          string  `json:"state"`
	Seconds        float64 `json:"seconds"`
	TimeoutSeconds float64 `json:"timeout_seconds"`
	Coordinator    string  `json:"coordinator"` // the shard __transaction_state-N
	// RaftGroups are the partitions and the shards of consumer groups in which it has not ended.
	RaftGroups []string `json:"groups"`
}

// OpenTransaction is a transaction as a partition sees it.
type OpenTransaction struct {
	ProducerID    int64   `json:"producer_id"`
	ProducerEpoch int16   `json:"producer_epoch"`
	FirstOffset   int64   `json:"first_offset"`
	Seconds       float64 `json:"seconds"`     // since its first record here
	Coordinator   string  `json:"coordinator"` // the shard __transaction_state-N
}

// PendingGroups names the consumer groups in the open transaction of a producer.
type PendingGroups struct {
	// Groups are the consumer groups for which the producer's open transaction has offsets, of those that the node
	// coordinates.
	Groups []string `json:"consumer_groups"`
}
