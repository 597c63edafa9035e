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
// docs/reference/kafka-compatibility.md lists the differences.
//
// Applications:
//
//   - acks=1 waits for a majority, because a record counts only when Raft has committed it.
//   - Messages of errors name Chronik's causes and commands. Broker ids begin at 1, because to Raft, 0 means no node.
//   - Retention runs more often, so that disk space is freed sooner. The last segment of a quiet topic is compacted,
//     because a table that rarely changes would keep its old values.
//   - A node whose process has ended stays listed, because librdkafka would hang if it left. Java's share consumer and
//     sarama would keep asking it, so they do not see it. Clients should not wait for a machine that is off.
//   - The first join of a group waits, so that members that start together share the first assignment. The new
//     assignment after added partitions comes sooner than the 5 s for which @platformatic/kafka keeps its metadata.
//   - Lag counts from the first fetch, because a group that fails at its first record must not look up to date.
//   - A list fails while a coordinator has no leader, because a part must not look like the whole.
//   - A group that never had members ends with its last offset, because only its offsets are stored.
//   - A static member is replaced after its connection has closed, so that it can rejoin at once after a crash.
//   - A share group reads a new topic from its start, because with latest it would skip the records that are written
//     before its first fetch. Its start is stored before its first record, so an empty partition has one.
//   - The leader skips abort markers itself, so no share consumer acquires one. With a record limit, it reads little
//     more than it delivers, so a poll can end early.
//   - A dead-letter record waits, because no record may get lost through a wrong setting.
//
// Settings, tools and replicas:
//
//   - kafka-configs changes few settings of nodes, so that those are in one place, the node's file.
//   - kafka-transactions abort is refused, because it would end the transaction in one partition only. Ended
//     transactions are not listed by duration, because they block no consumer.
//   - Tools take a full ISR to allow the next restart. So the ISR also reflects the Raft groups and the witnesses that
//     they do not see. A backfilling replica stores new records, but lacks old ones. A witness can have the longest log
//     after a failure, and so may lead.
//   - There is no unclean election, because a replica that lacks committed records never leads.
//   - Tiered storage uploads a segment only when it leaves the disks, because the backups have the newer records.
//   - Small segments are useful in tests. The settings that Kafka 4 has dropped keep definitions for Kafka 3 working.
//   - __consumer_offsets and __transaction_state are no topics here. Kafka's tools take __cluster_metadata for the log
//     of the metadata.
//   - With a throttle of 0, a replica would never catch up. A move between log directories has no throttle, because a
//     node has one directory. A new replica on a draining node would undo the drain.
//
// Security and quotas:
//
//   - With allow.everyone.if.no.acl.found, the first ACL on a topic would lock out all other clients.
//   - Short-lived OAuth tokens serve the purpose of Kerberos and of delegation tokens.
//   - ACLs with other principals, hosts, resources or operations would match no client or request. A prefixed one on
//     the cluster would say the same as a literal one. In ACLs, the names * and ANONYMOUS mean other clients.
//   - Whoever reads a request that changes a password can authenticate as that user, so it needs TLS. The rules for the
//     passwords of superusers protect the access to the cluster.
//   - Names have no control characters, which protects the audit log.
//   - A quota takes no host name, because each node could find another address for it.
//   - A fetch gets one second of a quota, so that records flow steadily and the consumers that share it take turns.
//     Producers wait for each other's old requests, so that together they get their quota, also with large batches.
//   - A changed quota ends the pauses. In Kafka, a muted connection stays muted.
//
// Responses:
//
//   - Leader epochs begin at 2, because some clients send 0 or 1 when they know no epoch. Kafka's begin at 0.
//   - ListOffsets does not always return the leader's epoch, because librdkafka commits no position with an older epoch
//     than the committed one.
//   - A Fetch with a newer epoch than the leader's is judged by its offset, because a reset could skip records.
//   - A Fetch gets whole batches. Kafka cuts the last one, and clients discard the part.
//   - Each client that fetches is a consumer, because replicas do not use Kafka's protocol.
//   - Messages about single records and partitions are limited, and DescribeShareGroupOffsets takes a group once,
//     because a small request must not cause a large response.
//   - A failed InitProducerId may raise the epoch, because its Raft entry can be committed later. DescribeProducers on
//     a follower lags, because it applies a batch when it learns of the commit.
//   - After Kafka's codes for an unknown group or an ended transaction, Java's consumers and Kafka Streams fail. After
//     ours they go on. PRODUCER_FENCED for another cluster's copied transaction lets Flink start after a cutover.
//     Without GROUP_ID_NOT_FOUND for ShareFetch, the client would not learn the reason.
//   - Metadata returns the partitions of a topic that it creates, so that the first write needs no second attempt.
//   - An unknown leader is -1, which means unknown. Other clients skip the tagged field and the APIs of our commands.
//
// Requests that only one of the two accepts:
//
//   - A producer's first batch must have the sequence 0, because the second batch could overtake the first.
//   - The leader sets the offsets. Kafka stores a batch with gaps with one offset for several records, and silently
//     drops bytes that follow a batch. Kafka 4 takes no messages of the formats 0 and 1 at all.
//   - No correct client sends the refused producer ids and epochs, and only transactional producers need to send an id.
//   - A fetch session belongs to its connection. After the error, clients begin a new one.
//   - A client before Fetch 10 cannot decompress zstd.
//   - OffsetDelete is refused while a member owns partitions of the topic, because it can still commit there.
//   - A setting, user or partition that is named twice is ambiguous. Of two settings or users, Kafka silently ignores
//     one.
//   - The meaning of the requests that only Chronik accepts is clear, and kafka-configs itself sends some of them.
//
// # Rules of reads from the nearest replica
//
// Code and tests of all packages name these rules "rule R3". They apply to clients that name their rack.
//
//   - R1: The leader names a voter in the client's rack that is Healthy and in the ISR, has an address for this client,
//     and whose release knows these rules. The offset must be in the leader's range. A leader in this rack names none.
//   - R2: A client that comes back within a minute and with the same offset is served by the leader for 5 minutes.
//     Otherwise a client that cannot reach the follower would get no records. That time ends if the leader finds
//     the follower away, too.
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
