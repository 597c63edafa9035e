// Package partition is the replica of a topic partition: the state machine that its Raft group replicates
// (StateMachine), and the methods for clients' requests (Partition).
//
// Entries of the Raft group, proposed by the leader (docs/internals/formats/partition.md):
//
//	| kind 1 | leader's wall clock, ms 8 | payload |
//	  1: one record batch v2, base offset 0 and leader epoch -1: apply stamps both
//	  2: a Config, JSON
//	  3: a new log start offset, 8 bytes
//	  4: like 1; the producer may have been forgotten
//	  5: a TxnRef, and a batch of its transaction
//	  6: markers, each of which ends a transaction
//	  7: the result of a pass of compaction
//	  8: the active segment is sealed
//	  9: the tombstones below an offset are gone
//	 10: batches of a mirror's source, and its log start
//	 11: a mirror begins or ends
//	 12: a sealed segment is remote
//	 13: the state of another partition, with which this one begins
//	 14: a remote segment has a file again
//	 15: the next state of a rollback
//	 16: the partition is closed for records, or open again
//	 17: like 1, with flags: the producer may have been forgotten, or is short-lived
//	 18: silent producers leave the table
//	 19: a segment is rewritten without some records
//	 20: the records of an erasure are gone
//
// Apply appends the batches of committed entries to the segments that consumers read. It uses only the entry and its
// own state (correctness rules 1 to 3): the time is the largest leader time of all entries, settings come in Config
// entries, and the leader epoch is the entry's term. So every replica, and every replay after a crash, appends the same
// bytes to the same files, finds the same duplicates, and forgets the same producers.
//
// The raftlog writes most of a large batch to the segment before the commit, at a place that planner.go forecasts. This
// changes the writer of the bytes, never the bytes (rules O1 to O15 in package raftlog).
//
// # The size of the producer table
//
// The leader asks an Admitter about each producer that it does not know (admit.go). The answer is a refusal, or a flag
// in the entry. Other entries remove silent producers in small steps (forget.go). Package producerids has the rules.
//
// # Transactions
//
// A transaction has a number, which its coordinator gives (package txnmarker). Each of its batches comes with a TxnRef,
// and a marker ends it. Both are entries of this Raft group, which orders them. A batch that comes after the marker of
// its transaction is refused on every replica, so a late batch cannot open the transaction again. Apply compares
// numbers and asks no clock and no coordinator. Below the last stable offset, all transactions have ended.
//
// # Compaction
//
// The leader runs a pass (compact.go). It surveys the records that no pass has covered and puts their keys into a table
// (survey.go, keytable.go). Then it decides about each record of each sealed segment (decide.go), and writes what stays
// to new files. When a majority of the voters has a file, an entry names it, and apply puts it in the place of its
// inputs (cleaned.go). So the log alone decides which files a replica has.
//
// Tombstones stay until all older values are gone, and then for delete.retention.ms. The state has time marks for this
// (marks.go), and knows which tombstones are gone. So a new leader does not read the partition again to look for them.
// A pass that is due only for tombstones surveys nothing, and so leaves no new mark. age.go says how old records are.
//
// # Erasure
//
// The leader searches the log for the records of a Filter, and rewrites each segment that has some (erase.go). All
// other batches keep their bytes. It hands the file out like an output of compaction, or uploads it to a new folder.
// A last entry stores the filter's token in the state. Until then, each read leaves these records out (filter.go).
// The same rewrite removes the records below the log start from the first segment. Package erasure decides when.
//
// # Mirrors
//
// A mirrored partition has the records of another cluster's partition, with the same offsets (ADR 37). Its leader turns
// each answer of the source into an entry (source.go). Apply appends the batches with the source's epochs, and follows
// its log start and its transactions (mirror.go). The log alone decides which records of the source the partition has,
// and whether it still is mirrored. As long as it is, clients can neither add records nor remove them.
//
// After the cutover, a rollback may copy the new records to the source. The state says how far it has come, translates
// offsets, and closes the partition for a revert (rollbackcopy.go).
//
// # Tiers and clones
//
// A remote segment is only in the object store. The state lists the remote segments, and only entries change this list.
// They are always the oldest ones. The leader uploads a sealed segment to a new folder, and then an entry names the
// folder (tier.go). Checkpoints and snapshots have only the local files, so a new replica receives only these.
//
// A clone begins with the state of its source, in which all segments are remote (begin.go). Until then it has no leader
// for clients. Package clone copies the objects, and has the rules.
//
// After a restore, the leader may give these segments files again, the newest first (load.go). It reads a segment from
// the store, and goes on as with the output of a pass (rules S2 to S4).
//
// # Ownership
//
// The apply goroutine owns the state. After each Apply it publishes an immutable view (log, log start, high watermark,
// last stable offset, epochs), which all other goroutines read through an atomic pointer, and notifies the watchers.
// Captures share the segment list, the epoch table and the copy-on-write tree of producers. The engine keeps the
// waiters, by (index, term); this package allocates each one once.
//
// # Why a crash or a full disk loses nothing
//
// A checkpoint is the blob of this package and the segment files, which package segment has synced before. After a
// crash both are at the same entry, and the later entries are applied again. An Apply that fails because the disk is
// full makes nothing visible and undoes its changes, so it can be repeated with the same entries. If an entry does not
// contain a valid batch, it is corrupt: Apply fails and the replica halts. It must not leave out a batch that other
// replicas have.
//
// # Guarantees for clients
//
// The high watermark is the offset after the last applied entry, which is committed, so it is on the disks of a
// majority. A leader serves when it has applied its own term's first entry (rule 25). Followers serve only reads
// (nearby.go). acks=0 and 1 are answered at apply, acks=all when min.insync.replicas voters have the batch (rule 27).
// Retention and DeleteRecords move the log start by entries, in the same way on all replicas.
//
// # Non-goals
//
// No validation of records (package record does that before), no protocol, no choice of leaders, no decision on how a
// transaction ends, or when a partition is compacted.
//
// # Rules of compaction
//
// Code and tests of all packages name these rules "rule S3". An output is a file that a pass has written.
//
//   - S1: The log of a partition alone determines which files a replica has. Replicas at the same index have equal
//     files.
//   - S2: The leader names an output in the log only when a majority of the voters has it on disk. A replica that waits
//     for a file does not count as caught up.
//   - S3: Apply never writes or fetches an output. If the file is missing, only this replica pauses, until it has
//     fetched the file.
//   - S4: The name of an output has the leader's term and a counter, so no name is used twice.
//   - S5: The entry that replaces segments lists them by name. If they are not all there, or one is active, it changes
//     nothing.
//   - S6: Replaced segments stay until no checkpoint and no pin names them. A prepared file stays until an applied
//     entry has made it useless, or the leader releases it.
//   - S7: A tombstone stays until every segment before it is clean beyond it, and then for delete.retention.ms in the
//     leaders' time.
//   - S8: A snapshot replaces the list of files as a whole. A replica that was away never merges its old files with new
//     ones, so no deleted key comes back.
//   - S9: Aborted records supersede nothing. A pass removes them together with their markers, and makes committed
//     records plain ones.
//   - S10: A batch begins where the batch before it ended. Gaps lie only before the first record of a batch.
//   - S11: Clients never get an empty batch, nor an empty answer where records follow.
//   - S12: The last record of the log stays, so that a reader reaches the high watermark.
//   - S13: A reader whose segment was replaced looks again at the same offset. Only a dropped segment is out of range.
//   - S14: The producer table, not the log, recognizes repeated batches.
//   - S15: Preparing a file uses no slot of snapshot transfers while it waits.
//   - S16: A failed pass is repeated after growing delays. The reason is in the log, in a metric and in /v1/replicas.
//   - S17: 'chronik cluster recover' skips the entry of an output that is not on the disk. The sole replica compacts
//     again.
//
// # Rules of tiers
//
//   - S20: The order is: parts, index, the entry, a checkpoint, the removal of the file. Otherwise only the memory of a
//     leader could know where the records are.
//   - S21: The name of a folder has the leader's term and a random number. Only that leader names it in an entry,
//     within an hour. Otherwise a late deletion, or a copy of the cluster, could hit a name that is used again.
//   - S22: The entry has no effect unless its segment is a sealed one of the log. Otherwise a segment that retention
//     has removed would come back.
//   - S23: Retention counts each segment once, wherever it is.
//   - S24: A remote read holds no lock, and no slot of the node's reads. Otherwise a few readers of old records would
//     stop all others.
//   - S25: The fetch of a piece continues after its request. It may take longer than any request waits.
//   - S26: Room in the cache is given piece by piece, in the order of the requests. A piece stays until its reader has
//     passed it, or has not asked for 5 s. Otherwise two readers could remove each other's pieces for ever.
//   - S27: A failed object store never makes an offset out of range, and never counts as corruption of a replica. Clients
//     get empty answers, and after 30 s an error that they retry. "Out of range" would send them to the end of the log.
//   - S28: A reader whose file was offloaded looks again, as in rule S13.
//   - S29: On a full disk, a committed entry frees its file ahead of its turn, as a log start does. The replica needs
//     this room for the entries before it.
//   - S30: The metadata has the id of the object store. A node with another one does not use it. Otherwise a changed
//     URL would split the remote segments between two stores.
//   - S31: A loaded segment gets a new name. Otherwise a replica with a full disk could take an old state of another
//     replica for a later offload, and remove the file (rule S29).
//   - S32: If a later segment is remote, the entry of a load changes only the name. A replica that has offloaded that
//     segment ahead of its turn then ends like the others.
//
// # Rules of erasure
//
//   - S33: The entry of a rewrite changes only its segment. So a replica that has dropped that segment ahead of its
//     turn ends like the others.
//   - S34: The leader proposes no offload until it knows the outcome of a rewrite. Otherwise a replica with a full disk
//     could offload the old segment ahead of its turn, while the others replace it.
//   - S35: A rewrite keeps aborted records, markers, producers and sequences. So it need not wait for a transaction.
//
// # Rules of mirrors
//
// Code and tests name these rules "rule M3". Package mirror has the others.
//
//   - M1: Apply accepts batches of the source only where the log ends. Otherwise a lost entry would look like a gap of
//     compaction.
//   - M2: The partition's term is above all epochs of the source. Clients ignore a leader whose epoch goes back.
//   - M3: The epochs in a log never go down, and those of the source count from 0. Otherwise a consumer that was ahead
//     of the mirror would skip records after a failover.
//   - M9: An answer may begin before the offset that was asked for. The leader removes the records that the log has.
//   - M13: Each cluster gives out producer ids of its own range. Otherwise the first batch of one producer could look
//     like a repeated batch of another.
//   - M14: An unknown producer of another range counts as forgotten, and has no effect on the ids of this cluster.
//   - M20: Until a mirrored partition is caught up, it remembers only producers with young records or an open
//     transaction. A year of records may have millions.
package partition
