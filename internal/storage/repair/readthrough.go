package repair

import (
	"context"
	"io"
	"math/rand/v2"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// An incomplete leader serves its missing segments from the sources of a repair (rule V9). This file fetches the bytes.
// The node's cache keeps them, and package segment checks them.

// indexRequest asks for the index of a segment file.
type indexRequest struct {
	Group ident.RaftGroupID `json:"group"`
	File  string            `json:"file"`
}

// methodIndex is answered with no bytes unless a running replica has the file.
var methodIndex = peers.Method[indexRequest, []byte]{Name: "repair.index", Timeout: 10 * time.Second}

func (s *Service) serveIndex(_ context.Context, req indexRequest) ([]byte, error) {
	if r := s.opt.Host.Replica(req.Group); r != nil {
		if sm, ok := r.StateMachine().(*partition.StateMachine); ok {
			return sm.EncodeIndex(req.File)
		}
	}
	return nil, nil
}

// SegmentIndex returns the index of a missing segment.
func (s *Service) SegmentIndex(ctx context.Context, g ident.RaftGroupID, i segment.Info) (*segment.Index, error) {
	r := s.opt.Host.Replica(g)
	if r == nil {
		return nil, raftgroup.ErrStopped
	}
	job := s.begin(r, fetch.Spec{Cause: fetch.Repair}, s.nodesWithSegments(r))
	defer job.End()
	for _, c := range job.Known() {
		encoded, err := methodIndex.Ask(ctx, s.opt.Self, c.Node, indexRequest{g, i.Name()})
		if err != nil {
			continue
		}
		if x, err := segment.DecodeIndex(encoded, i); err == nil {
			return x, nil
		}
	}

	// Halted replicas, restored disks and backups give only bytes. So the whole segment is read.
	if err := job.Admit(ctx, fetch.PriorityClients, fetch.Large); err != nil {
		return nil, err
	}
	for read := range batchCopies(ctx, job) {
		if x, err := segment.BuildIndex(io.NewSectionReader(read.File(i.Name()), 0, i.Size), i); err == nil {
			return x, nil
		}
	}
	return nil, segment.ErrNoSource
}

// ReadSegment fills p with unchecked bytes of a missing segment.
func (s *Service) ReadSegment(ctx context.Context, g ident.RaftGroupID, i segment.Info, p []byte, off int64) error {
	r := s.opt.Host.Replica(g)
	if r == nil {
		return raftgroup.ErrStopped
	}

	// The caller checks the batches later. With a random order, its retry can reach a node without the corruption.
	nodes := s.replicaNodes(r)
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	job := s.begin(r, fetch.Spec{Cause: fetch.Repair, KeepsOrder: true}, nodes)
	defer job.End()
	for read := range batchCopies(ctx, job) {
		if read(i.Name(), p, off) == nil {
			return nil
		}
	}
	return segment.ErrNoSource
}
