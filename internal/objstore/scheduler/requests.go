package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/cleaner"
	"chronik/internal/objstore/layout"
)

// This file has the work for which a caller waits.

// Upload uploads the present state of a group that this node leads, without regard to the interval and to earlier
// failures. It lists the group's folder first, so the backup is complete even if the store has lost objects.
// After a report of a fault, it also reads the backup back (rule D3).
func (s *Scheduler) Upload(ctx context.Context, l Led) (layout.Ref, error) {
	s.mu.Lock()
	g := s.groupLocked(l)
	s.mu.Unlock()
	if _, err := s.readBack(ctx, g); err != nil {
		return layout.Ref{}, err
	}
	return s.request(ctx, l, s.run)
}

// UploadLast is Upload for a partition that is about to be deleted. It has no time to read a backup back.
func (s *Scheduler) UploadLast(ctx context.Context, l Led) (layout.Ref, error) {
	return s.request(ctx, l, s.run)
}

// UploadChanged is UploadLast, but it sends no request if this leader has uploaded the present state already.
func (s *Scheduler) UploadChanged(ctx context.Context, l Led) (layout.Ref, error) {
	s.mu.Lock()
	g := s.groupLocked(l)
	ref := g.newest.Ref
	stored := g.led.Term == l.Term && !g.missed && g.newest.Shows(l.Applied, s.opt.Wall())
	s.mu.Unlock()
	if stored {
		return ref, s.describe(ctx, g)
	}
	return s.UploadLast(ctx, l)
}

// StoredEnd returns the offset after the records that this leader has uploaded. It is 0 before its first upload.
func (s *Scheduler) StoredEnd(id ident.RaftGroupID) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups[id]; g != nil && g.newest.Manifest != nil {
		return g.newest.Manifest.NextOffset
	}
	return 0
}

// NoteDeletion stores the note about a topic whose first partition is the group g.
func (s *Scheduler) NoteDeletion(ctx context.Context, g ident.RaftGroupID, d layout.Deletion) error {
	if err := s.marks.checkWritable(ctx); err != nil {
		return err
	}
	return s.opt.Cluster.PutDeletion(ctx, g, d)
}

// Forget uploads the present state of a group that this node leads, and removes everything else from the group's folder
// at once. It returns the backup and the size of the removed objects. It sends all bytes again, because the old
// objects may also have removed records.
func (s *Scheduler) Forget(ctx context.Context, l Led) (ref layout.Ref, freed int64, err error) {
	ref, err = s.request(ctx, l, func(ctx context.Context, j *job) (ref layout.Ref, err error) {
		if err := s.opt.RaftGroups.Confirm(ctx, l); err != nil {
			return ref, err
		}
		cl, err := s.claim(ctx, j.g)
		if err != nil {
			return ref, err
		}
		// The capture is newer than all uploads before it, and the older captures that still wait are not uploaded.
		s.end(j.hold)
		j.hold = s.capture(l, true)
		if err := j.hold.wait(ctx); err != nil {
			return ref, err
		}
		cl.ForgetBase(j.hold.capture.Index())
		if ref, err = s.run(ctx, j); err != nil {
			return ref, err
		}
		got, err := cleaner.RemoveAllBut(ctx, cl, ref, Leader{s.opt.RaftGroups, l})
		s.stats.cleaned(got)
		freed = got.Bytes
		if err != nil {
			return ref, fmt.Errorf("remove the past of %s: %w", l.Name, err)
		}
		return ref, nil
	})
	return ref, freed, err
}

// request captures a group now, and calls run with the group's turn.
func (s *Scheduler) request(
	ctx context.Context, l Led, run func(context.Context, *job) (layout.Ref, error),
) (layout.Ref, error) {
	s.mu.Lock()
	g := s.groupLocked(l)
	s.mu.Unlock()
	if g.led.Term != l.Term || l.Term == 0 {
		return layout.Ref{}, ErrNotLed
	}
	for {
		j := &job{g: g, hold: s.capture(l, true)}
		ref, err := s.inTurn(ctx, j, run)
		s.end(j.hold)
		if !errors.Is(err, layout.ErrReleased) { // otherwise the disk is nearly full, and the next capture continues
			return ref, err
		}
	}
}

func (s *Scheduler) inTurn(
	ctx context.Context, j *job, run func(context.Context, *job) (layout.Ref, error),
) (layout.Ref, error) {
	if err := s.awaitMarks(ctx); err != nil {
		return layout.Ref{}, err
	}
	defer s.changed.Notify() // a job may wait for the turn
	for _, tokens := range []chan struct{}{s.requests, j.g.turn} {
		select {
		case tokens <- struct{}{}:
			defer func() { <-tokens }()
		case <-ctx.Done():
			return layout.Ref{}, context.Cause(ctx)
		}
	}
	s.mu.Lock()
	j.g.lossSigns++
	j.g.described = nil
	s.mu.Unlock()
	j.began = time.Now()
	ref, err := run(ctx, j)
	s.recordUpload(ctx, j, err)
	return ref, err
}
