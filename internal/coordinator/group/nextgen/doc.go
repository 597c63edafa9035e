// Package nextgen is the state of a next-generation group, and all decisions about it. A next-generation group is a
// consumer group with the protocol of KIP-848, a share group (KIP-932) or a Streams group (KIP-1071). Its coordinator
// assigns the partitions.
//
//	heartbeats ──Next──┐
//	                   ├──▶ Change ──entry──▶ Apply ──▶ the next Group ──▶ answers
//	Plan ──Install─────┘
//
// A Group is immutable, and all functions are pure. Package group has the log, the clock and the connections.
//
// # Epochs
//
// The epoch of a group rises when its members, their subscriptions or the topics change. A target assignment names the
// partitions that each member shall have, as of such an epoch. A member moves to its target assignment with its own
// heartbeats:
//
//  1. It gives back the partitions that it shall not have, and lists the others in a heartbeat.
//  2. It gets the epoch of the target assignment, and the new partitions that no other member has.
//  3. It gets each further partition when the last owner has given it back. Then the member is settled.
//
// Several members of a share group may have the same partition, so they take all steps at once. A member with the
// classic protocol takes them with JoinGroup, and its generation is its epoch.
//
// # Streams groups
//
// The tasks of a Streams group take the same steps as partitions (tasks.go), and package topology assigns them. An
// active task has one owner. Several members may have it as a standby task. A request to shut the application down is
// part of the Group, so the next coordinator knows it. It ends when all members have left or are away.
//
// # Rules
//
// Code and tests name these rules "rule C3". Together they give a partition to at most one member whose session lives.
// Package group carries out C2, C5, C6 and C9 to C11.
//
//   - C1: A group has at most one Change on its way. It names the version from which it was computed, and Apply refuses
//     it for any other. Otherwise one Change could give away a partition that another one has kept.
//   - C2: A member gets an epoch or a partition only after the Change is applied. Otherwise the next coordinator could
//     give the same partition to another member.
//   - C3: The heartbeats of a member wait for a Change that alters it. Otherwise a member that is being removed would
//     go on with its partitions.
//   - C4: An answer without a Change hands out no partition that the member has not listed. It may come from a deposed
//     coordinator.
//   - C5: A new coordinator gives each member a full session. A coordinator answers without a Change only if a majority
//     has confirmed it a short time ago. The new one waits at least that time for a member that it has not heard,
//     however short the session is. So no session ends while an old coordinator still prolongs it.
//   - C6: A heartbeat over an older connection than the member's newest one is dropped, also in a later leadership.
//     Otherwise a delayed join would give back partitions that the member reads. This covers only the consumer
//     protocol: a delayed JoinGroup of a classic member is not recognized as late.
//   - C7: A commit is checked when it is applied. With its current epoch a member may commit for any partition, as in
//     Kafka. With an older one, it must have had each partition since that epoch (KIP-1251). A transaction in a Streams
//     group may never commit for the task of another member. A client can start a task after a heartbeat that did not
//     list it yet, and then two members would count the same records.
//   - C8: A heartbeat with the previous epoch is accepted if it lists only assigned partitions. Its member has missed
//     an answer. It takes no further step with this heartbeat, so it is never two epochs behind.
//   - C9: The entries of both protocols share one counter of versions, so a late one of the other protocol is ignored.
//   - C10: Expiry and deletion respect the members of both protocols.
//   - C11: A member of an unknown group is an unknown member, and joins again. Kafka's GROUP_ID_NOT_FOUND would end the
//     consumers of Java and librdkafka.
//   - C12: A process has a task in at most one of its members, as an active or as a standby task. Its threads share one
//     directory for the task's state. So a member changes its process only with a join.
//   - C13: The topology of a group changes only while it has no members, and a Plan for another topology is dropped.
//     Otherwise one task id would mean different things to two members.
package nextgen
