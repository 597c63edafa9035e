package segment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// This file reads and replaces single segments, local or remote, for the erasure of records.

// ErrGone means that the log no longer has a segment under its name.
var ErrGone = errors.New("the segment was replaced or removed")

// named returns the position of the segment with the name of i.
func named(list []listed, i Info) (k int, ok bool) {
	k = find(list, i.BaseOffset)
	return k, list[k].name == i.Name()
}

// Walk calls fn with each batch in the first i.Size bytes of a segment, also with the empty ones. It checks them like a
// read, and waits for a remote segment. It keeps no file from being deleted. The batch is valid during the call.
func (l *Log) Walk(ctx context.Context, i Info, limit Limit, fn func(record.Batch) error) error {
	list := *l.list.Load()
	k, ok := named(list, i)
	if !ok {
		return fmt.Errorf("%w: %s", ErrGone, i.Name())
	}
	s := list[k].segment
	if s.isRemote() && l.store == nil {
		return fmt.Errorf("%w: there is none", ErrStore)
	}

	switch err := l.walk(ctx, list[k], i.Size, limit, fn); {
	case err != nil && s.dropped.Load():
		return fmt.Errorf("%w: %s", ErrGone, i.Name())
	case errors.Is(err, ErrCorrupt):
		return l.Tiers().Blame(s.base, err)
	default:
		return err
	}
}

func (l *Log) walk(ctx context.Context, s listed, size int64, limit Limit, fn func(record.Batch) error) error {
	p := s.pub.Load()
	var r io.ReaderAt = reopened{l, s.segment}
	if s.isRemote() {
		r = remoteFile{l.store, s.info(p), true}
	}
	sc := newScanner(limited{r, func(n int) error { return limit.wait(ctx, n) }}, s.where(), 0, size, s.base, blockSize)
	defer sc.close()
	if s.hasFile() {
		sc.sums = l.savedSumCheck(r, s.segment, p)
	}

	for sc.pos < size {
		err := sc.next()
		if err == nil {
			err = sc.whole()
		}
		if err == nil {
			err = checkFirst(sc.path, sc.start, sc.h, p.firstTime)
		}
		if err == nil {
			err = fn(sc.h)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// WriteOutput is Pin.Rewrite with the batches that fill adds. It ignores Keep and Whole.
func WriteOutput(
	ctx context.Context, fs vfs.FS, r Rewrite, fill func(ctx context.Context, add func(record.Batch) error) error,
) (Output, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m := memories.Get().(*memory)
	defer memories.Put(m)
	info := Info{BaseOffset: r.Inputs[0].BaseOffset, Term: r.Term, Count: r.Count}
	w, err := newOutput(ctx, cancel, fs, r.Dir, info, m.chunks, r.Limit)
	if err != nil {
		return Output{}, err
	}
	w.want = r.Chunks
	out, err := w.close(fill(ctx, w.add))
	if err != nil {
		return Output{}, err
	}
	out.Info.LastStable, out.Info.Clean = r.Inputs[len(r.Inputs)-1].LastStable, r.Clean
	out.Info.fillTimes(r.Inputs)
	return out, nil
}

// Replace is Log.Replace for one remote segment and a remote output. It ignores the Clean and the Written of out.
func (t Tiers) Replace(input, out Info) bool {
	invariant.Check(len(t.l.stage.pieces) == 0, "segment %s: a segment is replaced before a flush", t.l.dir)
	old := *t.l.list.Load()
	k, ok := named(old, input)
	was := old[k].info(old[k].pub.Load())
	if !ok || !was.IsRemote() || out.NextOffset != was.NextOffset || out.Size <= 0 {
		return false
	}
	out.LastStable, out.Written = was.LastStable, was.Written
	list := slices.Clone(old)
	list[k].segment = storedSegment(t.l.fs, t.l.dir, out)
	old[k].replaced.Store(true) // rule S13
	t.l.exchange(list, old[k:k+1])
	return true
}
