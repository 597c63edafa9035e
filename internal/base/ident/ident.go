// Package ident has the ids of a cluster's parts. No id is ever reused, so a node can
// rejoin safely (docs/internals/architecture.md, "Ids").
//
//	NodeID       Kafka's broker id; survives a wiped disk
//	DirectoryID  one data directory's life; a wiped or restored disk gets a new one
//	RaftGroupID  one Raft group; given by the metadata group, never reused
//	ReplicaID    one replica of one group on one data directory; Raft's id, never reused
package ident

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
)

// NodeID is a node's (Kafka broker's) id, from 1 to 2^31-1. 0 is no node.
type NodeID int32

// String returns the decimal id.
func (n NodeID) String() string { return strconv.FormatInt(int64(n), 10) }

// RaftGroupID names a Raft group. 1 is the metadata group, 0 is no group.
type RaftGroupID uint64

// MetaRaftGroup is the metadata group's id.
const MetaRaftGroup RaftGroupID = 1

// RaftGroupKind is the kind of state that a Raft group replicates: each kind has its own state
// machine. The metadata command that creates a group decides its kind. The numbers are stored in
// the raftlog's creation records and in the manifests of archived snapshots.
type RaftGroupKind uint8

// Kinds of Raft groups. A replica whose creation record is corrupt has kind 0.
const (
	KindMetadata  RaftGroupKind = 1 // the metadata group
	KindPartition RaftGroupKind = 2 // a partition of a topic
	KindOffsets   RaftGroupKind = 3 // an offsets coordinator: a shard of the consumer groups
	KindTxn       RaftGroupKind = 4 // a transaction coordinator: a shard of the transactional ids
)

// IsCoordinator reports whether the groups of this kind are coordinator shards. The cluster itself decides how many
// replicas they have.
func (k RaftGroupKind) IsCoordinator() bool { return k == KindOffsets || k == KindTxn }

// ReplicaID is Raft's id of one replica: global, bound to one data directory, never reused. 0 is no replica.
type ReplicaID uint64

// Index is a position in a group's Raft log. It is never a Kafka offset.
type Index uint64

// Term is a Raft term; a partition's leader epoch is its term.
type Term uint64

// DirectoryID is a data directory's random identity.
type DirectoryID [16]byte

// NewDirectoryID returns a random directory id.
func NewDirectoryID() DirectoryID {
	var s DirectoryID
	_, _ = rand.Read(s[:]) // crypto/rand.Read never fails since Go 1.24
	return s
}

// ParseDirectoryID reads the form String writes.
func ParseDirectoryID(s string) (DirectoryID, error) {
	var id DirectoryID
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(id) {
		return id, fmt.Errorf("store id %q: want 32 hexadecimal digits", s)
	}
	copy(id[:], b)
	return id, nil
}

// String returns 32 hexadecimal digits.
func (s DirectoryID) String() string { return hex.EncodeToString(s[:]) }

// IsZero reports whether s names no data directory.
func (s DirectoryID) IsZero() bool { return s == DirectoryID{} }

// MarshalText implements encoding.TextMarshaler.
func (s DirectoryID) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *DirectoryID) UnmarshalText(b []byte) error {
	id, err := ParseDirectoryID(string(b))
	if err == nil {
		*s = id
	}
	return err
}
