// Package raftwire has the frames that the hosts of two nodes exchange, and the Outbox that lets many groups share one.
//
// A frame holds items of many groups:
//
//	offset  size  field
//	0       1     magic 0xC7 (Magic)
//	1       1     version 1
//	2       4     sender's node id, little endian
//	6       16    sender's directory id
//	22      8     sender's durable LSN, little endian (correctness rule 18)
//	30            items until the end
//
// An item starts with one byte, its Kind, and three uvarints: group, from replica, to replica. Then, by kind:
//
//	1 message   type u8, present u8, term, and each present field as uvarint:
//	            logTerm, index, commit, rejectHint, context (length, bytes),
//	            entries (count; for each: type u8, term, index, length; then all
//	            payloads one behind the other)
//	2 offer     term, length, bytes (an Offer)
//	3 status    term, index, Code u8
//	4 quiesce   term, last index, epoch: a leader's request to become idle
//
// A status between group 0's replicas 0 is the node's own. A receiver drops a status whose code it does not know, so a
// new code needs no new version.
package raftwire
