package repair

import (
	"context"
	"io"
	"iter"
	"math/rand/v2"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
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
	for _, node := range s.nodesWithCopies(r) {
		encoded, err := methodIndex.Ask(ctx, s.opt.Self, node, indexRequest{g, i.Name()})
		if err != nil {
			continue
		}
		if x, err := segment.DecodeIndex(encoded, i); err == nil {
			return x, nil
		}
	}

	// Halted replicas, restored disks and backups give only bytes. So the whole segment is read.
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for read := range s.shuffledCopies(ctx, r) {
		if x, err := segment.BuildIndex(io.NewSectionReader(copyOfFile{read, i.Name()}, 0, i.Size), i); err == nil {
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
	for read := range s.shuffledCopies(ctx, r) {
		if read(i.Name(), p, off) == nil {
			return nil
		}
	}
	return segment.ErrNoSource
}

// shuffledCopies has the other nodes in a random order, and then the backups. So a node with a corrupt batch does not
// get each attempt.
func (s *Service) shuffledCopies(ctx context.Context, r *raftgroup.Replica) iter.Seq[segment.Copy] {
	from := s.sourcesOf(r)
	rand.Shuffle(len(from.all), func(i, j int) { from.all[i], from.all[j] = from.all[j], from.all[i] })
	return from.copies(ctx)
}

// copyOfFile is one file of a copy.
type copyOfFile struct {
	read segment.Copy
	name string
}

// ReadAt implements io.ReaderAt.
func (f copyOfFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.read(f.name, p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}
