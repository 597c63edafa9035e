// Package group is the coordinator of consumer groups. The consumer groups are divided among coordinator shards
// (metadata.ShardOf). Each shard, __consumer_offsets-N, is a Raft group with a StateMachine, and the node that leads it
// serves clients with a Coordinator. Here, a bare "group" is never a Raft group.
//
//	JoinGroup, Heartbeat … ──▶ Coordinator ──entry──▶ raftgroup ──▶ StateMachine
//	                            sessions,               │            offsets, generations,
//	                            rebalances  ◀─applied───┘            assignments
//
// In a classic group, the coordinator collects the members' subscriptions, lets the member that it chose as leader
// assign partitions, and hands out the assignments. Subscription and assignment bytes pass through unchanged, so eager
// and cooperative assignors both work.
//
// In a next-generation group (KIP-848, share groups and Streams groups), the coordinator assigns the partitions.
// Package nextgen decides, and has the rules C1 to C13. The files nextgen*.go bring its changes into the log. A
// consumer group changes between both protocols while it works (convert.go). A Streams group does so only without
// members, and its answers also have statuses (streams.go).
//
// # Ownership
//
// The apply goroutine changes the StateMachine under its lock. The state is two copy-on-write trees, so a capture and a
// view are O(1) with a million offsets. All live state of the Coordinator is under the lock of its shard.Shard, which
// also defines when the Coordinator serves and in which order it proposes and answers.
//
// The Coordinator consists of parts that cannot reach it. Each type names all that its part may touch:
//
//	leadership      the lock, the timers and the log, for all parts
//	liveGroup       the rebalances of one consumer group: it reaches no other one and no replicated state
//	nextGenGroup    the waiting requests, the sessions and the entry on its way of one next-generation group
//	liveGroups      the requests of members; it decides what members allow the parts below
//	offsetRequests  committed offsets, and txnRequests those of transactions
//	adminRequests   answers for operators
//	sweeper         deletes what has expired, and the offsets of deleted topics
//	following       the offsets that a consumer group has in the source of a mirror
//
// # What survives a change of leader
//
// Committed offsets, and each generation with its members and assignments. They are replicated before a client receives
// them. The next leader gives every member a full session timeout: members continue in their generation and notice only
// NOT_COORDINATOR and another node. A classic rebalance that was in progress starts again, and a next-generation one
// goes on.
//
// # Bindings
//
// Offsets are stored under a topic's name, as clients know them. A binding says which topic of that name a group's
// offsets belong to, and how many partitions it had when the group began to read it (bindings*.go).
//
//   - B1: Each entry with offsets has the bindings to the topics of the leader's Image. So has a member's first
//     OffsetFetch, because some consumers commit only after their first record.
//   - B2: Answers ignore the offsets of another topic. So their deletion is only a matter of memory.
//   - B3: A binding to a later topic deletes the offsets of the earlier one. One to an earlier topic is refused.
//   - B4: In a partition that was added after the binding, the group has the offset 0 until it commits there.
//   - B5: No consumer is told that it has no offset while the Image may be too old for its topic or partition.
//   - B6: Offsets without a binding belong to the present topic. The leader binds them as soon as the cluster version
//     allows, and removes all bindings when that falls. Until then, DropTopics must see the deletion of their topic.
//
// # Share groups
//
// The shard also stores the share-partition state of share groups (share.go). The leaders of the partitions have the
// locks, and send state updates to the shard. Package sharestate has the rules. The shard decides where a group begins
// in a new partition (subscription_marks.go).
//
// # Transactions
//
// The offsets of a transaction are pending until its marker. They come with the transaction's TxnRef, and apply refuses
// them once the marker was applied, so a late request has no effect. Apply also compares the generation: between the
// check in the leader's memory and the entry, the partitions may have got a new owner. A commit without a transaction
// and a deletion remove pending offsets, so no transaction brings back an older offset.
//
// # Reads
//
// OffsetFetch asks for a read index each time (correctness rule 26). JoinGroup does not: the answer of a deposed leader
// has no effect, because SyncGroup is answered only after an entry was committed.
//
// # Crash argument
//
// The package writes no files. After a start, the state comes from the last checkpoint and the log's entries. Apply
// reads only the entry and the state; the entry contains the leader's time. Two proposals of one leader may overtake
// each other on their way to the log. Therefore a Group has a version, and apply ignores an older one; a deletion by
// age names the commit that it has seen, and apply keeps a newer commit. The entries of a deposed leader are in the log
// before those of the next leader, which serves only after it has applied them.
//
// # Not here
//
// Routing, authorization and the existence of topics (kafka), the outcome of transactions (txn).
package group
