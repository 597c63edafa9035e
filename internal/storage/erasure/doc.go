// Package erasure makes removed records leave the disks, and erases keys or single records on request.
//
//	purge.go    each node: the files that still have removed records go, within node.erase_within
//	schedule.go each node: decides when a purge runs, also across restarts
//	request.go  any node: checks a request, and stores it in the metadata; leaders.go asks the partitions
//	rules.go    each node: turns the stored erasures into the filter of a partition
//	rewrite.go  each leader: rewrites the segments with erased records
//	confirm.go  each node: purges after an erasure, and confirms that
//	receipt.go  any node: says where the records are gone
//
// # A purge
//
// A purge does not know what was removed. It removes everything that the replicas no longer need:
//
//  1. It notes the commit index of each partition, the files that its state does not name, and the tails of its files.
//  2. It waits a little, so that followers, snapshots and backups can finish with these.
//  3. It takes checkpoints, trims the logs to these indexes, and overwrites the tails.
//  4. It checks that the noted files and the directories of former replicas are gone, and removes former raftlogs.
//  5. It has the raftlog write its live records to new files, and remove all others.
//
// A purge begins after each start, and then three times within the bound. A node that keeps stopping before a purge
// ends shortens its waits. Before step 1, a leader rewrites a first segment that has records below the log start. Its
// followers remove the old file in their own next purge.
//
// # An erasure
//
//	request ──▶ metadata ──▶ each leader: search, rewrite, token ──▶ each node: purge ──▶ backups expire
//	                └──▶ each read leaves the records out until the partition has the token
//
// Nothing but the metadata and the partitions is stored, and each step may be repeated. So any node may die anywhere.
//
// # Rules
//
// Code and tests of all packages name these rules "rule I3". Package partition has S33 to S35.
//
//   - I1: No key is stored or logged, only its fingerprint.
//   - I2: A partition stores the token of the last erasure that it has applied. All later ones are pending, and all of
//     them if the token is unknown. So an old state of any origin is filtered and rewritten, and no other code needs to
//     know where it came from. A number would not do: an old copy of the metadata gives the same number out again.
//   - I3: An erasure ends at each partition's end offset and last leader epoch. A restore or a clone uses offsets
//     again, but with higher epochs. Otherwise a customer who comes back would be erased again.
//   - I4: Erasures never go back. They outlive their topic, a restore takes the newest ones, and a clone inherits those
//     of its source. A new history imports those of its old folder, and a mirror those of its source. An import goes to
//     the end of the list with a new token, so that no known token covers it.
//   - I5: A node confirms only after all leaders have finished, and only for its data directory. Otherwise a later
//     snapshot, or an older disk, could bring the records back behind a "done".
//   - I6: A leader refuses dead-letter records and redriven ones whose original was erased a moment ago. Their writer
//     may have read it before the erasure, and the search may be over.
//   - I7: A place is done only after a look at its files or objects.
//
// # Not here
//
// Package backup checks the object store, and imports from it. Memory and freed disk blocks are not overwritten.
package erasure
