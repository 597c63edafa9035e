package adminapi

import "time"

// DeadLetters has the dead-letter records of a share group.
type DeadLetters struct {
	Group string `json:"group"`
	// Topic is the dead-letter topic. It is empty if the group has none.
	Topic string `json:"topic"`
	// Records has the oldest record first.
	Records []DeadLetter `json:"letters"`
	// More: the list has reached a limit, and later records are missing.
	More bool `json:"more"`
	// Unwritten counts the records that are not in the topic yet. A warning has the reason.
	Unwritten int64    `json:"unwritten"`
	Warnings  []string `json:"warnings,omitempty"`
}

// DeadLetter is a dead-letter record: it stands for a record that has failed in a share group.
type DeadLetter struct {
	// ID is the partition and the offset of the record in the dead-letter topic, such as 0:17.
	ID string `json:"id"`
	// Time is when the dead-letter record was written.
	Time time.Time `json:"time"`
	// Topic, Partition and Offset are the place of the original record.
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Tries     int    `json:"tries"`
	// Rejected: a member has rejected the record. Otherwise it has used up its delivery attempts.
	Rejected bool `json:"rejected"`
	// Handled: the record was redriven or dismissed.
	Handled bool `json:"handled"`
	// Outcome is retried or dismissed. It is empty if the record is pending, or if that is not known any more.
	Outcome string `json:"outcome,omitempty"`
	// Transaction is aborted, open or unknown if the original's transaction is not committed. A list has it only if the
	// user may read the queue, and as far as the originals can be read in 3 seconds.
	Transaction Outcome `json:"transaction,omitempty"`
	// Key and Value have the first bytes of the copy of the original record. They are null without a copy.
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
	// KeyBytes and ValueBytes are their full lengths.
	KeyBytes   int `json:"key_bytes"`
	ValueBytes int `json:"value_bytes"`
	// KeyDecoded and ValueDecoded are nil unless decoding is wanted, and for bytes without the id of a schema.
	KeyDecoded   *Decoded `json:"key_decoded,omitempty"`
	ValueDecoded *Decoded `json:"value_decoded,omitempty"`
}

// Retried is the result of a Retry.
type Retried struct {
	Group   string              `json:"group"`
	DryRun  bool                `json:"dry_run"`
	Records []RetriedDeadLetter `json:"letters"`
	// More: the request has reached a limit. It must be repeated for the records that are missing here.
	More     bool     `json:"more"`
	Warnings []string `json:"warnings,omitempty"`
}

// RetriedDeadLetter says what has become of a dead-letter record.
type RetriedDeadLetter struct {
	DeadLetter
	// NewOffset is the offset of the redriven record in the same partition; -1 if nothing was sent.
	NewOffset int64 `json:"new_offset"`
	// Error is the reason why the record cannot be redriven. It stays pending.
	Error string `json:"error,omitempty"`
}
