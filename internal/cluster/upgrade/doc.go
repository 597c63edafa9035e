// Package upgrade lets an operator hold a cluster at the formats of a release, so that its nodes can go back to it.
//
//	state.go    the decisions. The command uses them, too, for a cluster in which no node has this package
//	service.go  asks the nodes, and changes the metadata
//
// The hold is in the metadata (metadata.UpgradeHold). One entry begins it and one ends it, so both requests can be
// repeated after any failure. Backups have it, and a restored or recovered cluster keeps it.
//
// These things always hold:
//
//   - Each write of a new format asks membership.Member.Older first. That obeys the hold. A node assumes a hold until
//     its metadata has been current.
//   - A hold is at the oldest release that a node runs. A later request never raises it.
//   - Going back is promised only if all nodes ran that release when the hold began. A newer node may have written a
//     new format before, because it takes a node that it has never heard for an upgraded one.
//   - A hold ends only while all nodes answer and have the newest formats.
package upgrade
