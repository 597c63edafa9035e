package etcdraft

import (
	"fmt"
	"testing"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftlog"
)

// fakeLog has the entries from first to 9. The term of each is its index.
type fakeLog struct{ first ident.Index }

func (*fakeLog) Bytes() int64           { return 900 }
func (*fakeLog) LastIndex() ident.Index { return 9 }

func (l *fakeLog) Term(i ident.Index) (ident.Term, error) {
	if i < l.first {
		return 0, fmt.Errorf("entry %d: %w", i, raftlog.ErrCompacted)
	}
	return ident.Term(i), nil
}

func (*fakeLog) Entries(lo, _ ident.Index, _ int64) ([]raftlog.Entry, error) {
	if lo > 9 {
		return nil, fmt.Errorf("entry %d: %w", lo, raftlog.ErrUnavailable)
	}
	return []raftlog.Entry{{Index: lo, Term: ident.Term(lo)}}, nil
}

// Raft needs the term before its first entry, which the raftlog forgets, and it compares errors with ==.
func TestStorageAfterATrim(t *testing.T) {
	log := &fakeLog{first: 1}
	s := NewStorage(log, 1, 0, raftlog.HardState{}, NewMembership(nil), nil)
	testkit.NoErr(t, s.TrimTo(4))
	log.first = 5

	if term, err := s.Term(4); term != 4 || err != nil || s.First() != 5 {
		t.Errorf("the log begins at %d, after term %d, %v", s.First(), term, err)
	}
	for lo, want := range map[uint64]error{4: raft.ErrCompacted, 5: nil, 10: raft.ErrUnavailable} {
		if _, err := s.Entries(lo, lo+1, MaxSizePerMsg); err != want { //nolint:errorlint // as raft does
			t.Errorf("entry %d: %v, want %v", lo, err, want)
		}
	}
}

func TestSettingKnowsTheLeastInflightBytes(t *testing.T) {
	if config.LeastInflightBytes != MaxSizePerMsg {
		t.Errorf("a node warns below %d bytes, but raises values below %d", config.LeastInflightBytes, MaxSizePerMsg)
	}
}
