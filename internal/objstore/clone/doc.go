// Package clone makes a new topic from the backups of another one in the object store, with the same offsets, epochs
// and times. It serves 'chronik backup restore' and 'chronik topic clone'. It also copies the remote segments
// of a restored cluster from the folders of its ancestors.
//
// # Steps
//
//  1. The node that gets the request finds the backups of the source and the offsets of its groups (source.go), and
//     checks the permissions and the rules (plan.go). For a clone, it has them uploaded first. A dry run ends here.
//  2. The leader of the metadata has each shard replace its offsets in the new topic, which does not exist yet.
//  3. The same leader creates the topic, whose metadata.Origin names the backups (create.go). Until a partition has
//     begun, it answers like one without a leader.
//  4. The leader of each partition proposes the state of its backup (partition.Begin). All segments are remote now, and
//     the partition takes records.
//  5. That leader copies the segments into the group's folder (copier.go): first those for which a reader waits, then
//     the newest. The store itself copies the remote segments of the source. The others pass through the node.
//  6. When all partitions have all their segments, the leader of the metadata clears the origin (finish.go).
//
// A restored cluster does steps 5 and 6 for all partitions, and clears metadata.Tiers.Ancestors. It only reads in the
// folders of other clusters (rule W6).
//
// # Exact restores
//
// Without --tiered, 'chronik backup restore' keeps the settings, and gives the topic a hold in place of an endless
// retention. Unless the source was tiered, each leader also loads the segments that step 5 has copied, the newest first
// (load.go). So the topic takes records at once, whatever its size, and a new leader repeats one segment at most. A
// leader that appended the old batches by entries would keep producers waiting until the last one.
//
// A running producer creates a deleted topic again, also after each further deletion. So the restore replaces that
// topic, and the name is never free (replace.go). These steps come after step 1:
//
//	close it in the metadata → its leaders close the partitions → upload it → restore it under another name →
//	step 2 → step 3, which also deletes it
//
// Producers get NOT_LEADER meanwhile, and repeat their batches in the restored topic. After a failure the topic is
// opened again. If the node dies, the others do that after 30 s. If the leader of the metadata dies too, between steps
// 2 and 3, the topic may keep the offsets of the source.
//
// # Interruptions
//
// Before step 3, only offsets in a missing topic have changed. A request that fails removes them. If it cannot, they
// expire, or the next request for this name replaces them. From step 3 on, the origin is all that a new leader needs:
// it lists the group's folder, and copies each remote segment of its state that has no index there. Two leaders that
// copy the same segment write the same bytes. A segment that retention removes meanwhile is no longer copied, and the
// cleaning of the store removes its objects.
//
// The share-partition state of share groups is stored by Raft group, so it can only follow step 3. It takes the place
// of any share-partition state that members have made by then. If the node dies just before, these groups begin at the
// first record, because they have got their subscription marks before step 3 (rule Q10).
//
// # Rules
//
//   - K1: The offsets are there before the topic. Otherwise a consumer starts at once, finds no offset, and
//     auto.offset.reset sends it to the end. A shard takes them only while the topic is missing, and the leader of the
//     metadata handles one request for a name at a time. So a topic never gets the offsets of another request.
//   - K2: The first term of the new groups is above all terms of the source. Otherwise new batches have lower leader
//     epochs than old ones, and clients discard the metadata.
//   - K3: A partition begins only if it never had a record. Otherwise a new leader repeats step 4, and replaces records
//     that clients have written meanwhile. Package partition checks it in apply.
//   - K4: No request of Kafka's clients can set an origin. A copy needs Read on its source and Create on the new topic,
//     and the offsets of a group need Read on the group. A deleted topic has lost its ACLs, and those of another
//     cluster do not count here, so these need Alter on the cluster.
//   - K5: A copied segment is complete when its index is there, which is copied last. Otherwise the next leader takes
//     half a segment for a whole one.
//   - K6: A topic gets its old name back only while its consumer groups have no members. Otherwise a consumer that has
//     not noticed the deletion commits its old position, which may be beyond the end.
//   - K7: Step 1 names each property that the copy does not keep, and the records that the last state of a deleted
//     topic lacks (differences.go). It also tries step 3 on the present Image. So a dry run has the verdict and the
//     answer of the real run.
//   - K8: Only a topic that was created on demand, and has no settings, is replaced. Any other may be there on purpose.
//   - K9: A topic is replaced only if the backup of each partition is closed, and has no open transaction. Otherwise
//     it could acknowledge a record or a commit that the backup lacks.
//   - K10: The index of the closing is in the metadata, in each partition, and in the command of step 3. A partition
//     opens only after the present metadata has said so, and then that command is refused. So no time limit matters.
//
// No copied offset is beyond the end of its partition (rule P5 in package scheduler).
//
// # Not here
//
// A compacted topic cannot keep remote segments. So the answer to 'chronik topic clone' names its backups,
// and the command writes the records anew. 'chronik backup restore --tiered' refuses such a topic.
package clone
