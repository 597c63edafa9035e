// Package cleaner removes the old backups of a group from the object store, and the objects that only they need.
//
// Every 6 hours, the leader of each group runs a pass. It may be interrupted anywhere, and runs beside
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
//   - W10. The newest backups of a partition stay at any age only if no record was removed since. Otherwise a quiet
//     topic would keep its removed records for ever.
//
// A pass cannot see the backups that are written after its listing. They lose nothing either: such a backup names
// only new objects, and those of a base or a draft. An upload ends within hours of its confirmation, a draft is used
// for hours, and each base and draft stays for more than a day. TestModel tests all this.
//
// RemoveAllBut removes the past of a group at once, and so ignores W3 and W8.
// layout.Cluster.RemoveDeleted carries out W4 and W5.
package cleaner
