// Package shard is the common part of all coordinators whose state a Raft group replicates: it starts a coordinator
// when its replica becomes the leader and stops it when the leadership ends.
//
//	raftgroup ──RoleChanged──▶ Shard ──read index──▶ Load ──▶ the coordinator serves ──▶ Unload
//	                                                            │                ▲
//	                                                            └──Propose──▶ applied
//
// A coordinator has two parts. The replicated state is changed by applied entries only, on every replica. The live
// state (sessions, timers, waiting requests) is in the leader's memory. The Shard owns the lock of the live state and
// its timers.
//
// # Order
//
//  1. The replica leads and has applied the first entry of its term.
//  2. A majority confirms it by a read index: the replicated state contains every entry that an earlier leader has
//     committed (correctness rule 26). If this fails, it is repeated after a second. Until it succeeds Err returns
//     ErrLoading.
//  3. Load builds the live state from the replicated state.
//  4. The coordinator serves. Functions that it passes to Do run one after another.
//  5. The leadership ends: timers are dropped and Unload discards the live state. A later leadership starts again with
//     step 1.
//
// # Goroutines
//
// Load, Unload and the functions given to Do and At run with the lock held. They only compute: they neither block nor
// call Do. They pass replies and other calls to Later, which runs them in order after the lock is released. Role
// changes arrive on a raft worker, which must not wait, so another goroutine runs the replies of Unload.
//
// # What a deposed leader may answer
//
// A leader does not learn at once that another one has taken over. Until then it still serves from its memory, so these
// answers may be old. An answer that must not be old is given after an entry was applied (Propose), because a deposed
// leader cannot commit one, or after Confirm. An entry that was committed before the leadership ended is answered as
// applied even after Unload. If Propose fails with ErrTimeout or ErrLeadershipLost, the entry may still be applied, by
// this leader or a later one.
//
// # Not here
//
// The state machine, the content of entries, and Kafka's error codes.
package shard
