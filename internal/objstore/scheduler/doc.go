// Package scheduler runs the uploads, audits, repairs and cleaning passes of the groups that a node leads. Each node has
// one Scheduler. Package layout writes the objects, and package cleaner removes them.
//
// # The nodes must share the store
//
// If a disk is not mounted, or a URL is wrong, a node writes to a store of its own, and no restore finds its
// groups. So each node writes a mark and looks for the marks of the others. It uploads only if more nodes
// have a mark in its store than lack one. Nodes that are off and have no mark do not count. So if only a minority
// has an object store, or if two halves of the nodes use two stores, no node uploads.
//
// The metadata has the id of the store only from the first tiered topic on, because nodes of older releases refuse
// unknown fields. Marks need nothing there, and the claims of releases without marks count as marks.
//
// A directory that has no marks any more may be the mount point of a missing disk. The node keeps the URL of
// its store in its data directory and refuses such a directory. It makes the top directory only at its first
// use of any store.
//
// # Recovery points
//
// At each multiple of the interval, a node captures the groups that it leads and that have changed. It uploads them,
// and then writes a note with the groups whose state of that recovery point is in the store (rounds.go). Some uploads do
// not wait for a recovery point (isUrgent): those of the metadata, of a new leader, of a partition's first record, and
// those that make up for a failure. They have their real time, like uploads on request.
//
//   - P1. All nodes capture at the same recovery points, before any upload begins. Otherwise each transaction of the
//     seconds between two captures would be restored in only one of its partitions. A capture that comes late covers no
//     recovery point.
//   - P2. All groups keep the same recovery points, and a restore takes only these (layout.IsRetained).
//   - P3. A restore to a recovery point adds no groups that the metadata of that recovery point does not know.
//   - P4. Access and the counters for ids come from the newest metadata. Otherwise a restore would bring back a removed
//     password, or give out ids twice.
//   - P5. A restored offset is never beyond the end of its partition. Otherwise its consumer would skip a record.
//   - P6. The age of a backup is that of the next one. Otherwise a quiet topic would lose its only backup.
//   - P7. A restored partition forgets its producers, except those with an open transaction. Otherwise it would refuse
//     the next batch of a producer that still runs.
//   - P8. A capture ends when its upload has failed four times, when the next recovery point comes, or after some
//     seconds of a nearly full disk or a failing store. Otherwise a store that hangs would keep removed segments on the
//     disk. It also ends with the leadership, or two nodes would upload the same bytes.
//   - P9. The interval follows from the number of groups and nodes in the metadata. So all nodes choose the same, and
//     many partitions do not cost many more requests.
//   - P10. The metadata and the shards of consumer groups reach back at least 7 days, like the folder of a deleted
//     topic. Otherwise that topic would come back without the offsets of its consumer groups.
//   - P11. A node uploads a group, or names it in a note, only if its leadership is confirmed after the capture.
//     A deposed leader has an old state. An idle group is confirmed by the contacts of its nodes, so it is not woken.
//   - P12. No restored offset is newer than the records that were written before it, or the report names its group.
//     Otherwise a program would skip records. So a node captures the offsets first, and a backup on request leaves a
//     note of all groups (layout.Cluster.NoteRequested).
//   - P13. A note is misdated if both its date in the store and its Raft indexes contradict its time. It is not offered
//     for that time, and it is the newest one only if its state is. Otherwise a clock that was a day ahead would hide
//     the transactions of that day (layout/recoverypoints_misdated.go).
//
// Package restore carries out P3, P4, P5, P7 and P12.
//
// # Is the backup at risk?
//
// The Scheduler judges the result of its work (progress.go). An upload becomes due when it is queued.
//
//   - H1. A group is late if a due upload has not succeeded within the interval, or within 45 s if that is longer. This
//     needs no error, so it also finds a store that hangs or is too slow.
//   - H2. Uploads, notes, audits or writes of the mark that have failed for 30 s put the backup at risk. Shorter
//     failures are normal. The failures of the store count across leaderships, because these may change more often.
//     After a start, one failed upload is enough if none has succeeded and the backup is older than H1 allows.
//   - H3. A node audits one of its groups every 15 s (audit.go). A group with a loss is late until it is repaired.
//   - H4. A new leader does not know how far the backup of its group reaches. Until its first upload, the newest
//     recovery point that lacks no group counts.
//   - H5. A node writes its mark at its start and every 5 minutes, and reports the dates of all marks. If
//     another node still sees an older date of that mark 75 s later, the two use different stores. Package health
//     compares the reports. Only dates of stores are compared, so the clocks of the nodes do not matter.
//
// # Corruption and deletions
//
//   - D1. An upload gets a byte of a segment only after its whole batch has passed the checks of CRC, offset and epoch.
//     Otherwise the upload fails, and the replica counts as corrupt. So a chunk that differs from that of the store
//     replaces it only if it is intact.
//   - D2. A failed drill or verification is a report to each node, which keeps it on its disk. The backup is at risk
//     while a node has a report. The node asks the present leader until that has settled it, so the repair outlives
//     restarts and elections. Leaders keep their part only in memory.
//   - D3. After a report, the leader reads the newest backup back (repair.go). No later upload refers to an object that
//     has not passed. An upload on request waits for that, except the one before a deletion.
//   - D4. A report is settled only by a reading that has begun after it. All remote segments must have passed, and the
//     newest complete recovery point must name an intact backup, because a restore takes that one.
//   - D5. A topic is closed before its last upload. Otherwise it acknowledges records that the backup lacks. Its
//     deletion is refused while a leader has records that the store lacks.
//
// Package backup carries out D1, D2 and D5.
package scheduler
