package kafka

import "time"

// The limits of Fetch are in these places:
//
//	the size of a response, and how long a request waits     here
//	the size of a response to a client with a quota          quota_fetch.go
//	the memory of fetch sessions                             here
//	the number of fetch sessions                             kafka.max_fetch_sessions (config)
//	the memory of responses that are not written yet         wire/limits.go; the total: Budget.Responses (config)
//	the files that such responses keep open                  segment/handles.go
//	the size of the first batch, which is always whole       max.message.bytes (topicconfig)
//
// Package partition has no limits of its own: Read returns as many whole batches as fit into maxBytes, at least one.

const (
	// maxFetchBytes limits the records of one response, even if a client accepts more.
	maxFetchBytes = 55 << 20
	// maxFetchWait limits how long a request waits for records, even if a client accepts more.
	// During the wait the node does not notice that the connection is closed.
	maxFetchWait = 5 * time.Minute
	// confirmTimeout limits how long the partitions of a request with an offset above the high watermark wait together
	// for ReadIndex, which shows whether the watermark is behind or the client is ahead.
	confirmTimeout = 5 * time.Second
	// minConfirmTimeout is the time that each of these partitions has in any case.
	minConfirmTimeout = 100 * time.Millisecond
	// readsPerCore and leastReads give the number of reads of records that run at the same time on the node. So many
	// keep a disk busy, and take little time.
	readsPerCore = 2
	leastReads   = 8
	// maxPooledParts is the number of partitions up to which the memory of a request is used again.
	maxPooledParts = 16 << 10
)

const (
	// sessionIdle is how long a session must be unused before another session may take its place.
	sessionIdle = 2 * time.Minute
	// maxSessionBytes limits one session: some 60,000 partitions.
	maxSessionBytes = 8 << 20
	// maxSessionsBytes limits all sessions together.
	maxSessionsBytes = 64 << 20

	// sessionCost, sessionTopicCost and sessionPartCost are the bytes that are counted for a session, for a topic in
	// addition to its name, and for a partition. They include the spare room of slices and maps.
	sessionCost      = 1 << 10
	sessionTopicCost = 512
	sessionPartCost  = 128
)
