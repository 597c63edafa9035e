// Package upgrade raises the cluster version, and lets an operator hold it so that the nodes can be downgraded.
//
//	state.go    the decisions
//	service.go  asks the nodes, and changes the metadata
//
// The version and its hold are in the metadata (metadata.ClusterVersion). Each change is one entry, so a request can be
// repeated after any failure. Backups have both, and a restored or recovered cluster keeps them.
//
// These things always hold:
//
//   - Each write of a new format asks metadata.Features first. A node assumes the lowest version until its metadata
//     has been current.
//   - The version rises only after each node has confirmed that it supports it, and never during a hold.
//   - The version falls only when an operator names a release, and then it is held. Such a hold is late: the newer
//     formats that exist already stay.
//   - A hold is at the oldest release that a node runs, or below. A later request never raises it.
//   - A hold that an earlier release has begun below feature.OldestPeer keeps the version, but allows only a
//     downgrade to that peer. The nodes write their files in its formats.
//   - A hold ends only while all nodes respond and support the latest version.
package upgrade
