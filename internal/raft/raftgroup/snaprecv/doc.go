// Package snaprecv is the follower's side of a snapshot: it takes an offer or a batch, stages the files, and leads the
// replica through the install. Package snapshot moves the bytes.
//
//	Installer  one for a replica, on its raft worker: the steps below
//	Stager     one for a node: the work on files, on other goroutines
//
// # The steps of an install
//
// A node rejoins with its disk: the log of its replica ends below the first entry that the leader
// still has. The leader pins its checkpoint and offers it (package snapsend). Then the replica takes these steps:
//
//	0 idle       An offer arrives. If the durable commit index of this replica reaches the leader's log,
//	             the replica acknowledges that index and needs no snapshot (correctness rule 15). Otherwise:
//	1 fetching   A goroutine builds the next generation in staging: it reuses the bytes that this disk has and
//	             fetches the others. It syncs all files, renames staging to its final name, and verifies
//	             those that are not checked yet. One goroutine does that for all snapshots of a batch.
//	2 staged     The snapshot is complete, durable and verified. The replica steps it into its own raft as a
//	             message of the current leader; without a leader it waits for one. If it omits files, and the replica
//	             has stored or applied entries since the fetch began, it returns to step 1 (rule V5).
//	3 recording  Raft has accepted the snapshot. One record in the raftlog makes the new generation the live one.
//	4 switching  The record is durable. The apply worker opens the new generation in the state machine.
//	0 idle       The leader learns that the install is done, and sends the entries behind the snapshot.
//	             The old generation is removed.
//
// Three steps lie beside this way:
//
//	5 leftover   A fetch ended early, in this process or in an earlier one. Its staging is still there, and the
//	             next fetch continues from it. A replica that catches up by the log alone removes it.
//	6 discarding A goroutine removes staging: the log was enough, raft refused the snapshot, or the replica leads.
//	7 closed     The replica is halted, quarantined or stopped, and installs no more snapshots.
//
// A crash leaves the old state or the new one, never a mix (correctness rule 13;
// TestRule13CrashAtEveryInstallPoint cuts the power before and after each durable step):
//
//	durable step                                    a start after it opens
//	1. the files in staging, then its final name    the old generation; the new one becomes staging again
//	2. the install record in the raftlog            the new generation, and removes the old one
//	3. the removal of the old generation            the new generation
//
// An inline snapshot has only the second step. Its record contains it, and names the generation that is live already.
//
// Invariants:
//   - Only a fetch or a removal works in staging, and only one of them at a time.
//   - Raft receives a snapshot only in step staged, so it never waits for bytes.
//   - From recording on, no entry at or below the snapshot's index is applied (correctness rule 10).
//   - The leader learns that the install is done only after step switching (correctness rule 16).
//   - From the offer until then the replica reports each second that the transfer is alive. A leader that
//     hears nothing repeats its offer a few times, and then gives the transfer up.
package snaprecv
