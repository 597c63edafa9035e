// Package restore makes a new cluster from the remains of an old one, offline: from a
// stopped node's data directory (Recover) or from an object store (Restore). The new
// cluster is one node's data directory. Other nodes join it with empty ones, and
// receive their replicas like any node whose disk was replaced.
//
// # The old and the new cluster never mix
//
// The result has another cluster id, another directory id and other replica ids. A node
// of the old cluster is refused at its Hello, and its frames name
// replicas that do not exist in the new one. Topic ids, group ids, offsets, configs and committed offsets stay, so that
// clients continue where they were. Each group begins in a term above all that are known of it.
//
// Remote segments are not downloaded. The new metadata names the old cluster as an ancestor, and the running nodes copy
// them from its folder (remote.go).
//
// # A staging cluster
//
// A recovery of a copy can give the new cluster the id of a staging cluster (staging.go). Decision 65 has what follows
// from that id. The steps on the disk are the same.
//
// # A restore or recovery keeps its records
//
// Records and offsets may be older than their retention by now. So each topic of the new metadata has a metadata.Hold,
// until the operator releases it. The hold is in the first Image, so no node ever runs without it. Package cleaner
// pauses retention and compaction, package group the expiry of offsets, and package mirror keeps the log start. The
// folder of the old cluster in the object store stays as it is, because no cluster cleans that of another one.
//
// # A restore makes its groups agree
//
// Snapshots of different groups are never of exactly the same time. So a restore changes the states before it saves
// them (joint.go). Package scheduler has the rules.
//
//  1. The coordinators of transactions give the commits that they remember.
//  2. Each partition ends its open transactions with these outcomes, and aborts the others. Then it forgets its
//     producers (rule P7).
//  3. Each shard of the consumer groups ends its transactions, too. Then it lowers offsets to the ends of the
//     partitions (rule P5).
//
// # No offset is ahead of its output
//
// That is rule P12. Without a time, the shards of offsets and of transactions get their states of the newest complete
// recovery point (recent.go). So does each partition with later transactions. Other partitions and the metadata get
// their newest backups, because later records put no offset ahead. Consumer groups lose their members, which could
// commit their later positions.
//
// Corruption, a flag or a survivor's disk can break the rule. So each run compares the states that it has really taken
// (agreement.go), and reports the groups, the split transactions and the losses (losses.go).
//
// # A restore can be repeated
//
// Only an answer of the store is corruption. A temporary error is waited out, and any other one ends the run. The
// replicas that are built by then stay. The next run trusts none of their files: it keeps the chunks with the right
// hashes, syncs each file, and takes all later steps again.
//
// A restore makes replicas.recovered as soon as it has found its cluster in the store, and no failure removes that
// directory. A node refuses to start beside it without a store.id, because it would found an empty cluster.
//
// # Corruption costs few records
//
// A backup of a partition with wrong or missing bytes is read in spite of its hashes, because each batch has a
// checksum. It is kept with its corruption if it has more readable records than the last intact backup (load.go). A
// later intact backup comes before both. The topic of the schema registry prefers any intact backup with records.
//
// A backup has no indexes, so a corrupt batch header or a missing object can cost its whole segment. A corrupt manifest
// or checkpoint makes the backup unusable. So does a corrupt header, a corrupt marker or a missing object in its newest
// segment, if that has more than 16 MiB or the partition has transactions.
//
// An incomplete replica on a survivor keeps the records after its last missing segment (incomplete.go). The new
// cluster has no other copy to backfill from, so its log starts there. If it has more records from before its absence,
// it keeps those instead, and its log ends there.
//
// # A restore of the past
//
// With a time, the restore takes the backups that the notes of one recovery point name (recoverypoint.go). It refuses a
// recovery point that lacks a group of its metadata, unless the operator allows older backups. It adds no later groups
// (rule P3), and takes access and the counters for ids from the newest metadata (rule P4). The schema registry keeps
// the ids of later schemas reserved (schemas.go).
//
// # Order of a recovery, in one data directory
//
//	hold       the LOCK: no node runs there, and no other recovery
//	clear      removes the files of an earlier attempt that was not announced
//	build      replicas.recovered: each replica's new state, synced; segments are
//	           hard links to the old ones, except the one that will be written to
//	seed       raftlog.recovered: a new raftlog with the creation and install of each replica
//	announce   store.id.recovered: written last, synced with its name
//	aside      raftlog, replicas → *.before-recovery-<store>; one directory sync
//	swap       *.recovered → raftlog, replicas; one directory sync
//	adopt      store.id is replaced by the content of store.id.recovered, synced; then that is removed
//
// The parts are swapped within the directory, because a data directory is often a mount
// point, which cannot be renamed. A dry run takes the same steps on a file system whose
// changes stay in memory (dryrun.go).
//
// # Why a crash is harmless
//
//   - Before announce is durable, the old data directory is unchanged: its files
//     are only read (and linked). A node may start on it as before; the next
//     attempt clears the files of this one.
//   - From announce on, a node refuses to start there (identity.ErrRecovering), and the
//     same command continues from the names that it finds. The old files of a part are those with the
//     name aside. If there are none, they are those with the part's own name, while a successor lies
//     beside them. Renames that rely on one another have a sync between them.
//   - When store.id.recovered is gone, the new data directory is complete. The old one remains, whole, under
//     other names. A segment with two names is written to under neither, because the last
//     one of a replica is copied, and a full one is never written again.
//
// # Not here
//
// The states themselves (package salvage loads and saves them, metadata rewrites the
// Image). The operator decides whether the other disks are really lost.
package restore
