package raftgroup

import (
	"fmt"
	"path"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftlog"
)

// This file is for tools that work on the data of a stopped node (package salvage): it gives them
// the formats that a Host reads and writes.

// FirstGeneration is the generation in which a new replica begins. It may lack a checkpoint.
const FirstGeneration = firstGeneration

// ReplicaDir is the directory below dir of the replica that spec describes.
func ReplicaDir(dir string, spec Spec) string { return path.Join(dir, dirName(spec)) }

// SpecOf decodes a creation record. If that fails, the Spec has the ids that the raftlog knows and a name made of them.
func SpecOf(c raftlog.Creation) (Spec, error) {
	s, err := specOf(c)
	if err != nil && s.Group == 0 {
		s = Spec{Group: c.Group, Replica: c.Replica, Name: fmt.Sprintf(fallbackKeyPattern, c.Replica)}
	}
	return s, err
}

// Membership is the configuration of a group at one applied index. It is immutable.
type Membership struct{ m *membership }

// Founders is the membership of a new group.
func Founders(members []Member) Membership { return Membership{initialMembership(members)} }

// CheckpointMembership decodes the membership of a checkpoint.
func CheckpointMembership(ck checkpoint.Checkpoint) (Membership, error) {
	m, err := checkpointMembership(ck)
	return Membership{m}, err
}

// Members returns the members. The caller must not change them.
func (m Membership) Members() []Member { return m.m.members }

// Generation returns the highest generation that an applied membership change carried.
func (m Membership) Generation() uint64 { return m.m.generation }

// Point describes a checkpoint at an index with this membership, whose generation becomes generation.
func (m Membership) Point(index ident.Index, term ident.Term, generation uint64) checkpoint.Point {
	return checkpoint.Point{
		Index:          index,
		Term:           term,
		ConfState:      m.m.confBytes(),
		Members:        appendMembers(nil, m.m.members),
		ConfGeneration: generation,
	}
}

// IsMembershipChange reports whether an entry changes the membership instead of the state machine.
func IsMembershipChange(e *raftlog.Entry) bool { return pb.EntryType(e.Type) != pb.EntryNormal }

// Apply returns the membership after a membership change. Like every replica, it leaves out a change that
// apply refuses. An error means that the entry cannot be decoded.
func (m Membership) Apply(e *raftlog.Entry) (Membership, error) {
	cc, err := decodeConfChange(toRaft([]raftlog.Entry{*e})[0])
	if err != nil {
		return m, err
	}
	if next, err := m.m.next(cc, e.Index); err == nil {
		return Membership{next}, nil
	}
	return m, nil
}
