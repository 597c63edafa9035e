// Package segment keeps one partition's applied record batches, byte for byte as consumers read them.
//
// A log is a directory of segment files, each named by its first offset and holding batches back to back, with no frame
// around them (docs/internals/formats/segment.md):
//
//	00000000000000000000.seg   | batch | batch | batch | batch |   sealed
//	00000000000000000000.idx   offset -> position, timestamp -> position, aborted transactions
//	00000000000000000187.seg   | batch | batch |~~~~~~~~~~~~~~~|   active
//	                                           ^ length          ^ end of file
//
// A file's content ends at its length, which is kept in memory and in the replica's checkpoint. Bytes behind it are
// remains of a crash or of a failed write, and are overwritten, or they are blocks of later batches that the Raft log
// has written to their places (place.go). A purge overwrites the remains with zeros (tails.go). A file is never cut,
// and only a repair writes below the length.
//
// # Ownership
//
// One goroutine, the applier, appends (Stage, Flush), sets limits, drops and captures. Readers work on immutable views:
// the list of segments and each segment's length, next offset and index are replaced as a whole, behind atomic
// pointers. No lock that a reader or the applier needs is held across I/O, except for the repair of a last block. A
// background goroutine of the engine syncs and publishes captures (Pin).
//
// Files open for reading, and the indexes of sealed segments, live in the node's Handles. These also bound the files
// open for writing: at the limit, an applier first syncs and closes another (writers.go).
//
// # Why a crash loses nothing
//
// The Raft log keeps every entry until a checkpoint covers it, so a segment needs no sync of its own. Pin.Sync makes a
// checkpoint's bytes durable (file data, then the directory if it gained files) before the checkpoint names them. After
// a crash Open goes back to the lengths of the last durable checkpoint, removes dropped files that the Raft log does
// not name, and the entries that follow are applied again. The end of a segment depends only on batches and
// limits, both of which come from the log, so they land at the same bytes (correctness rules 1 to 3). Dropped files
// stay until a durable checkpoint no longer names them, no pin holds them, and the Raft log does not refer to them
// (rule 12). A file that is shorter than its checkpoint requires, or bytes that fail their CRC, are ErrCorrupt: nothing
// is removed because of them.
//
// An index file is only a shortcut. It is written without sync, is not sent with a snapshot, and is built again from
// the batches when it is missing, torn, or contradicts them.
//
// Flush writes through the page cache, because the answer to a client waits for the write and not for a sync. Two other
// ways were measured:
//
//   - Large writes past the page cache: apply then waits for the disk, beside the raftlog's fdatasync. At a fixed rate
//     the p99 was 81 to 238 ms instead of 34 to 60 ms, and the throughput did not rise.
//   - An answer first, and the segment later in larger pieces: not faster with 12 or 1,000 partitions, and latencies
//     were longer. Readers, digests and checkpoints would have to look in two places, and the memory of a partition
//     would grow with its load.
//
// # Reads
//
// A small read copies its batches and checks each. A large one may return an Extent, which stays in the file
// (extent.go). Its bytes are checked unless checkedRuns has them and the page cache has kept them (correctness rule
// 32). oldPages drops old records from that cache before they push the newest ones out. A large read of a remote
// segment may return a Loan, which stays in the memory of the Store (loan.go). Consumers that wake up for the same new
// batches share one checked copy of them (shared.go).
//
// # Repairs
//
// Log.Repair overwrites a corrupt batch with the same batch of another replica or of a backup (correctness rule 34):
//
//  1. The copy is checked in memory: its offset, its length, its CRC and its leader epoch.
//  2. An index file that was built from the corrupt header is removed, and the directory is synced.
//  3. The batch is written to its place, in one write with its corrupt neighbours. No other batch changes.
//  4. The directory and the file are synced, and the batch is read back from the device.
//
// After a power cut, each byte of the batch is the old one or the right one. So the batch is intact, or it is still
// corrupt and is found again. Nothing else records a repair.
//
// A misdirected block can have batches that pass all checks. So the neighbours of a corrupt batch count as corrupt if
// the copies have other batches there, up to the first one with which a copy agrees.
//
// All batches that a short or absent file lacks are corrupt. If the segment still takes appends, these first get a
// handle of the file that now has its name. The former handles are the first copies.
//
// The kernel reads a block before it writes a part of it. So an unreadable block is written whole, and only when each
// of its batches has a copy. An append to such a block waits for the repair. A segment remembers its unreadable blocks,
// and is read past the page cache until they are repaired (file.go).
//
// A corrupt batch without an intact copy stays. When the start of the log has passed it, an empty batch of the same size
// takes its place, so that snapshots and uploads accept the file again.
//
// # Missing segments
//
// A sealed segment that a snapshot has omitted is missing: the list has it, and the disk does not (Options.Missing). A
// client's read gets it from other replicas (peers.go), and all else fails with ErrMissing. Log.Backfill fetches it,
// with the checks of a repair:
//
//  1. Each batch is checked in memory, and appended to a part file in another directory. That is synced every 32 MiB.
//  2. The complete part is synced, and renamed to the segment's name.
//  3. The log's directory is synced, once for all segments of the call. Only now is the segment no longer missing.
//
// So after a power cut, a file under a segment's name is complete. The next backfill checks the batches of a part
// again, and continues behind the last intact one. If the replica has had the beginning of the segment, that file is
// the part (head.go).
//
// If no source continues a part, it may have batches of another history. A source proves that with an intact batch in
// the place of one of them (histories.go). The fetched bytes are then dropped, and that source sends all of them again
// (rule J7).
//
// A witness makes sealed segments missing (Log.DropFiles):
//
//  1. Their files are synced. The applier exchanges them for missing ones, as Replace does.
//  2. A checkpoint after that is durable, and then the list of missing files.
//  3. The files are removed like those of dropped segments. One that survives a crash counts again.
//
// # Snapshots
//
// Pin.Continue builds a later state of the log in a staging directory (decision 61). For each segment:
//
//  1. A file of the log is linked, with its index. If it has grown, the rest is appended to it.
//  2. Another file is fetched into a part, as in a backfill.
//  3. The file is synced, also if its sources have failed. Then its index is written, which says how many bytes the
//     next Continuation may keep. A complete part gets the segment's name.
//
// # Compaction
//
// The leader's partition decides which records go. Pin.Rewrite writes the others of some neighbouring sealed segments
// to a new file, in another directory, and Log.Replace puts it in the place of these segments on every replica:
//
//	00000000000000000000.seg  00000000000000000187.seg  00000000000000000250.seg
//	└──────────── Rewrite ───────────┘
//	00000000000000000000-3.7.seg  (term 3, file 7)      00000000000000000250.seg
//
// Replace only changes the list. Readers that still have the old list go on in its files. A reader whose file is gone
// takes the new list and looks again. Offsets stay dense: a batch begins where the one before ended, also where records
// are missing.
//
// # Remote segments
//
// The oldest segments of the list may have no file. Tiers.Offload exchanges a segment for a remote one with the same
// bytes, as Replace does, and reads then go to the log's Store. They check each batch like a local one. Reads for
// fetches never wait for the Store. Searches by time and EachBatch do, because they may need more bytes than its cache
// keeps. Tiers.Load does the opposite: it exchanges the newest remote segment for a file that Download has written.
//
// # Mirrors
//
// A mirrored partition begins at any offset, and StageJump empties it when it has fallen behind the source's start. So
// a log has no holes here either.
//
// # Non-goals
//
// No cache of batches beside the page cache, no uncommitted data for readers, no retention policy: the partition
// decides when to drop batches, and which records are superseded.
package segment
