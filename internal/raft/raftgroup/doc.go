// Package raftgroup runs every Raft group of a node. Only it and the packages below it import go.etcd.io/raft. A Host
// holds Replicas; a Replica keeps a StateMachine equal to those of the group's other replicas.
//
//	Propose ─▶ inbox ─▶ raft worker ─▶ raftlog.Append ─▶ Done ─▶ inbox
//	                    │   ▲                                     (acknowledge)
//	    peers ◀─ outbox ┘   └─ inbox ◀─ frames ◀─ peers
//	                    │
//	                    └─▶ apply queue ─▶ apply worker ─▶ StateMachine.Apply
//	                                       │                 └─▶ Waiter
//	                                       └─▶ capture ─▶ background: checkpoint ─▶ trim
//
// # The parts
//
// This package is the host and the replica's state machine: passes, elections, the log, apply, checkpoints and
// failures. Its parts are packages. Each owns its state, imports only packages above it in this table, and is tested
// without a cluster. Other code imports only raftgroup, and package salvage for a stopped node.
//
//	package      decides                                     the Host has   each Replica has
//	sched        when work runs                              Pool, Slots    Ticker, SlotClaim
//	etcdraft     how the library is set up and reads                        Storage, Membership
//	raftwire     the bytes between nodes                     Outbox
//	pending      when a proposal or a read is answered                      Proposals, Reads
//	liveness     who is there, and when a group is idle      Monitor        Roster, Followers, Activity
//	repairstate  the next step of a repair                                  Machine
//	flow         which entries may take memory               Controller     Pacer
//	snapsend     which snapshot is sent next, and how        Queue          Offers
//	snaprecv     the steps of an install                     Stager         Installer
//
// The last three call back into the replica, each through a small interface. ports.go implements these. To follow an
// entry, read propose.go, worker.go, ready.go and apply.go. lazy.go lists the work that waits for other work.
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
// The replicas of an idle group are not ticked and send nothing. liveness.Activity describes when a group becomes idle,
// and which events wake it. Elections, hand-overs and wake-ups wait for one of the slots of the node (recovery.go).
// Decision 47 has the rules B1 to B6, by which an overloaded cluster recovers.
//
// # Snapshots
//
// Raft's MsgSnap never travels. The leader pins its checkpoint and sends an offer. The follower answers that it needs
// none (rule 15), or fetches it into the next generation's directory: from the object store and caught-up followers
// before the leader. Only when that is complete and durable, it steps a MsgSnap from the current leader into its own
// raft (install.go). Small snapshots are captured in memory, and travel in batches. A first one without data files
// needs no directory, because the install record contains it (inline.go).
//
// A replica keeps the files that it has applied, and fetches only the rest (continuation.go). If that is much, it omits
// the sealed ones, and votes while they are backfilled (backfill.go).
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
//   - A replica whose log is known to have lost writes is unsure: its vote counts only with all others (unsure.go).
//   - Any other that remembers less than its leader knows of it stops permanently and asks to be replaced, instead of
//     voting again (quarantineIfLogLost in worker.go).
//
// # Failures
//
// A fault has the same outcome at a start (load.go) as in a running node, unless this list says otherwise.
//
//   - Quarantine: a panic in raft, or a log that contradicts the group's or the checkpoint, or cannot be read. The
//     replica takes no part any more.
//   - Halt: a state machine that panics or cannot be opened, an unreadable file, or a failed sync of the group's own
//     files. The replica has no state machine any more, but its log goes on (halt in life.go). haltedlog.go bounds that
//     log.
//   - Corruption: a file with wrong bytes, or one that cannot be sent to others. A checkpoint is written again, which a
//     start can do only if it has an intact copy. Other files are repaired in place, and lost entries are fetched.
//     Meanwhile the replica offers no snapshot, and leads only if no intact voter can. Package repairstate decides the
//     steps, and repair.go takes them.
//   - Options.OnCorruption receives each of these when it is found, unless the cause is no corruption: a full disk, a
//     lack of descriptors or memory, or a file that compaction has replaced everywhere (isCorruption).
//   - Data of a newer release halts a replica, too, and a start quarantines it, so that nothing changes. It is not
//     replaced (askForReplacement in corruption.go).
//   - A write on a full disk makes apply wait, and fails a start (rule 31). A group whose majority needs a full disk
//     takes no records (fullmajority.go). If a disk hangs, the node accepts no more entries from leaders than its
//     memory allows (Options.Memory).
//   - A failure of the raftlog ends the node: Events.Fatal. A broken invariant panics.
//
// # Non-goals
//
// Other packages decide when a replica may start (rule 18), which replica is replaced and by which node (rules 21, 23),
// and give entries their meaning.
package raftgroup
