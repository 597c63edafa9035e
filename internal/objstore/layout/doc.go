// Package layout keeps backups in an object store. It uploads the new bytes of a group's state, lists, verifies and
// downloads backups, and removes old ones.
//
// # Names in the object store
//
// Below <cluster id>/ (docs/internals/formats/objstore.md has the bytes):
//
//	topics/<topic id>                                        the name and settings of a topic
//	nodes/<node id>                                          the mark of a node
//	store                                                    the id of the store (storeid.go)
//	moments/<moment>-<node>-…                                a node's note of a restore point (restorepoints_note.go)
//	requested/<time>                                         the note of the last backup on request
//	removing/…                                               unfinished removals by an operator (removal.go)
//	deleted/…                                                the dates of deleted groups (deleted.go)
//	groups/<group id>/manifests/<index>-<leader term>-<hash> the contents of a backup
//	groups/<group id>/objects/<SHA-256>                      bytes of backups, about 16 MiB at most
//	groups/<group id>/segments/<folder>/…                    a remote segment (tier.go)
//	groups/<group id>/terms/<leader term>                    the claim of a leader
//	groups/<group id>/drafts/<leader term>                   the progress of an interrupted upload
//	groups/<group id>/deletion                               the end of a deleted topic (deletion.go)
//	groups/<group id>/damaged/<SHA-256>                      the damage mark of an object (restorepoints_losses.go)
//	groups/<group id>/waste/<hash>                           a waste list
//
// A manifest lists the files of the backup as the manifest of package backup does, with a SHA-256 for every 1 MiB
// chunk. For each file it also has the extents of objects that make it up, in order.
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
// # RestorePoints
//
// At each multiple of the interval, a node captures the groups that it leads and that have changed. It uploads them,
// and then writes a note with the groups whose state of that restore point is in the store (rounds.go). Some uploads do
// not wait for a restore point (isUrgent): those of the metadata, of a new leader, of a partition's first record, and
// those that make up for a failure. They have their real time, like uploads on request.
//
//   - P1. All nodes capture at the same restore points, before any upload begins. Otherwise each transaction of the
//     seconds between two captures would be restored in only one of its partitions. A capture that comes late covers no
//     restore point.
//   - P2. All groups keep the same restore points, and a restore takes only these (IsRetained).
//   - P3. A restore to a restore point adds no groups that the metadata of that restore point does not know.
//   - P4. Access and the counters for ids come from the newest metadata. Otherwise a restore would bring back a removed
//     password, or give out ids twice.
//   - P5. A restored offset is never beyond the end of its partition. Otherwise its consumer would skip a record.
//   - P6. The age of a backup is that of the next one. Otherwise a quiet topic would lose its only backup.
//   - P7. A restored partition forgets its producers, except those with an open transaction. Otherwise it would refuse
//     the next batch of a producer that still runs.
//   - P8. A capture ends when its upload has failed four times, when the next restore point comes, or after some
//     seconds of a nearly full disk or a failing store. Otherwise a store that hangs would keep removed segments on the
//     disk.
//   - P9. The interval follows from the number of groups and nodes in the metadata. So all nodes choose the same, and
//     many partitions do not cost many more requests.
//   - P10. The metadata and the shards of consumer groups reach back at least 7 days, like the folder of a deleted
//     topic. Otherwise that topic would come back without the offsets of its consumer groups.
//   - P11. A node uploads a group, or names it in a note, only if its leadership is confirmed after the capture.
//     A deposed leader has an old state. An idle group is confirmed by the contacts of its nodes, so it is not woken.
//   - P12. No restored offset is newer than the records that were written before it, or the report names its group.
//     Otherwise a program would skip records. So a node captures the offsets first, and a backup on request leaves a
//     note of all groups (restorepoints_recent.go).
//
// Package restore carries out P3, P4, P5, P7 and P12.
//
// # Uploads
//
//	once in a term:  claim → list → read the newest manifest and the draft
//	each time:       capture → confirm → objects → manifest
//
// Before the manifest exists, no backup refers to the new objects. So an upload may be interrupted anywhere.
//
// The leader remembers the newest manifest, its base. Data files only grow, and all replicas have the same bytes. So an
// upload refers to the base's chunks without reading them. If the last chunk of a file has grown, its beginning is
// compared with the base's hash and only the rest is sent. A chunk that would have more than 16 extents is sent as a
// whole, so that reading stays cheap. New bytes are packed into objects of up to 16 MiB. A new leader compares the last
// chunk of each file at once, and the others little by little.
//
// An upload that outlasts its capture stores a draft. The next upload, also that of the next leader, refers to the
// draft's chunks like to those of the base. So the first upload of a large partition ends in spite of P8.
//
// An upload does not notice lost objects. So a leader lists again for an upload on request, when an audit or a pass
// finds the newest backup incomplete, and when its node's mark has disappeared. Then it sends the lost chunks again.
// An object in an archive class counts as lost.
//
// # Is the backup at risk?
//
// The Manager judges the result of its work (progress.go). An upload becomes due when it is queued.
//
//   - H1. A group is late if a due upload has not succeeded within the interval, or within 45 s if that is longer. This
//     needs no error, so it also finds a store that hangs or is too slow.
//   - H2. Uploads, notes, audits or writes of the mark that have failed for 30 s put the backup at risk. Shorter
//     failures are normal. The failures of the store count across leaderships, because these may change more often.
//     After a start, one failed upload is enough if none has succeeded and the backup is older than H1 allows.
//   - H3. A node audits one of its groups every 15 s (audit.go). A group with a loss is late until it is repaired.
//   - H4. A new leader does not know how far the backup of its group reaches. Until its first upload, the newest
//     restore point that lacks no group counts.
//   - H5. A node writes its mark at its start and every 5 minutes, and reports the dates of all marks (split.go). If
//     another node still sees an older date of that mark 75 s later, the two use different stores. Package health
//     compares the reports. Only dates of stores are compared, so the clocks of the nodes do not matter.
//
// # Damage and deletions
//
//   - D1. An upload gets a byte of a segment only after its whole batch has passed the checks of CRC, offset and epoch.
//     Otherwise the upload fails, and the replica counts as damaged. So a chunk that differs from that of the store
//     replaces it only if it is sound.
//   - D2. A failed drill or verification is a report to each node, which keeps it on its disk. The backup is at risk
//     while a node has a report. The node asks the present leader until that has settled it, so the repair outlives
//     restarts and elections. Leaders keep their part only in memory.
//   - D3. After a report, the leader reads the newest backup back (repair.go). No later upload refers to an object that
//     has not passed. An upload on request waits for that, except the one before a deletion.
//   - D4. A report is settled only by a reading that has begun after it. All remote segments must have passed, and the
//     newest complete restore point must name a sound backup, because a restore takes that one.
//   - D5. A topic is closed before its last upload. Otherwise it acknowledges records that the backup lacks. Its
//     deletion is refused while a large upload makes progress. A store that fails does not prevent it.
//
// Package backup carries out D1, D2 and D5.
//
// # Cleaning
//
// Every 6 hours, the leader of each group runs a pass (clean.go). It may be interrupted anywhere, and runs beside
// uploads:
//
//	claim → list → confirm → new waste list → remove old manifests → work off old lists → remove lower claims
//
// The new list has the names that neither the state, nor a draft, nor the newest backups need. A list is due after
// keep, a day and the grace time. All dates are in the store, also that of the last pass, which is the date of the
// oldest claim. So a new leader does not begin to count anew.
//
//   - W1. Ages are differences between dates that the store gave. Otherwise a node whose clock jumps would delete the
//     whole past. A pass writes its claim again to learn the store's time.
//   - W2. A remote segment is garbage only if the state of a confirmed leader does not name it. No manifest lists
//     remote segments, and a deposed leader does not know the newest ones.
//   - W3. Everything stays a day longer than a restore offers it, because a restore or a copy may be reading it.
//   - W4. The leader of the metadata removes the folders of deleted groups after 7 days, or later if keep is longer. It
//     passes over ids that its metadata has not given yet.
//   - W5. The groups that were deleted before the first such search stay, because older releases promised that.
//   - W6. A cluster never writes or deletes in the folder of another one. A pass deletes only names of its own listing.
//     Only an operator's command removes the folder of a cluster that has ended (package catalog).
//   - W7. The name of an object is never used again: each new object ends with random bytes. S3 cannot tie a deletion
//     to a leader, and the request may arrive an hour late.
//   - W8. A due list removes only names that no remaining backup and no draft needs. An object gets on a list if its
//     upload runs during a pass. A manifest that cannot be read keeps all lists waiting.
//   - W9. A folder gets on a list only after twice the hour of rule S21. Then no later state names it. An earlier state
//     may, so the pass reads the states of the remaining backups below the list's index.
//
// A pass cannot see the backups that are written after its listing. They lose nothing either: such a backup names
// only new objects, and those of a base or a draft. An upload ends within hours of its confirmation, a draft is used
// for hours, and each base and draft stays for more than a day. TestModel tests all this.
//
// Forget removes the past of a group at once, and so ignores W3 and W8.
//
// # Beside release 0.5
//
// Its leaders keep only the newest backups, remove objects after the grace time, and use unreferenced objects again.
// They stop when they see a higher claim, so a leader still claims before its first upload. An upload takes at most
// half the grace time, so it ends before such a successor removes its base's objects. A pass deletes only within 10 s
// of a confirmation, for which such a successor waits.
//
// If all this fails, because a process stops for hours within one call, a backup may lack an object. Readers report
// that and use the backup before it, and the next pass has it repaired.
//
// # Ownership and memory
//
// The Manager, one for each node, runs the uploads and passes of the groups that this node leads. Reading needs neither
// a Manager nor a running cluster.
//
// A leader holds the base: 32 bytes for each MiB of the group. An upload also holds one object, one chunk, the
// checkpoint and the new manifest. Reading holds one chunk for each of 4 workers, and the manifest.
//
// # Non-goals
//
// An object stays whole as long as a part of it is needed; nothing is repacked. The state machine gives the blob of a
// checkpoint its meaning. No node waits for another one at a restore point, and no transaction is paused.
package layout
