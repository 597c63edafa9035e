// Package wire owns the sockets Kafka clients talk to: it cuts the byte stream into requests, decodes them with kmsg,
// hands them to a Handler, and sends the responses back in the order of their requests.
//
// A frame, integers big-endian:
//
//	 request                                    response
//	┌────────┬─────┬─────────┬─────────────┐   ┌────────┬─────────────┐
//	│ size 4 │key 2│version 2│correlation 4│   │ size 4 │correlation 4│
//	├────────┴─────┴─────────┴──┬──────────┤   ├────────┴────┬────────┤
//	│ client id (2+n, nullable) │ [tags]   │   │ [tags]      │ body   │
//	├───────────────────────────┴──────────┤   └─────────────┴────────┘
//	│ body                                 │
//	└──────────────────────────────────────┘
//
// Size does not include itself. Flexible versions have tags, except in the response to ApiVersions, whose header a
// client must read before it knows any version.
//
// # Ownership
//
// A connection has two goroutines. The reader takes a frame, reserves the next slot in the connection's queue, and
// calls Handler.Serve on its own goroutine. The handler may answer at any time and from any goroutine; the answer waits
// in its slot. The writer takes all answered slots at the head of the queue, encodes them into one buffer and writes
// once. A request starts no goroutine. The state of a connection without a lock is in ConnState, which only Serve gets.
//
// A request body aliases its frame; the frame belongs to the handler from Serve on. The handler of Produce releases it
// (Request.Release) after it has copied every batch into its entry, and the frame is used for a later request. The
// garbage collector gets the other frames.
//
// Records of a Fetch response may stay in their file (files.go). The writer sends them from there, and releases them
// when the response is written or the connection has ended (correctness rule 33).
//
// # Limits of memory
//
// The numbers are in limits.go.
//
//   - A frame's buffer grows as its bytes arrive: a length alone gets 64 KiB, or the buffer of a released request.
//   - A body is walked by its layout (layout.go) before kmsg decodes it. If decoding would allocate too much memory,
//     the request is refused.
//   - Options.Memory is the budget for all requests in flight on the node. Large and Produce frames wait for it before
//     the rest of them is read. JoinGroup and SyncGroup, which may wait for a rebalance, release their memory first
//     (GiveBack). While requests wait, connections that hold memory and send almost nothing for seconds are closed.
//   - Options.Responses is the budget for the records of responses that are in memory, from the read until they are
//     written. Half of it is reserved for clients that take their responses promptly. ResponseBudget has the
//     invariants. While it is short, clients that hold some of it and take no byte for seconds are disconnected.
//   - Options.Answers is the budget for other large responses, while they are built and until they are written.
//   - Options.Scheduler bounds the Produce requests in flight. The others wait on their connections (turns.go). A light
//     producer passes that queue and Options.AwaitRoom. After its first request, its small frames do not wait for
//     Options.Memory either.
//   - The records of a request that has timed out stay in memory until they are stored. So Produce requests also wait
//     for Options.AwaitRoom.
//   - The reader stops at MaxInflight requests, and while responses of about MaxPendingBytes (size.go) wait for a slow
//     client.
//
// A request is refused only if it or its response is too large by itself, never because of others. So clients need to
// know nothing of these limits. But a client on a link below 13 KB/s may be disconnected while memory is short.
//
// # Limits of connections
//
// Near a limit, the client id of the first request decides whether a connection stays (admission.go). So a client that
// leaks connections locks out neither the others nor the operator. holders.go names it.
//
// # Logins
//
// Where a login is required, a connection serves only ApiVersions, SaslHandshake and SaslAuthenticate before it, in
// small frames and for a short time (login.go). After version 0 of SaslHandshake, the client's tokens have no request
// header. A request keeps the identity that its connection had when the request arrived.
//
// # Hostile input
//
// Input that violates the protocol closes the connection. One log line names the client and the reason. The process
// never stops.
//
// # Non-goals
//
// Package kafka gives requests their meaning, and authorizes and throttles them. Package certs provides the
// certificates for TLS.
package wire
