// Package raftlog is the one write-ahead log of a node: entries, hard states and the life of every replica of the node,
// in one stream. One fdatasync serves all appends that wait.
//
//	<dir>/00000007.log   oldest file with a live record
//	<dir>/00000008.log   ...
//	<dir>/00000009.log   active: the only one written
//	<dir>/00000003.free  emptied, kept for reuse: overwriting allocated blocks
//	                     makes fdatasync cheaper than growing a file; a new file
//	                     is zeroed a little ahead of small batches
//	<dir>/progress       how far the log reaches, and the term of each replica; progress.copy is the same
//
// A file (offsets in docs/internals/formats/raftlog.md):
//
//	0        header: directory id, number, epoch, first LSN, last LSN before the file
//	4096     seal: where the footer is; only in sealed files
//	4608     copy of the header
//	8192     frame frame frame ...      (8-byte aligned, LSNs without a gap, in stripes)
//	         footer: one short line per frame, so that open need not scan
//
// A frame is a header of 80 bytes with its own checksum, a body, and a checksum over both. One Append is one frame: its
// entries and the whole HardState are durable together or not at all (correctness rule 5). A large Append is several
// such frames, as if it had been several smaller ones.
//
// A frame names its replica, not only its group. A replica may be replaced by another one of its group on the same
// node, and their entries must not mix. So everything durable has the replica's id, which is never used again: frames,
// directories and messages. The group is there for people and for checks.
//
// # Ownership
//
// One goroutine, the sync loop, writes the log's files. It takes all waiting operations, encodes them into one buffer,
// writes and syncs it once, updates the index and runs the Done callbacks. During a sync the next batch collects. The
// write has whole blocks and bypasses the page cache if the file system allows it (batch.go), because recent entries
// are read from the tail cache. On two busy cores this gives 1.7 times the throughput of 1 KiB records, but nothing
// with batches below 32 KiB. Header, seal, footer and all reads use the page cache. If lagging followers often read the
// log from the disk one day, measure again.
//
// The loop leaves most work for each byte to others, so that it does not limit a node with many cores. Append checks
// the entries on its caller's goroutine, and several goroutines copy a large batch into the buffer (gaps.go).
//
// Only the sync loop changes files, entry references and the byte counts of files. Readers (View) share a replica's
// fields with it under the replica's mutex, which is never held across I/O. Readers count themselves on the files they
// read, and a file with readers is unlinked instead of reused. Trim moves the visible first index at once, in the
// caller's goroutine; the loop frees the space when the trim record is durable.
//
// # Why a crash loses nothing
//
//   - Done(nil) runs after write and fdatasync of the frame, and a batch starts only when the one before it is durable.
//     So each frame can record up to which LSN the log was durable when it was written (durable_upto). D, the highest
//     of these in any valid frame, separates the two kinds of bad frames. One at or below D was durable once, so the
//     disk has changed it (corruption). One above D may never have been finished (torn). It was not acknowledged, so it
//     and all frames behind it are dropped (rule 6).
//   - After a recovery the old file is never written again. The next file's header names the last LSN of the log before
//     it, so dropped frames stay dropped.
//   - A file's header is durable before the file has its name, so a named file without a valid header is corrupt, not
//     unfinished.
//   - A reused file gets a new random epoch, which every frame repeats inside its checksum. So remains of an earlier
//     use are not taken for frames.
//   - Files are freed from the old end only, with one directory sync each. The remaining files are therefore always the
//     end of the history. Replaying that end gives the right state if each live record is in it, because a record that
//     voids others comes after them.
//   - A live record in the oldest file is written again at the head (relocate) and synced; only then is the file freed
//     (rule 7). Relocate records where entries are; it never truncates.
//   - A failed write or sync is final. It is not retried, because the kernel may have dropped the dirty pages. Only a
//     write that a full disk has refused is repeated, whole and before its sync, until there is room (nospace.go).
//   - fdatasync follows direct writes too, because they do not flush the device's cache.
//   - The last block of the previous batch is written again: its durable bytes unchanged, the new ones behind them, and
//     zeros up to the end. So a torn write leaves the same in that block as a torn write of the page cache.
//
// Assumptions: fdatasync returning nil means durable; a rename followed by a directory sync is atomic and durable; an
// fdatasync'd byte does not change when its neighbour in the same sector is written.
//
// # Large entries are written once
//
// A partition appends the batch of an entry to a segment. If the caller knows where (Append.Places), the log writes the
// whole blocks of the batch only there. Its frame has the rest of the entry and a reference (place.go):
//
//	entry     | time | header | ... |      whole blocks      | ... |
//	frame     | time | header | ... |       reference        | ... |
//	segment          |    apply     |       data loop        |apply|
//
// The data loop (dataloop.go) stands in front of the sync loop, and works while that one does. The durable steps are:
//
//  1. The data loop checks the entries, writes their blocks, and syncs all files in parallel (filewrite.go).
//  2. The sync loop writes and syncs the frames. The index learns the places, and Done runs.
//  3. After the commit, apply finds the blocks in place, and writes the header and the two ends.
//  4. A checkpoint syncs these, and the log is trimmed.
//  5. Files are deleted to which neither the checkpoint nor the log refers.
//
// Entries that wait together and follow each other in their file are a run. It gets one write, which includes the
// blocks that two of them share. For these, the caller also forecasts the offset and the epoch in the header (Ends).
// Apply then writes only the two ends of the whole run. The references include the shared blocks. A run
// below Options.LeastRun goes into the log whole.
//
//	segment   | apply | blocks | shared | blocks | shared | blocks | apply |
//	                  |           one write of the data loop       |
//
// Until step 2 an entry can still go into the log whole: if the round is full, its place is taken, the disk is full, or
// the file fails. After a crash before step 2, the blocks are remains behind the end of the segment.
//
// While there are light appends, both loops give the disk one step of bytes at a time (steps.go). The sync loop begins
// each step with the replicas that have a light append. In the data loop, the replicas with the
// fewest bytes go first, and their frames do not wait for the others. A large write gets syncs between its parts. These
// make no frame possible, but a failure of one counts like that of the last (rule O5).
//
// The places come from a forecast (partition/planner.go), which is too high behind a batch that apply refuses. Apply
// stops at the first entry whose place it does not use, until MakeWhole has stored this entry and all later ones whole.
// So every applied entry is whole or at its place, and apply never writes over blocks to which the log refers.
//
// Code and tests of all packages name these rules "rule O3". Each has the failure that it prevents.
//
//   - O1: A frame is written when the blocks to which it refers are durable. Otherwise a power loss takes an
//     acknowledged record.
//   - O2: Blocks to which the index refers are not overwritten or deleted. First the log durably has the entry whole,
//     or no longer has it. Otherwise a follower or a restart reads other bytes, and a healthy replica is quarantined.
//   - O3: A place lies behind all blocks to which the log or an append in flight refers. The forecast may be too high,
//     never too low. Otherwise blocks overwrite those of a truncated entry, or a marker that apply has written.
//   - O4: A block has one writer at a time. The data loop writes only blocks that lie within one run, and apply writes
//     there only after it. Otherwise an old copy of a block overwrites the end of the batch before.
//   - O5: The data loop opens each file itself, keeps it open until the sync has returned, and creates none. Linux
//     reports a failed write-back once to each open file, so a shared handle could lose the error to a checkpoint.
//   - O6: The name of a file and all directories above it are durable before a frame refers to it. A new replica has no
//     durable directory before its first checkpoint.
//   - O7: segment.Open removes no file to which the log refers, and no segment that began after the checkpoint.
//     Otherwise it takes the only copy of records for remains of a crash.
//   - O8: Apply accepts blocks only if file and position of their batch are exactly right. A forecast that is a few
//     bytes too high gives the same blocks, with other bytes.
//   - O9: The records of a replica keep their order, also appends without entries. Otherwise a small append
//     acknowledges an entry whose predecessor is not durable.
//   - O10: An entry counts whole in all limits. Otherwise 512 MiB of log could refer to 25 GB that a restart applies.
//   - O11: Entries leave the log only whole, because Raft sends the entries that it reads to followers.
//   - O12: A reader that finds wrong blocks or no file asks the index again. The entry may have been made whole or
//     trimmed meanwhile. Only the same frame twice means corruption.
//   - O13: A transfer uses local files only when no blocks are on their way to them. A replica gives no places while
//     it receives a snapshot, or while its node has another replica of the group: the two may share a linked file.
//   - O14: While the disk is short of space, no follower and no pin holds entries that keep a dropped file. Otherwise
//     the disk stays full.
//   - O15: A reference has only bytes of its own entry, and never the stamp. Apply leaves out an end only if the index
//     says that it is durable, and a stamp only if its forecast was right. After a restart it writes all bytes that the
//     frames have. Otherwise a segment keeps a wrong offset, or a batch loses its end when the next one is truncated.
//
// # Bad sectors
//
// These rules need files of version 4, except X4 to X9. Decision 60 has the reasons.
//
//   - X1: Each write has a parity block for its frames, and never changes the parity of earlier ones (stripe.go). So one
//     bad block of a write loses nothing, also in the last write and beside a torn one. Otherwise an acknowledged vote
//     or entry passes for torn.
//   - X2: Later writes repeat the owner of each frame, the HardState of an append, the indexes and terms of entries, and
//     each trim. For the last writes of a file, the next file does (closing.go). A replica with a bad frame whose
//     effect is unknown is quarantined. If the owner is unknown, all replicas are unsure. Otherwise a replica votes
//     twice in a term.
//   - X3: An entry whose payload is lost keeps its index and its term, also in a relocation (lost.go). The replica votes
//     by it, and only Raft truncates it. Otherwise a leader without a committed entry is elected.
//   - X4: Only an entry of the same group, index and term replaces a lost one. By Raft's log matching, it has the same
//     bytes. So any replica may send it, and no leader is needed. If only blocks outside the log are lost, any bytes
//     with the checksum in the entry's frame replace them.
//   - X5: A lost entry is neither applied nor sent. A replica that has not applied it does not lead, so that the others
//     can replace an entry that was never committed.
//   - X6: A file with corruption is written again and removed (retire.go). Otherwise a second bad block meets the first.
//   - X7: Scrub reads all frames, also dead ones, because a start may need them.
//   - X8: A file that has lost its name counts as corrupt. Otherwise the log acknowledges writes that no start finds.
//   - X9: An unreadable block costs what a zeroed one does, but is never a torn write. Reads go around it
//     (vfs.BadBlocks), and all writes have whole blocks. Otherwise one sector fails a folio of the page cache, or a
//     write.
//
// # Lost writes
//
// A log that ends before its progress (progress.go), or has a hole, makes its replicas unsure (doubt.go). Decision 62
// has the rules Y1 to Y7.
//
// # Not here
//
// The meaning of entries, the time to trim or to checkpoint, any Raft rule. The log does not know that a quorum exists.
// An older copy of the log with its progress looks complete; peers notice it by DurableLSN (rule 18).
package raftlog
