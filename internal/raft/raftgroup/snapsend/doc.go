// Package snapsend is the leader's side of a snapshot: when it is sent, in which way, and when it has failed. Package
// snapshot moves the bytes, and package snaprecv is the other side.
//
//	Offers  one for a replica, on its raft worker: the snapshots on their way to its followers
//	Queue   one for a node, for any goroutine: which of them goes next, for each receiving node
//
// Raft's MsgSnap never travels. It makes a ticket, which waits without a checkpoint, a pin or a timeout:
//
//	            ┌─▶ batch: captured in memory, and sent with other small ones ─┬─▶ the receiver reports
//	Begin ─▶ Queue                         │ too large, or refused             │
//	            └─▶ slot ◀─────────────────┘                                   │
//	                 └─▶ checkpoint ─▶ pin ─▶ offer ─▶ the receiver fetches ───┘
//
// Each receiving node has a number of slots. Batches need none, so large snapshots do not delay small ones. From the
// offer on, the next step is the receiver's, and Offers.Watch ends a transfer that it does not report as alive. After a
// failure raft probes the follower, and begins again if it must.
//
// Steps on other goroutines carry the number of their attempt. They are void if a later one has begun.
package snapsend
