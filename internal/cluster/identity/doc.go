// Package identity has the identity of a data directory (store.id), the Hello in which nodes introduce themselves to
// each other, the Tracker that remembers the Hellos of other data directories, and the decision how a new cluster
// starts (Decide). It does no network I/O: the caller transports Hellos and Proposals.
//
// # store.id
//
//	line 1   "chronik-store 1 CHECKSUM": format version, CRC32-C of line 2 in hexadecimal
//	line 2   JSON: node, store, boot, state, cluster, genesis, join_only, new_cluster, founded, raftlog
//
// The file is replaced as a whole (temporary file, sync, rename, directory sync). If the raftlog has a
// directory of its own, the version is 2, and the log has a copy of the file (logdir.go).
//
// # Why an old copy cannot pass for the data directory
//
// Each open raises the boot counter durably before the node sends a Hello. Peers remember, durably, the highest boot
// of each data directory with its random run id, and the highest LSN that the data directory reported as durable. An
// older copy comes back with a lower LSN, with a lower boot, or with a known boot under another run id. A power loss
// has none of these signs, because everything that was reported as durable is still there. One case stays undetected:
// the only nodes that saw a copy lost their memory too.
//
// # Why two clusters cannot be founded
//
// The node with the lowest id proposes a Genesis that names the data directory of every listed peer. It commits the
// Genesis only after each of those data directories holds it durably. A data directory holds at most one Genesis at a
// time. It accepts another only from the same proposer and of a later round. It gives its Genesis up only when that
// cannot be committed any more: the proposer's data directory has made a newer one, or it is gone and every other
// founder reports that it is no member. A node that has heard a member neither proposes nor consents. TestFounding
// checks this against crashes, wipes, cuts and late or repeated calls.
//
// That does not help if all founders have lost their disks. So each founder also needs an operator's permission:
// 'chronik cluster init', 'chronik format --new-cluster', or node.require_format=false. Only the setting outlasts the
// disk. So each Hello has the sender's Founders, and 'chronik health' names a node that would found a cluster by that
// setting without asking a member.
//
// The caller has three duties:
//
//   - A node sends a new Hello when its data directory was committed, unprepared, joined or renewed, or it has every
//     founder commit too.
//   - Prepare is called only for the proposer's data directory, which is connected now, and Commit only for a founder
//     that is a member.
//   - An acknowledgement counts only for the Genesis and the process that asked for it.
//
// Non-goals: the decision which node may join (the metadata group has it), authentication.
package identity
