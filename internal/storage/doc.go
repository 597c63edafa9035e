// Package storage keeps the records of topic partitions on the disk of a node.
//
//	record      Kafka's record batches
//	segment     the files of committed batches, with their indexes
//	partition   the state machine of a partition: offsets, idempotent producers, open transactions
//	txnmarker   the numbers and markers with which a transaction begins and ends in a partition
//	replicas    finds the partition or coordinator that serves a replica of this node
//	cleaner     retention, compaction, and the regular check of all records
//	erasure     makes removed records leave the disks, and erases keys or single records on request
//	repair      fetches corrupt batches and missing segments, from other nodes and from the backup
//	diskguard   what a node with a full disk refuses, and how it frees space
package storage
