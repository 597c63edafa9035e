package etcdraft

import (
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftlog"
)

// The log of a founder begins after this point.
const (
	InitialIndex = 1
	InitialTerm  = 1
)

// LogView is the part of raftlog.View that a group reads.
type LogView interface {
	Bytes() int64
	LastIndex() ident.Index
	Term(i ident.Index) (ident.Term, error)
	Entries(lo, hi ident.Index, maxBytes int64) ([]raftlog.Entry, error)
}

// Storage is raft's Storage over one replica's view of the raftlog. All
// methods run on the replica's raft worker, inside Step or Ready.
//
// It keeps its own first index: the raftlog may trim at any time, and the index must not move between two calls in
// one Step. Invariant: first is at least the raftlog's, and the term before first is always known.
type Storage struct {
	view LogView
	// first is the lowest index whose entry may be read. Only TrimTo and ResetTo change it.
	first ident.Index
	// firstTerm is the term of the entry before first.
	firstTerm ident.Term
	hs        *pb.HardState
	cs        *pb.ConfState
	snapshot  func() (*pb.Snapshot, error)
}

// NewStorage returns the storage of a log that begins at first, after an entry of firstTerm. Raft starts with hs and
// the membership m. snapshot answers raft when it wants to send a snapshot, without I/O.
func NewStorage(
	view LogView, first ident.Index, firstTerm ident.Term, hs raftlog.HardState, m *Membership,
	snapshot func() (*pb.Snapshot, error),
) *Storage {
	return &Storage{
		view: view, first: first, firstTerm: firstTerm, cs: m.conf, snapshot: snapshot,
		hs: &pb.HardState{Term: new(uint64(hs.Term)), Vote: new(uint64(hs.Vote)), Commit: new(uint64(hs.Commit))},
	}
}

// First returns the lowest index whose entry may be read.
func (s *Storage) First() ident.Index { return s.first }

// MeanEntryBytes returns the mean size of the entries in a log that ends at last, or 0 if it is empty. It serves to
// estimate the size of a range without reading it.
func (s *Storage) MeanEntryBytes(last ident.Index) int64 {
	n := int64(last) - int64(s.first) + 1
	if n <= 0 {
		return 0
	}
	return s.view.Bytes()/n + 1
}

// InitialState implements raft.Storage.
func (s *Storage) InitialState() (*pb.HardState, *pb.ConfState, error) { return s.hs, s.cs, nil }

// FirstIndex implements raft.Storage.
func (s *Storage) FirstIndex() (uint64, error) { return uint64(s.first), nil }

// LastIndex implements raft.Storage.
func (s *Storage) LastIndex() (uint64, error) {
	return uint64(max(s.view.LastIndex(), s.first-1)), nil
}

// Term implements raft.Storage.
func (s *Storage) Term(i uint64) (uint64, error) {
	switch {
	case ident.Index(i) == s.first-1:
		return uint64(s.firstTerm), nil
	case ident.Index(i) < s.first:
		return 0, raft.ErrCompacted
	}

	t, err := s.view.Term(ident.Index(i))
	return uint64(t), storageError(err)
}

// Entries implements raft.Storage.
func (s *Storage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	if ident.Index(lo) < s.first {
		return nil, raft.ErrCompacted
	}

	es, err := s.view.Entries(ident.Index(lo), ident.Index(hi), int64(min(maxSize, math.MaxInt64)))
	if err != nil && len(es) == 0 { // else the next call gets it
		return nil, storageError(err)
	}
	if len(es) == 0 {
		return nil, raft.ErrUnavailable
	}
	return fromLog(es), nil
}

// Snapshot implements raft.Storage.
func (s *Storage) Snapshot() (*pb.Snapshot, error) { return s.snapshot() }

// TrimTo moves first past to. The caller has checked that to is applied.
func (s *Storage) TrimTo(to ident.Index) error {
	if to < s.first {
		return nil
	}

	t, err := s.view.Term(to)
	if err != nil {
		return fmt.Errorf("term at the trim point %d: %w", to, err)
	}
	s.ResetTo(to, t)
	return nil
}

// ResetTo makes the log begin after a snapshot.
func (s *Storage) ResetTo(index ident.Index, term ident.Term) {
	s.first = index + 1
	s.firstTerm = term
}

// storageError maps the raftlog's sentinels to raft's, which compares by ==.
func storageError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raftlog.ErrCompacted):
		return raft.ErrCompacted
	case errors.Is(err, raftlog.ErrUnavailable):
		return raft.ErrUnavailable
	}
	return err
}
