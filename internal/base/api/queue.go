package api

// DetailTag is the tagged field in which Chronik adds to Kafka's descriptions of groups. It is far above Kafka's own
// tags. Other clients and older nodes skip it.
//
//   - DescribeGroups: if a request of version 6 names one group of any kind, the response has a GroupReport, as JSON.
//   - DescribeShareGroupOffsets: if a request of version 1 asks for all topics of one group, each partition has a
//     PartitionQueue there, as JSON.
//   - OffsetFetch and DescribeShareGroupOffsets: if a request asks for all topics of a group, that group has a TopicLag
//     for each topic there, as a JSON object.
//   - StreamsGroupDescribe: a group that has a problem has sentences about it there, one on each line.
//   - ListGroups and ListTransactions: the response has ListedShards there, as JSON.
const DetailTag = 10_000

// ListedShards tells which part of the groups or the transactional ids a node has listed.
type ListedShards struct {
	// Listed has the numbers of the coordinator shards, of Total in the cluster.
	Listed []int `json:"listed"`
	Total  int   `json:"total"`
}

// Queue counts the records of a share group. Each number is -1 if it is unknown.
type Queue struct {
	// Waiting is the number of records that are not finished or delayed, and that no member has.
	Waiting int64 `json:"waiting"`
	// InFlight is the number of records in flight: members have acquired them.
	InFlight int64 `json:"in_work"`
	// Retried is the number of records, waiting, delayed or in flight, of which a delivery attempt has failed.
	Retried int64 `json:"retried"`
	// Failed is the number of failed records since the last reset: they were rejected or are out of delivery attempts.
	Failed int64 `json:"given_up"`
	// UnwrittenDeadLetters is the number of those that are not in the dead-letter topic yet.
	UnwrittenDeadLetters int64 `json:"unwritten_dead_letters"`
	// OldestSeconds is the age of the first record that waits, is in flight, or is due but behind a delayed record of
	// its key, since its timestamp or the end of its delay. It is 0 if there is none.
	OldestSeconds float64 `json:"oldest_seconds"`
	// Delayed is the number of records that are not due yet, in backoff, or behind such a record of their key.
	Delayed int64 `json:"delayed"`
	// DueBehindKey is the number of the delayed records that are due, so that only their key holds them back.
	DueBehindKey int64 `json:"due_behind_key"`
}

// UnknownQueue returns a Queue of which nothing is known.
func UnknownQueue() Queue { return Queue{-1, -1, -1, -1, -1, -1, -1, -1} }

// Add adds the jobs of another partition. A sum with an unknown part is unknown.
func (q *Queue) Add(other Queue) {
	add := func(sum *int64, n int64) {
		if min(*sum, n) < 0 {
			*sum = -1
		} else {
			*sum += n
		}
	}
	add(&q.Waiting, other.Waiting)
	add(&q.Delayed, other.Delayed)
	add(&q.DueBehindKey, other.DueBehindKey)
	add(&q.InFlight, other.InFlight)
	add(&q.Retried, other.Retried)
	add(&q.Failed, other.Failed)
	add(&q.UnwrittenDeadLetters, other.UnwrittenDeadLetters)
	if min(q.OldestSeconds, other.OldestSeconds) < 0 {
		q.OldestSeconds = -1
	} else {
		q.OldestSeconds = max(q.OldestSeconds, other.OldestSeconds)
	}
}

// PartitionQueue has the records of a share group in one partition.
type PartitionQueue struct {
	Queue
	// Locks has the records in flight, the longest first. If there are very many, the later ones are left out.
	Locks []Lock `json:"locks,omitempty"`
	// Unknown is the reason why numbers are unknown.
	Unknown string `json:"unknown,omitempty"`
	// Blocked is the reason why dead-letter records cannot be written, with a remedy.
	Blocked string `json:"blocked,omitempty"`
	// Note is a sentence about records that are blocked or may be lost, for example because a limit is reached.
	Note string `json:"note,omitempty"`
}

// Lock has consecutive records that a member has acquired at the same time.
type Lock struct {
	FirstOffset int64  `json:"first_offset"`
	LastOffset  int64  `json:"last_offset"`
	Member      string `json:"member"`
	// ClientID and Host are empty if the member has left the group.
	ClientID string `json:"client_id"`
	Host     string `json:"host"`
	// Try is 1 at the first delivery.
	Try int `json:"try"`
	// HeldSeconds is the time since the member acquired the records.
	HeldSeconds float64 `json:"held_seconds"`
	// LeftSeconds is the time until the lock ends, unless the member renews it.
	LeftSeconds float64 `json:"left_seconds"`
}

// The headers of a dead-letter record, in their order. Their values are text. The first six are Kafka's.
const (
	DeadLetterHeaderTopic         = "__dlq.errors.topic"
	DeadLetterHeaderPartition     = "__dlq.errors.partition"
	DeadLetterHeaderOffset        = "__dlq.errors.offset"
	DeadLetterHeaderGroup         = "__dlq.errors.group"
	DeadLetterHeaderDeliveryCount = "__dlq.errors.delivery.count"
	DeadLetterHeaderMessage       = "__dlq.errors.message"
	// DeadLetterHeaderOmitted is only there if the original's key and value should be copied, and are not. It has the
	// reason.
	DeadLetterHeaderOmitted = "__chronik.omitted"
	// DeadLetterHeaderTopicID has the id of the original's topic in hexadecimal. A new topic of the same name has other
	// records.
	DeadLetterHeaderTopicID = "__chronik.topic.id"
)

// RetryHeaderOffset is the header in which a redriven record has its former offset.
const RetryHeaderOffset = "__chronik.retry.offset"
