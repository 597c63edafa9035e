// Package flow bounds the memory that the entries of all groups of a node take, and slows down leaders whose followers
// cannot store them as fast. Decision 48 has the reasons.
//
//	Controller  one for a node, for any goroutine: the four budgets of Memory, and a window for each peer
//	Pacer       one for a replica, on its raft worker: keeps raft within these budgets
//
// A replica that finds a budget used up waits in its line (quota.go). That is the one place that decides whose turn is
// next. The Pacer is the only code that gives raft empty reads or repeated responses. library_test.go names each
// property of the library on which that relies.
//
// # Between nodes
//
// Flow control is for all groups of two nodes together:
//
//	leaders' node                                           followers' node
//	entries, entries, CreditRequest(mark)   ── append ─▶
//	                                        ◀─ control ──   CreditGrant(mark, credit)
//
// A mark is the number of bytes of entries that the sender has sent so far. It travels behind them, so all before it
// have arrived or are lost. The sender may go on up to mark + credit. The receiver repeats its grant when it has much
// more memory, and a sender that waits repeats its request at each tick.
//
// The credit of a node is divided among the peers that send, so idle ones do not narrow the window of a busy one.
//
// Each grant replaces the one before, and no group has to return anything. So no credit is lost with a frame, a replica
// or a leadership. A new connection has one window before its first grant.
package flow
