package partition

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// This file gives remote segments a file again. doc.go has the rules.

// Load makes the newest remote segment, i, a local one on all replicas. r has its bytes. Errors: ErrNotLeader,
// ErrSegmentsChanged, segment.ErrCorrupt for wrong bytes, those of r and of files, and those of Append.
func Load(ctx context.Context, p *Partition, i segment.Info, r io.Reader, limit segment.Limit) error {
	lead := p.leading()
	if lead == nil {
		return ErrNotLeader
	}
	d := segment.Download{FS: p.sm.fs, Dir: p.sm.preparedDir(), Info: i, Limit: limit}
	if err := vfs.MkdirAllSync(d.FS, d.Dir); err != nil {
		return err
	}
	d.Info.Term, d.Info.Count = int64(lead.epoch), p.sm.outputs.Add(1) // rule S31
	epochs := p.sm.view.Load().epochs
	out, err := d.Write(ctx, r, func(b record.Batch) error { return epochs.checkBatch(b) })
	if err != nil {
		return err
	}
	c := pass{p: p, lead: lead, kind: KindLoaded}
	return c.name(ctx, cleaned{inputs: []segment.Info{i}, out: &out})
}

// applyLoaded puts a prepared file in the place of a remote segment. Nothing is staged.
func (s *StateMachine) applyLoaded(payload []byte, o *outcome) error {
	c, err := decodeCleaned(payload)
	if err != nil {
		return err
	}
	if len(c.inputs) != 1 || c.out == nil {
		return fmt.Errorf("%w: an entry loads %d segments, or has no file", ErrCorrupt, len(c.inputs))
	}
	fits, err := s.log.Tiers().Load(c.inputs[0], c.out.Info, s.preparedDir())
	if errors.Is(err, fs.ErrNotExist) {
		return &raftgroup.MissingFile{File: preparedFile(*c.out)}
	}
	if err == nil && !fits {
		o.err = fmt.Errorf("%w: %s", ErrSegmentsChanged, c.inputs[0].Name())
	}
	return err
}
