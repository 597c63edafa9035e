// Package transport carries bytes between the nodes of a cluster: one-way frames, ordered for each peer and class, and
// calls with an answer.
//
// A node opens four connections to each peer, so that no short message waits for a long one: a heartbeat never waits
// behind entries, entries never behind a snapshot, and a short call never behind a long answer:
//
//	class     carries
//	control   short frames that must never wait, and it shows that the peer is there
//	append    frames with log entries
//	calls     calls and answers of at most shortBytes
//	bulk      longer ones, for example the chunks of snapshots
//
// The size of a message alone decides between calls and bulk, so callers need not know how long an answer will be. A
// long answer to a short call comes on bulk.
//
// Each connection is one stream. It begins with streamPreface and, in both directions, a preamble behind its length of
// 4 bytes:
//
//	offset  size  field
//	0       4     "CHRN"
//	4       1     protocol version, 1
//	5       1     class: 0 control, 1 append, 2 calls, 3 bulk
//	6       4     node id of the sender, big-endian
//	10      4     node id that the dialer wants to reach; in the answer, the dialer's
//	14      …     Handler.Hello, opaque
//
// The answer has one more byte before its preamble: 0, or 1 and the text of a refusal instead of the preamble. Frames
// follow, each behind its length of 4 bytes. The length 2³²-1 is a sign of life without a frame.
//
// On control and append, only the dialer sends frames. The other end sends a byte each second, and the dialer answers
// it with a sign of life. Senders write all frames at once that were queued during the previous write.
//
// On calls and bulk, both ends send frames, and a sign of life each second in which they send none:
//
//	size  field
//	1     0 answer, 1 error, 2 call, 3 the caller has given up
//	8     id of the call, chosen by the dialer
//	…     the answer, the text of the error, or the call: 4 bytes with the milliseconds that the caller waits (0: no
//	      limit), a byte of length, the name of the method, the request
//
// Method gives calls their types. docs/internals/formats/transport.md describes the refusals.
//
// # TLS
//
// With Options.TLS, a connection begins with a TLS handshake, in which both ends present certificates. Then the
// accepting node sends a byte: 0 admitted, or 1 and the reason why it does not accept the dialer's certificate. All of
// the above follows inside TLS. TLS begins with the byte 0x16 and the others with a letter, so one port accepts both.
//
// Probe and Reach try new connections beside the open ones, which would hide a refused certificate or a new firewall.
//
// # Ownership
//
// Transport owns the peers and the listener. A peer decides whether its node is connected, and owns an outbox for each
// class of frames and four links. A link owns one outgoing connection after another. Received frames belong to
// Handler.Frame. Sent frames and requests must not be modified any more.
//
// # Guarantees
//
// Frames of one class to one peer arrive in order, each at most once. They are lost when a connection ends, when the
// outbox is full, and when the peer is not connected. Raft repeats important ones. PeerUp and PeerDown alternate. A
// killed process is noticed when the kernel resets its connections, a silent one after 3 s. If only another stream than
// control falls silent, it is closed after the same time and opened again. When one control stream ends, the streams of
// both directions are closed and opened again, so that no half-dead connection waits for a retransmission after a cut.
//
// A node that is late itself waits up to 10 s longer (Options.Lateness).
//
// A peer that comes back is dialed at once: its stream to us ends the pause of our link to it. If the known address
// does not lead to it, as with a new IP address and an old DNS cache, the link also dials the address from which that
// stream comes. Such a connection passes the same checks as any other.
//
// # Non-goals
//
// No retries, acknowledgements, routing or discovery. No checks of identity: the Hello is opaque, and
// Handler.AcceptHello decides. With TLS, it must only name the node to which the certificate belongs. Compression would
// bring the copies back, as TLS does.
//
// Package transporttest has the same in memory, with loss, delay, reordering and cuts, for tests of the packages above.
package transport
