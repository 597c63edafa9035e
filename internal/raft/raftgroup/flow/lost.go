package flow

import (
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftlog"
)

// Entries implements raft.Storage. It returns no entries and no error if there is no capacity, or if the first one is
// lost (rule X5).
func (s pacedStorage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	p := s.pacer
	if first := ident.Index(lo); first != p.lost || first < s.First() {
		es, err := s.read(lo, hi, maxSize)
		lost, isLost := errors.AsType[*raftlog.LostError](err)
		if !isLost {
			return es, err
		}
		p.lost = first
		p.replica.EntriesLost(lost)
	}

	if p.inReady || maxSize == etcdraft.MaxSizePerMsg {
		return nil, nil
	}
	// Raft looks for membership changes before it stands for election, and a lost entry may be one.
	return []*pb.Entry{{Type: pb.EntryConfChangeV2.Enum(), Index: new(lo)}}, nil
}

// ReadAgain must be called when lost entries may have been restored or replaced.
func (p *Pacer) ReadAgain() { p.lost = 0 }
