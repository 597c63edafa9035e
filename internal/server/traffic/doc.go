// Package traffic counts what Kafka clients do on a node: in total, by client, by topic and between racks. It remembers
// the totals of the last hour. Nothing of this is stored on disk.
//
// A Meter lies between package wire and the handler. It counts each request once, at its response (meter.go). The
// metrics, the history and the list of clients all read these counts.
//
// # Cost
//
// A connection remembers its client. So a request takes only the lock of that client, and allocates nothing. The lock
// of the node's table is taken when a connection begins, logs in, changes its client id or ends. It comes before the
// lock of a client. No goroutine works for the Meter: rates move on and old clients leave when they are looked at.
//
// # Bounds
//
// A client is a user, an address and a client id. The numbers are in limits.go.
//
//   - A client with an open connection never leaves the table. The others leave after some minutes, or when the table
//     is full.
//   - A few client ids that differ only in numbers get entries of their own. The others share one, such as
//     "producer-*". Likewise, a user with too many entries for one address gets the entry "*".
//   - A connection that has sent many requests leaves such an entry. So a flood does not hide a working client.
//   - If all clients of a full table are connected, new ones share one entry for the node.
//
// These bounds lose names, and never counts of topics or of the node.
package traffic
