// Package sharestate has the rules of share groups (KIP-932) for the records of one partition. It only computes: it has
// no clock, no lock and no goroutine. A State is Kafka's share-partition state, and an Update changes it.
//
//	member ──ShareFetch──▶ Queue ──Update──▶ State
//	                       locks, in the    start offset and runs, in the
//	                       memory of the    log of the group's coordinator
//	                       leader  ◀─Answer─ shard
//
// A record is available, locked by a member, or finished. A finished record is not delivered again: it was accepted,
// rejected or delivered too often. A release and the end of a lock each count as a failed delivery. Locks also end with
// their leader, and such a delivery is not counted.
//
// # Dead-letter records
//
// A record that is rejected or delivered too often has failed. If its group has a dead-letter topic (KIP-1191), three
// durable steps follow each other:
//
//  1. The shard stores that the record awaits its dead-letter record, with the reason and the number of deliveries.
//     Then the acknowledgement is answered, and the record is not delivered again.
//  2. The partition's leader writes the dead-letter record, and the dead-letter topic commits it.
//  3. The shard stores that the record is finished.
//
// After a death before step 1, the record is delivered again. After a later one, the next leader goes on at step 2. So
// a dead-letter record may be written twice, but it is not lost.
//
// # Rules
//
//   - Q1: Finished is final, and the numbers of failed deliveries only rise. So the order of messages does not matter,
//     and each may be repeated.
//   - Q2: Acknowledgements are sent to the shard before their request waits for records. They are answered only after
//     the shard has stored them. Until then no member gets their records.
//   - Q3: A State has a number: the index of the entry that began it. A change for another number is refused. The
//     leader then drops its Queue and reads the State again.
//   - Q4: The first beginning that is stored counts. Before that, no record is handed out.
//   - Q5: Before a leader locks records for a share session, the shard confirms that the client is a member.
//   - Q6: Nothing is locked for a request whose connection has ended.
//   - Q7: Offsets without a record (compaction, markers, aborted records with read_committed) are finished when a read
//     meets them, and all offsets below the log start, too, unless they await a dead-letter record.
//   - Q8: If the State reaches beyond the end of the log, it begins anew, at the latest at this end. A read index
//     confirms the end first.
//   - Q9: No new batch is handed out while Limits.MaxLocks records are in flight, and no new record while MaxInFlight
//     are. This also bounds the runs of the State, unless the Queue has a schedule (rule Q18).
//   - Q10: share.auto.offset.reset counts only for the partitions that exist when a group first subscribes to the name
//     of their topic. In all later ones the group begins at offset 0, also in those of a new topic with this name. If
//     it begins at the end, the shard asks the leaders for their ends before a member gets the partitions.
//   - Q11: A record that awaits its dead-letter record is finished only after the dead-letter record's commit. Until
//     then it is in flight, and counts as lag. The exceptions are a delivery by another leader that ends without a
//     dead-letter record, and an operator who removes the group's dead-letter topic from its settings or deletes the
//     source topic.
//   - Q12: The leader of a shard reminds the leaders of partitions of waiting dead-letter records, so they need no
//     member. A reminder has no State, because that could be old when it arrives. The leader reads it.
//   - Q13: An operator cannot reset or delete a State in which dead-letter records wait, nor its group.
//   - Q14: Failed records are stored in encodings that release 0.6.0 refuses.
//
// # Pauses, delays and order
//
// A Queue with a Policy has a schedule. That has the offset, the time and a hash of the key of each record that waits.
//
//   - Q15: An unfinished record that is not in flight is available if, and only if, all of these hold. Each earlier
//     record with its key is stored as finished or failed. Its date has come. The pause since its last failed
//     delivery was stored is over. Rule Q17 does not hold it back. A record that waits is not in flight, so it holds
//     back only its key.
//   - Q16: A schedule follows from the log, the State and the settings, and is not stored. A new leader or a change of
//     the settings makes it anew. Pauses then begin again, so they get longer and never shorter.
//   - Q17: With order, a lock lasts as long as its member may believe in it. It outlives a lost connection. For the
//     time of one lock after the lease of rule Q20, a new leader holds back the records with a key that earlier leaders
//     have written.
//   - Q18: The schedules of a node have a budget of memory. A schedule without room reads no further in the log, and
//     says so. Records can then be late, but never early or out of order.
//   - Q19: Unfinished records that retention or compaction removes are counted and logged, with or without a schedule.
//     The gaps that a compacted log has while the group stands at its start do not count.
//
// # Several leaders
//
//   - Q20: If an acknowledgement of any type is answered with success, all later leaders have it in their Queues, and
//     earlier ones hand out no more records. For that, a majority confirms the leadership after the shard has stored an
//     acknowledgement, and before a member learns of a lock or a renewal. A confirmation counts for a short lease, and
//     a new leader reads the State only after that time.
//   - Q21: If records are available and no request waits for them, the leader sends the other nodes a wakeup for each
//     member that has neither a request nor a lock here. They then answer a few of its fetches without waiting. A
//     member gets at most one wakeup for each of its requests to that leader, and none while it has no records to get.
//
// Package share runs the Queues of a node, and package deadletter writes the dead-letter records. Package group stores
// the State and has rules Q10 and Q13. Package sharerpc has rule Q12 and the messages of rule Q21. Package kafka has
// rule Q6.
package sharestate
