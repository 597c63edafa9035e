package partition

import (
	"context"
	"errors"
	"fmt"
	"io"

	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/segment"
)

// The files of a partition's snapshot need no hashes (decision 61). Those that the replica has applied are the same on
// all replicas, and the CRC, the offset and the leader epoch of each batch cover all bytes that it fetches.

var _ raftgroup.Continuer = (*StateMachine)(nil)

// Continue implements raftgroup.Continuer.
func (*StateMachine) Continue(from raftgroup.Capture, to raftgroup.Staged) (raftgroup.Continuation, error) {
	st, err := decodeState(to.Blob)
	if err == nil {
		err = sameFiles(st.segments, to.Files)
	}
	if err != nil {
		return nil, fromSegment(err)
	}

	// Rule J1: equal epochs at one offset mean equal batches up to there.
	own := from.(*capture)
	last := own.state.next - 1
	if mine, theirs := own.state.epochs.at(last), st.epochs.at(last); mine >= 0 && theirs >= 0 && mine != theirs {
		return nil, nil
	}

	c, err := own.pin.Continue(segment.Options{
		Dir: to.Dir, Segments: st.segments, StartOffset: st.start, NextOffset: st.next, Sealed: st.sealed,
	})
	if c == nil {
		return nil, fromSegment(err)
	}
	return continuation{c, st.epochs}, nil
}

// continuation implements raftgroup.Continuation.
type continuation struct {
	*segment.Continuation
	epochs epochTable
}

func (c continuation) Needs() raftgroup.Needs { return raftgroup.Needs(c.Continuation.Needs()) }

func (c continuation) Build(ctx context.Context, from *fetch.Job) ([]checkpoint.DataFile, error) {
	sources := func() []segment.Source { return SourcesOf(ctx, from) }
	omitted, err := c.Continuation.Build(ctx, sources, c.epochs.checkBatch)

	switch {
	case errors.Is(err, segment.ErrMustCopy):
		return nil, fmt.Errorf("%w: %w", snapshot.ErrMustCopy, err)
	case errors.Is(err, segment.ErrNoSource):
		return nil, fmt.Errorf("%w: %w", snapshot.ErrNoFile, err)
	}
	var files []checkpoint.DataFile
	for _, i := range omitted {
		files = append(files, checkpoint.DataFile{Name: i.Name(), Size: i.Size})
	}
	return files, err
}

// SourcesOf returns the copies of a job for its next segment.
func SourcesOf(ctx context.Context, job *fetch.Job) (all []segment.Source) {
	for c := range job.Copies(ctx) {
		all = append(all, &segmentSource{ctx, c})
	}
	return all
}

// segmentSource implements segment.Source.
type segmentSource struct {
	ctx  context.Context //nolint:containedctx // of the one segment
	copy *fetch.Copy
}

func (s *segmentSource) Open(i segment.Info, from int64) (io.ReadCloser, error) {
	return s.copy.Open(s.ctx, i.Name(), from, i.Size)
}

// Failed ignores the failures of reads, which the copy has seen itself.
func (s *segmentSource) Failed(err error) {
	if errors.Is(err, segment.ErrCorrupt) {
		s.copy.Blame(s.ctx, err)
	}
}
