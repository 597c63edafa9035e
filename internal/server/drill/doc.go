// Package drill proves a backup. It restores the backup into a temporary directory, starts a node there within this
// process, reads every record from that node, and compares with the running cluster.
//
// # Steps
//
//  1. Note the ends of the running cluster's partitions and the offsets of its groups. They say what would be lost.
//  2. Read the last recovery points. They say which backups the store must have, and how recent these are.
//  3. Restore, and start the node. This is the time that the report names.
//  4. Read the records and the offsets of the groups, and compare them.
//
// Steps 1 and 2 come first, so that uploads during the drill can only make the backup look better than it was.
//
// # A drill changes nothing
//
//   - The restore and the node get the object store only as an overlay, which cannot write to it (overlay.go).
//   - The node cannot dial. So it reaches neither the running cluster nor the source of a mirror.
//   - The running cluster gets only requests that read. Fetches use no group.
//   - The node listens on free ports of the loopback address, and only for the user of this process (node.go). That
//     user can read the directory anyway, so the node needs no login. Its ACLs allow nothing but reading.
package drill
