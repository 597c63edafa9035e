// Package objstore has all that uses an object store: backups, tiered storage, clones and restores.
//
//	bucket    the interface of an object store
//	stores    S3, Azure Blob Storage or a directory, as an object store
//	layout    the objects in the store: their names and formats
//	fence     gives each folder one writer, although the disks of a cluster may be copied or put back
//	cleaner   removes old backups, and the objects that only they need
//	scheduler decides when a node uploads, audits, repairs and cleans
//	backup    connects the scheduler with the Raft groups of a node, and serves the requests of operators
//	tiering   moves old segments to the store. Below it is the cache through which they are read (remotecache)
//	clone     makes a topic from the backup of another one; this also restores a topic
//	catalog   lists the clusters in the store, and removes the backups of those that have ended
//	restore   makes a new cluster from the store, or from one surviving data directory
//
// The folder integration has tests with whole clusters.
package objstore
