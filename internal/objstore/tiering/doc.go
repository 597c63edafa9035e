// Package tiering moves the old segments of tiered topics to the object store, and makes sure that all nodes use the
// same store for them. Package partition has the steps and their rules, package remotecache reads the segments.
//
//	tiering.go   finds the partitions with segments beyond their local retention
//	uploads.go   decides which segments are uploaded when
//	store.go     the id of the object store
//	origin.go    the folders from which remote segments are read
//	audit.go     finds remote segments that the store lacks, or has in an archive class
//	handover.go  gives leaderships to nodes that have the right store
//	report.go    metrics, and answers for operators and other nodes
//
// # Uploads
//
// The leader of a partition uploads. Partitions take turns, one segment each. Several segments of a partition may be on
// their way at the same time, so that a single busy partition is not limited by the time of one request. They become
// remote in the order of their offsets. Nothing here is durable: a new leader finds the same segments overdue.
//
// # The id of the store (rule S30)
//
// The object <cluster id>/store has a random id, and the metadata has the same one from the first tiered topic on:
//
//	the marks show that the nodes share the store → the object, if absent → SetObjectStore → the first upload
//
// Each step may be repeated, by any node. A node offloads and reads only after it has found the metadata's id in its
// own store. It looks again at intervals, and before and after each upload. So no segment becomes remote in the mount
// point of a missing disk. A store that does not answer keeps its last verdict.
//
// Once the metadata has the id, no node writes the object again: an empty store must not pass for the one with the
// records. There is one exception. A restored cluster has a new folder and the old id. It gets the object if the folder
// of one of its ancestors, in the same store, has this id.
//
// An operator moves a store by copying all objects, which include the id.
package tiering
