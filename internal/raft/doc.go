// Package raft replicates a log to a majority of nodes. It knows nothing about the meaning of the entries: each
// partition, each coordinator shard and the metadata bring their own state machine.
//
//	raftgroup    runs all Raft groups of a node; only it and its parts use the Raft library
//	raftlog      the write-ahead log that all replicas of a node share
//	checkpoint   the state of a replica at one index, on its own disk
//	fetch        brings a replica the bytes that it lacks, from any copy
//	snapshot     sends a checkpoint to a replica that is too far behind, but only the bytes that it lacks
//	transport    the connections between nodes
package raft
