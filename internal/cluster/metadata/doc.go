// Package metadata is the state machine of the metadata group, __meta: nodes and their data directories, topics,
// partitions and their replicas, settings, producer ids, users, ACLs, quotas, revoked certificates, mirrors, erasures
// and the id of the object store. Every node has a replica of it and reads from its own Image.
//
//	proposer ──Command──▶ raftgroup ──entry──▶ StateMachine.Apply ──▶ Image N+1
//	                                                                    │
//	    clients' questions, reconciliation, checks  ◀── Store.Image ◀───┘
//
// # Contents
//
//   - Image, an immutable value of copy-on-write trees; Cache, the node's current Image; Feed, the groups that have
//     changed in it
//   - ClusterVersion, and Features, which tells a node what it may write
//   - Command and Reply with their encodings, the StateMachine that applies them, and the
//     encoding of the Image (docs/internals/formats/metadata.md). commands.go lists all commands
//   - pure functions of an Image that return the next steps: Plan for the leader of a group
//     (membership), CreateLocal for a node (its replicas), PlanMetaSwap for the leader of
//     the metadata group (dead voters; package rebalance spreads the living ones over the racks)
//
// # Ownership
//
// The apply goroutine owns the StateMachine. Each Apply clones the Image's trees, changes
// the clone and publishes it. A published Image never changes, so readers take no lock and
// a capture is a pointer.
//
// # Identity
//
// A replica id is bound to one data directory and never reused; NextReplica and
// NextRaftGroup only rise. When a node registers with another data directory, each replica on
// the old one is marked lost and a fresh id joins in its place:
//
//	voter A on the old data directory   {A, lost}  {N, joining, replaces A}
//	leader of the group        add N as learner; N catches up; one joint change: +N -A
//	ReportMembership           {N}
//
// Until the report the lost replica still counts in the quorum. If N is lost too, it moves
// to Removing, and a fresh N' joins for A. The group's leader then removes N: as a learner,
// or, if N had become a voter without a report, in the joint change that adds N'.
//
// # Moves
//
// AssignReplicas stores on which nodes a group's replicas shall be, and BeginMoves names the new replicas. When all of
// them have caught up, one change of the group replaces the voters:
//
//	assigned   {A on 1, B on 2}                      move to 1, 3, 4
//	begun      {A, B} {C on 3, D on 4: joining}      the leader adds C and D as learners
//	joint change: +C +D -B                           the group has the old voters before, and the new ones after it
//	ReportMembership  {A, C, D}
//
// A cancelled move ends with a change that raises the group's generation. It removes the learners and makes all
// earlier proposals of the move invalid. If the joint change came first, the move is completed. So the group's log
// decides which of the two happened, and the metadata follows.
//
// A move also changes roles. A witness that becomes a replica has the mark until it has backfilled, and the move ends
// only then. A replica becomes the witness at the end of the move.
//
// # Crash argument
//
// Nothing here is durable by itself. The Image is the last checkpoint's, with the log's
// entries applied again. Apply reads only the entry and the Image (correctness rule 1), so
// every replica and every replay gives the same Image, byte for byte. Times, uuids and
// decisions that need a clock are part of the command.
//
// # Commands and releases
//
// A command is a tagged JSON object that Decode reads strictly: entries are few and small, later releases must read
// them, and so must people when something is wrong. If a later release changes the effect of an entry, the change
// counts only from a higher ClusterVersion on. That rises once every node supports it, so two releases never disagree
// about an entry.
//
// The proposer chooses the nodes of new partitions, so a release can improve the rules (Image.Place). If a command
// names no nodes, or if the chosen ones can no longer be used, apply chooses them from its Image, by the rules of all
// releases.
//
// # Not here
//
// Proposing and forwarding commands, and carrying out the next steps (controller); the known leaders of groups
// (leaders); moves that make nodes equally full (rebalance); decisions about access (acl).
package metadata
