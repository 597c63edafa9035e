// Package demotion decides which nodes should lead. A node that is only half dead still answers heartbeats, so Raft
// leaves it its leaderships. This package finds such a node, and package raftgroup moves the leaderships away.
//
//	measure ──▶ report ──▶ compare ──▶ remember ──▶ limit ──▶ Judge.Fitness
//	measure.go  to all     diagnose.go history.go   judge.go
//
// Each node measures its disks, its connections and its process, and sends the results to all others. It judges only
// itself, and its next report has the result. A node that cannot do even that is silent, and counts as dead.
//
//   - U1: No step needs a disk, a leader or the metadata's log. Nothing is stored, so a restart forgets all.
//   - U2: A node is degraded only if a majority of all nodes is much better. All nodes time the same small operations,
//     which wait in none of our queues.
//   - U3: A node that works much more than the others is busy, and not degraded. So is one that works for a rejoin.
//   - U4: Fewer than half of the nodes are demoted, the most degraded first. Each node applies this limit to all reports.
//   - U5: A node leads again after a time without trouble. That time doubles with each relapse.
//   - U6: The judgement only chooses among the leaders that Raft allows. A wrong one cannot lose a record.
//   - U7: A node with repeated outages gets its leaderships back only after the time of U5. Its peers judge that, in
//     flapping.go. It is not demoted, because it has lost its leaderships already.
//
// # Excuses
//
// A node with trouble is not demoted in these cases, which are notes from a delay of 100 ms on. diagnose.go has the
// other thresholds, and history.go the times for which trouble must last.
//
//   - No majority is four times better, or the other nodes that report are no majority (U2).
//   - The node rejoins, or does 1.5 times the work of the others (U3). A stall still counts after 4 s.
//   - Another node rejoins, and the delay is below 500 ms (U3). A stall counts as usual.
//
// A rejoin is an excuse while it makes progress and gains on its leaders, and for up to 10 s afterwards. It does not
// excuse a node that is already demoted.
package demotion
