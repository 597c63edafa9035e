// Package raftgroup runs every Raft group of a node. It is the only importer of go.etcd.io/raft. A Host holds Replicas;
// a Replica keeps a StateMachine equal to those of the group's other replicas.
//
//	Propose ─▶ inbox ─▶ raft worker ─▶ raftlog.Append ─▶ Done ─▶ inbox
//	                    │   ▲                                     (acknowledge)
//	    peers ◀─ outbox ┘   └─ inbox ◀─ frames ◀─ peers
//	                    │
//	                    └─▶ apply queue ─▶ apply worker ─▶ StateMachine.Apply
//	                                       │                 └─▶ Waiter
//	                                       └─▶ capture ─▶ background: checkpoint ─▶ trim
//
// # Where to look
//
// The files are listed from the innermost to the outermost.
//
//	errors, limits, api, work        the interface for callers, and the bounds of all queues and messages
//	storage, frame, members, logger  raft's view of the log, bytes between nodes, membership
//	timers, background, scheduler,   tools that know no replica
//	timing, waiter, contact, policy
//	engine                           the part that all replicas of a node share
//	replica, directory, idle,        the state of a replica, by subject
//	followers, readers
//	lazy                             a table of the work that may wait for other work
//	outbox, inbox, reads, ticking,   the queues to the two workers and to the peers
//	applyqueue, slots
//	patience                         whether a missing answer is late or will not come
//	quota, memory, flow, pace        the node's memory for entries, and flow control between nodes
//	places                           entries whose blocks lie in the state machine's files
//	status, leadership, trim,        the work of a replica on its own state
//	checkpoint, noticed, damage,
//	repair
//	sources, offer, sendqueue        snapshots for followers, and the queue in which they wait
//	batch_send, batch_take           small snapshots that travel together
//	fetch                            the files of a snapshot from a leader
//	steps                            the steps of an install, without I/O
//	prepare                          files that a majority must have before the log names them
//	ready                            raft's results: entries to store, to apply and to send
//	confirm                          what follower and leader do while clients read from the follower
//	install                          snapshots from a leader
//	campaign, quiesce, life,         steps that need raft's answer at once: elections, idling, and the end
//	pressure, haltedlog, capture,    of a replica
//	recovery
//	clock, propose, apply, worker    the passes of the two workers, which call all of the above
//	host, open, peers, room, start,  the host
//	stop
//	offline                          the formats, for tools that work on a stopped node's data
//
// # Ownership
//
// Raft workers and apply workers are sharded by replica id; the first of each kind is only for replicas with Priority.
// A Replica has three parts (replica.go):
//
//	raftSide   belongs to its raft worker
//	applySide  belongs to its apply worker
//	shared     queues, atomics and constants: for every goroutine
//
// The sides cannot name each other's fields. They and all other goroutines send messages: through the inbox to the raft
// worker (onRaftWorker), through the apply queue to the apply worker (onApplyWorker). Both keep their order. No group
// has a goroutine, channel or timer of its own: one ticker and one timer heap serve the host. Only a snapshot that is
// being received has a goroutine, and so has a batch of small ones.
//
// A pass of a raft worker steps everything in the inbox, proposals first, then hands on raft's results. Messages of all
// groups in a pass share frames by (node, class).
//
// # Proposals
//
// The worker gives each proposal its index when raft accepts it. The waiter's key is (index, term), and it gets its
// result at apply (correctness rule 4). A leader accepts no proposal before it has applied its own term's empty entry
// (rule 25).
//
// # Idle groups
//
// The replicas of an idle group are not ticked and send nothing. idle.go describes when a group becomes idle and which
// events wake it, contact.go how nodes watch each other in the meantime.
//
// Elections, hand-overs and wake-ups wait for one of the slots of the node (recovery.go). Decision 47 has the rules B1
// to B6, by which an overloaded cluster recovers.
//
// # Snapshots
//
// Raft's MsgSnap never travels. The leader pins its checkpoint and sends an offer. The follower answers that it needs
// none (rule 15), or fetches it into the next generation's directory. Only when that is complete and durable, it steps
// a MsgSnap from the current leader into its own raft. offer.go is the sender, install.go the receiver. sources.go
// chooses the sources of the bytes: the object store and caught-up followers before the leader. The leader's watchdog
// ends a transfer that shows no progress.
//
// Before that, a snapshot waits in a queue of its node, without a checkpoint, a pin or a timeout (sendqueue.go). Each
// receiving node has a number of slots for offers. Small snapshots do not need one: they are captured in memory, and
// travel in one batch after the other. So large snapshots do not delay them.
//
// A backup is made from a capture, without a checkpoint or a sync (capture.go).
//
// # Why a crash is harmless
//
//   - One MsgStorageAppend is one frame of the raftlog with the whole HardState (rule 5). Messages that raft wants to
//     send after it are sent from its Done.
//   - A checkpoint's files are synced before it is written. It is durable before the log is trimmed (rule 10), and
//     files that it does not name are deleted after that (rule 12). After a crash in between, the same entries are
//     applied again.
//   - The log may refer to blocks in the state machine's files (places.go). Such a file is deleted after the trim of
//     these entries is durable.
//   - An install is one record in the raftlog: before it the old generation's directory is valid, after it the new one.
//     The other is removed at start.
//   - A replica that remembers less than its leader knows of it stops permanently and asks to be replaced, instead of
//     voting again (quarantineIfLogLost in worker.go).
//
// # Failures
//
//   - Quarantine: a panic in raft, a log that contradicts the group's or cannot be read, or an unreadable checkpoint at
//     start. The replica takes no part any more.
//   - Halt: a panic in a state machine, an unreadable file, or a failed sync of the group's own files. The replica has
//     no state machine any more, but its log goes on (halt in life.go). haltedlog.go bounds that log.
//   - Damage: a file with wrong bytes, or one that cannot be sent to others. A checkpoint is written again. Other files
//     are repaired in place (repair.go). Meanwhile the replica offers no snapshot, and leads only if no sound voter
//     can. It asks to be replaced if the repair fails for another reason than the lack of a sound copy (damage.go).
//   - Options.OnDamage receives each of these when it is found, unless the cause is no damage: a full disk, a lack of
//     descriptors or memory, or a file that compaction has replaced everywhere (noticed.go).
//   - Data of a newer release quarantines or halts a replica, too, but it is not replaced (askForReplacement in
//     damage.go).
//   - A write on a full disk makes apply wait (rule 31). If a disk hangs, the node accepts no more entries from leaders
//     than its memory allows (Options.Memory).
//   - A failure of the raftlog ends the node: Events.Fatal. A broken invariant panics.
//
// # Non-goals
//
// Other packages decide when a replica may start (rule 18), which replica is replaced and by which node (rules 21, 23),
// and give entries their meaning.
package raftgroup
