// Package etcdraft adapts go.etcd.io/raft to this project: how a RawNode is configured and logs, its Storage over the
// raftlog, the conversion of entries, and a group's membership with its stored formats.
//
// It has no goroutine and no lock. A Storage belongs to the raft worker of its replica. A Membership is immutable, so
// the workers pass it to each other.
package etcdraft
