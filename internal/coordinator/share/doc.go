// Package share hands out the records of the partitions that this node leads to the members of share groups. The rules
// Q1 to Q21 are stated in package sharestate.
//
//	share session ──▶ Reader ──▶ queue ──▶ outbox ──Options.Send──▶ coordinator shard
//	(package kafka)   a session  a group   a shard
//	                  in a       in a
//	                  partition  partition
//
// A queue belongs to one leadership of its partition. It lives while it has Readers, changes that are not stored, or
// dead-letter records that wait.
//
// Each Reader first asks the shard whether its client is a member (rule Q5), and asks again while it is in use. The
// answer also shows whether an operator has reset the share-partition state.
//
// An outbox has one message on its way, with the changes of all its queues. So the number of entries depends on the
// time of a commit, not on the number of records or members. It repeats a message until the shard answers.
//
// One Reader at a time reads the log for a queue, because two would read the same batches. Readers without records wait
// in line. Only the first one is woken, and it wakes the next one if records are left. A Reader whose records are on
// their way from the object store waits at the front of the line.
//
// One goroutine at a time writes the dead-letter records of a queue, with package deadletter. It takes all that wait,
// so the dead-letter records of many records share a read and a batch. After an error it tries again each second.
//
// A queue with pauses, delays or order has a schedule, and one goroutine for it. That reads the log ahead of the
// Readers (scan.go), and wakes one when a job is due. Such a queue also lives while its coordinator looks at it.
//
// # Locks
//
// The order is Queues.mu, the watchers of a partition, queue.mu, outbox.mu. None is held during a read or a message.
//
// # Crash argument
//
// The package writes no files. The next leader reads the share-partition state from the shard, and delivers the
// unfinished records again, or writes their dead-letter records.
package share
