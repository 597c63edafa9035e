// Package fence keeps a copy of a cluster, or one whose disks went back in time, out of the folder of the other history
// in the object store. Decision 64 has the rules Z. Package layout has the objects, and chooses among the histories.
//
//	fence.go   compares the metadata with the store, and draws tokens
//	leave.go   suspends a history that has lost its folder, and moves it to a new one
//	guard.go   the bucket through which a node writes
//	watch.go   answers knocks, and follows the other histories
//
// # Order of the steps
//
//	a token:  the last one is in the store → the entry in the metadata → the object, if absent → a listing
//	a start:  knock → wait → a token
//	a loss:   a foreign token → wait → the unconfirmed token in the metadata
//	a move:   the operator → knock at all folders → wait → the entry → the new folder's parent → its token
//	deleting: a survey of the other histories, within the last 30 s → the deletion
//	a backup: capture → a token → objects → manifest
//
// Any node completes a token whose entry is committed. So a crash or a lost response leaves nothing that looks foreign.
//
// # Warm and cold
//
// A node is warm once the store has a token that was committed after the node's start. No snapshot of disks has that
// knowledge. A warm node draws tokens at once. A cold one first gives the warm nodes of any history the time to do so.
//
// No safety of stored bytes depends on the waits. They only decide who keeps the folder:
//
//   - A running original keeps it against a copy, unless it does not reach the store for 6 s and has uploaded nothing
//     since the snapshot. A restore of the cluster id still takes the original, once that is back.
//   - If all disks were put back, or a copy runs while its original is stopped, the last writer keeps it.
//   - If both have run, and the original was stopped at or after the snapshot, the first writer keeps it.
package fence
