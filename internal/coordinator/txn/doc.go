// Package txn is the coordinator of transactions. The transactional ids are divided among shards. Each shard,
// __transaction_state-N, is a Raft group with a StateMachine. The log of the shard decides how a transaction ends: the
// first entry that ends it wins.
//
//	          init         enlist          end, expire             settled
//	(unknown) ────▶ idle ─────────▶ open ─────────────▶ committing ───────▶ idle
//	                                                    or aborting
//
// # Rules
//
// A transaction has a number, the position of the entry that began it (package txnmarker). While it is committing or
// aborting, its participants get markers with this number. The next transaction of the id begins when all participants
// have applied them. The entry that begins it may be in the log before, so that the two writes overlap. Its client
// waits.
//
// A client names its producer id and its epoch in each request, and only the current pair has an effect. An abort by
// the coordinator and each new instance of the client raise the epoch, so the old instance is fenced. A client of
// KIP-890 part 2 gets a new epoch with each end of a transaction. When the epochs of a producer id are used up, the
// client gets another producer id.
//
// Code and tests name these rules "rule T3". A TxnRef (shard and number) lets a batch open the transaction in a
// participant, which is a partition or a shard of consumer groups. A marker ends it there.
//
//   - T1: The first entry in the coordinator's log that ends a transaction decides its outcome.
//   - T2: A marker is sent only for a decision that is applied.
//   - T3: A batch opens a transaction only if its number is above that of the producer's last ended one.
//   - T4: Numbers are positions in a log, so no failover repeats them.
//   - T5: An id's next transaction gets its TxnRef only when every participant has applied the marker of the last one.
//   - T6: A marker whose transaction has ended already is answered like one that is applied.
//   - T7: After a marker, a producer's next sequence is known, but none of its batches counts as a duplicate.
//   - T8: A marker stores its number also where the transaction wrote nothing. It then appends no record.
//   - T9: A producer with an open transaction does not expire. One that is known only by a marker is in the checkpoint.
//   - T10: The last stable offset and the high watermark are published together.
//   - T11: Apply builds the marker's record from the entry and its own state.
//   - T12: Fetch looks up the aborted transactions after the read, for the records that it has read.
//   - T13: Apply refuses offsets of a transaction whose generation is older than the consumer group's.
//   - T14: A commit without a transaction, or a deletion, removes the pending offsets of its partition.
//   - T15: A participant is gone only if an Image that is newer than it does not have it.
//   - T16: A coordinator says that a transaction is over only after a ReadIndex.
//   - T17: A crowded disk and min.insync.replicas never hold up markers.
//   - T18: A repeated EndTxn has the epoch and the outcome of the one that was answered.
//   - T19: An abort raises the epoch once, and no client gets the epoch 32,767.
//   - T20: After a recovery, every transactional id gets a new producer id.
//   - T21: A request of an old client over an older connection than its newest one is dropped.
//   - T23: A segment keeps the last stable offset as of the entry that began the next segment.
//   - T24: The commit of another cluster's producer never succeeds. It is fenced only if its committed records are here.
//
// # Crash argument
//
// Apply depends on the entry and the state only. An entry contains the shard's time and, where it may need one, a new
// producer id. The leader's own checks only avoid entries that cannot succeed: apply checks everything again.
package txn
