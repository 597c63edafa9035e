// Package mirror copies the topics of another cluster, the source, and takes them over (ADR 37 and 38).
//
//	producer ──▶ source ──fetch──▶ fetcher ──▶ fetchedPartition ──entry──▶ partition ──▶ consumer
//
// The metadata has the wanted state of each topic (metadata.Mirroring). The log of each partition has the real one: how
// far the copy reaches, and whether it has ended. Nothing else is stored, so every node goes on after any crash.
//
// # Packages
//
// This package puts the parts of each mirror together, and carries out the requests of operators. Its tests start whole
// clusters, and cover all parts. Those of the parts need no node, and get their metadata from mirrortest. A package
// imports only those below it in this list:
//
//	diagnosis  judges a mirror: plans, checks, warnings and the status
//	verify     compares the records of both sides
//	cutover    promotes topics, closes them in the source, and watches for late records
//	copier     fetches the source's records, and holds or forwards the writes of clients
//	rollback   copies new records and offsets to the source, and reverts topics
//	groups     lets the offsets of consumer groups follow, and moves the groups
//	survey     takes new topics, partitions and settings from the source
//	link       has what all parts share: the node, the source, the reports of nodes, and findings
//	source     has the connections
//	kraft      reads the credentials of users in Kafka's metadata
//
// # Locks
//
// Each part guards its own state with a private lock, and hands out copies. Two of these locks are held together
// only in this order:
//
//	Mirrors.mu        ──▶ link.Link.mu
//	copier.Copier.mu  ──▶ link.Link.mu, rollback.Copy.mu
//
// No lock is taken under those on the right, nor under those of survey.Follower, cutover.Promoter and
// link.TopicFailures. No request and no proposal is made under any of these locks, and nothing is logged there. Work
// that must not overlap during requests takes the token of a channel instead, before any lock.
//
// # Rules
//
// Code and tests name these rules "rule M4". Package partition has M1 to M3, M9, M13, M14 and M20.
//
//   - M4: Every fetch names the source's leader epoch for which the leader has compared the logs. Otherwise the copy
//     would go on after an unclean election, and keep records that the source has replaced.
//   - M5: If the logs have diverged, or the source's topic was deleted or created anew, the copy stops. Only an
//     operator replaces it, because it may have the only records that are left.
//   - M6: A compacted topic stops at a gap if it was not caught up for longer than delete.retention.ms. The gap may
//     have had a tombstone. The copy of a Chronik source also stops at a gap while a transaction is open, because the
//     compaction there removes markers at once.
//   - M7: An empty answer is a gap at the end of a compacted log only if it names the partition, has no error and no
//     throttle time, and this repeats for a minute. A quota or a slow disk causes empty answers, too.
//   - M8: The source decides whether an offset beyond the copy is out of range, and where the last epochs end.
//     Otherwise a consumer that moves here would begin again. After such an answer, a failover begins a new term.
//   - M10: A forwarded write is answered when the copy has its records. Otherwise an old leader could answer a write
//     that came to the source after the cutover.
//   - M11: Writes that wait for the cutover or the source have a budget of their own, so other topics never wait.
//   - M12: The forwarded batches of a producer always use the same connection, so none overtakes another.
//   - M15: Each consumer group belongs to one side. Consumers that join here wait while it has members in the source,
//     or while the mirror's user may not read the offsets that it lacks here.
//   - M16: Followed offsets are never beyond the copy, and do not expire here. Otherwise a consumer would skip records
//     after a failover.
//   - M17: Members in the source are looked for with all three protocols. DescribeGroups knows neither those of
//     KIP-848 nor those of Streams groups.
//   - M18: Only superusers create mirrors. If the source has a login, ACLs must be on, unless the operator allows all
//     clients to read the copies.
//   - M19: ACLs are only printed, never copied. One for all topics would hold for the other topics here, too.
//   - M21: Metadata requests create no topic in the source, and none here that the source has.
//   - M22: After the cutover, the source's end is watched. Late writes are reported, and never appended here.
//   - M23: Offsets are written back without a leader epoch. The source's epochs are lower than those here.
//   - M24: Each new connection checks the cluster id. The source's names may lead to this cluster one day.
//   - M25: A closed topic of the source still takes the source's own writes. Otherwise a marker is refused, and the
//     transactions of other applications hang there.
//   - M26: A request that names a topic of the source only by its name needs a look at the topic's id: before a change,
//     and after a read. Otherwise an offset of the old topic makes a consumer skip records of a new one.
//   - M27: While a restored topic is held, only an operator's new request changes the source. Otherwise a drill would
//     move the offsets of running consumers there, or close a topic.
//   - M28: All leaders write as one idempotent producer, and the sequence of a record follows from the log. So the
//     source refuses each batch that does not continue its log, whichever leader sends it, and at whichever time.
//   - M29: The producer's id and epoch are committed before its first write. Otherwise the next leader would take its
//     records for those of somebody else.
//   - M30: After a change of leaders or an error, the leader reads the source's log after its anchor. It skips its own
//     records, and stops at others until an operator accepts them. Otherwise it would leave out as many of its own.
//   - M31: Retention, compaction and DeleteRecords spare the records after the newest anchor. A leader that finds a
//     newer anchor than its own reads no more. Otherwise two leaders would give a sequence to different records.
//   - M32: A translated offset may be too low, but never too high. It is at most the newest anchor.
//   - M33: The entry that closes a partition names the topic's revision, and only that of the present one counts. Each
//     entry names the state that it replaces. Otherwise the late entry of a cancelled revert could open the partition.
//   - M34: A commit is answered only if the metadata still allows it after it is stored. A step of a revert needs two
//     rounds, so all nodes know it before the offsets are read. Otherwise an acknowledged offset could stay behind.
//   - M35: Offsets are read first, then the ends of all partitions that are copied in the same direction. The other
//     side gets the offsets when it has these records and the results of their transactions. Otherwise a program would
//     skip input whose output is lost. Groups that move, and partial copies, are exceptions that a failover names.
//   - M36: The rollback reads the source's offset before it commits. It lowers only one that this coordinator has
//     written, and commits none while the source has late records. Otherwise a cluster that returns after a loss would
//     set the groups there back.
//   - M37: The offsets of a group follow the source in each topic that it has not read here, and only the others go
//     back. The same holds for the start offsets of share groups. Otherwise a group would skip the backlog of a topic.
//   - M38: A request after which consumers would miss records is refused, unless the operator accepts the loss. A
//     promotion closes the topics in the source, unless the operator turns that off.
package mirror
