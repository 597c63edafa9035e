// Package fairshare is the admission control of a node. Decision 57 has the reasons.
//
// The cluster's own traffic never comes here. Writes of clients are ordered, and bounded in flight, but their rate has
// no limit. Background work gets the rest, and a guaranteed minimum.
//
// A Flow is a path: user, client id, topic, connection. Each node of that tree has its recent use and its writes in
// flight (flows.go). A queue serves the least of these first, level by level (queue.go).
//
//	queue       has                                 waits for
//	writes      Produce requests                    room in the window (window.go)
//	refused     writes after one that was refused   a token bucket (throttle.go)
//	backlog     responses with old records          the same
//	background  each Work (background.go)           the same
//
// The token buckets are open until writes are congested (congestion.go). Their rates then follow AIMD, down to a floor.
// That loop has no goroutine: the first caller after the end of a step runs it.
//
// A write is light if its flow has a small share of the node. This package only decides that. Package raftgroup then
// serves the write first in its workers, its peer streams and the log.
//
// # The window
//
// The window bounds the cost of the writes in flight (scheduler.go has the costs). It begins at 16 MiB, and doubles
// with each round trip in which it is used. The target latency is half a second plus two of the node's fastest commits.
// After a slower write, the window shrinks to what the node completes in that time. If a smaller window makes no write
// faster for eight round trips, the disks or links have become slower, and their latency becomes the fastest commit.
//
// A flow with less than its share in flight is admitted to a full window, up to three windows in all. A write that
// waits for a coordinator or a majority leaves the window after about two seconds.
//
// # Congestion
//
// Writes are congested if they wait for the window, or take 25 ms longer than with all throttled work at its floor.
// Catch-up reads may add only 8 ms, and so may reads of remote segments while no recovery runs. The active kinds of
// background work share the sum of their floors. Writes that wait for a mirror's cutover, or that a mirror forwards,
// leave the window. They count as refused only if they then fail.
//
// # Invariants
//
//   - The window shrinks only after a write has exceeded the target latency.
//   - Whether light flows exist changes no limit.
//   - No rate is below its floor. So a delay that background work does not cause cannot stop it.
//   - Every queue drains without further events, because each has a timer.
//   - The queues of clients have at most one request of each connection, so its requests keep their order.
//   - Nothing here affects what is durable. A write is delayed before it is proposed, never after.
package fairshare
