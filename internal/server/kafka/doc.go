// Package kafka answers Kafka requests: one file an API key, kmsg in and out.
//
// A handler is thin. It checks the request, calls a partition, a coordinator shard or the metadata, and converts the
// result to Kafka's fields and error codes.
//
//	Produce   check the batch, hand it to the partition's leader, return at once;
//	          the last partition that answers sends the response
//	Fetch     read; if there is too little, wait on the partitions' high
//	          watermarks, on the deadline and on the connection, whichever is first
//	admin     any broker takes the request and submits a metadata command; the
//	          answer is sent once this node's Image has it
//	groups    only the node that leads the coordinator's shard answers
//
// Where to look:
//
//	api.go            the served APIs with their versions and rights
//	requests.go       the parts that each kind of request may use
//	NN_name.go        the handler of API key NN
//	backend.go        the services of the node that this package uses
//	authorizer.go     its decisions about permissions, for other protocols
//	rights.go         the rights of clients
//	rights_current.go what keeps stale users and ACLs from deciding
//	audit.go          the audit lines of changes
//	errors.go         Kafka's codes for the errors of other packages
//	append.go         the way of a batch into its partition, for Produce and for the node's own records
//	panics.go         which panics end only their connection
//
// docs/reference/kafka-compatibility.md lists the APIs that are not served, with the reasons, and a test keeps the list complete.
//
// Ownership: package wire reads requests and keeps their order; it calls Serve on the connection's reading goroutine. A
// handler that waits there delays only its own connection, as in Kafka. From then on the bytes of a request belong to
// the handler, which passes a batch on as a slice of them. A handler that answers later never gets the state of its
// connection (api.go).
//
// Crash argument: nothing here is durable, all durable state is behind Services. Fetch sessions and the
// latest connections of transactional producers are of no use after a restart, because all connections end with the
// process. Clients then have their whole quota again.
//
// # Reasons for differences from Kafka
//
// docs/reference/kafka-compatibility.md lists the differences. These reasons are not obvious:
//
//   - Leader epochs begin at 2, because some clients send 0 or 1 when they know no epoch.
//   - ListOffsets does not always return the leader's epoch, because librdkafka commits no position with an older
//     epoch than the committed one.
//   - A Fetch with a newer epoch than the leader's is judged by its offset, because a reset could skip records.
//   - A producer's first batch must have the sequence 0, because the second batch could overtake the first.
//   - Messages about single records and partitions are limited, and DescribeShareGroupOffsets takes a group once,
//     because a small request must not cause a large response.
//   - After Kafka's codes for an unknown group or an ended transaction, Java's consumers and Kafka Streams fail. After
//     ours they go on. PRODUCER_FENCED for another cluster's producer lets Flink start after a cutover.
//   - A node whose process has ended stays listed, because librdkafka would hang if it left. Java's share consumer and
//     sarama would keep asking it, so they do not see it.
//   - Tools take a full ISR to allow the next restart. So the ISR also reflects the Raft groups and the witnesses that
//     they do not see.
//   - A list fails while a coordinator has no leader, because a part must not look like the whole.
//   - Whoever reads a request that changes a password can authenticate as that user, so it needs TLS.
//   - Names have no control characters, which protects the audit log.
//   - A quota takes no host name, because each node could find another address for it.
//   - A fetch gets one second of a quota, so that records flow steadily and the consumers that share it take turns.
//
// # Rules of reads from the nearest replica
//
// Code and tests of all packages name these rules "rule R3". They apply to clients that name their rack.
//
//   - R1: The leader names a voter in the client's rack that is Healthy and in the ISR, has an address for this client,
//     and whose release knows these rules. The offset must be in the leader's range. A leader in this rack names none.
//   - R2: A client that comes back within a minute and with the same offset is served by the leader for 5 minutes.
//     Otherwise a client that cannot reach the follower would get no records.
//   - R3: A node that cannot serve the client names the leader in place of an error, unless the client's leader epoch
//     is old. After an error, some clients stay with the follower, and others reset their position.
//   - R4: A follower serves only while it has a leader, and unless its last ReadIndex took more than 5 s. It sends one
//     every 3 s while clients read and its Raft group is not idle. Its node must be Healthy.
//   - R5: A replica confirms an offset above its high watermark by ReadIndex, before it compares epochs. The leader
//     confirms the end of its own epoch, too: a follower may have applied an entry before it.
//   - R6: While clients read from a follower, it applies at once, and the leader sends it each commit index at once if
//     no entry follows. Otherwise records would come up to 0.8 s late.
//   - R7: In a fetch session, an answer that names a replica counts as a change.
//   - R8: The leader begins a new term 2 s after it has lost a node that it has named. franz-go leaves a follower that
//     does not serve only when the leader epoch changes, or after 30 minutes. An Unreachable or Stalled node is lost.
//     The leader first commits its open proposals, so that no producer gets an error for a stored batch.
package kafka
