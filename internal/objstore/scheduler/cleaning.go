package scheduler

import (
	"context"
	"errors"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/objstore/cleaner"
)

// This file decides when the folders of groups are cleaned.

const (
	// cleanEvery is the time between two cleaning passes of a group. A pass may take cleanLimit.
	cleanEvery = 6 * time.Hour
	cleanLimit = time.Hour
	// dueEvery is the interval at which a node looks for groups whose pass is due.
	dueEvery = 10 * time.Second
	// leastKeep is how far back the metadata and the consumer groups reach at least (rule P10).
	leastKeep = 7 * 24 * time.Hour
	// recoveryPointsEvery is the interval at which the leader of the metadata removes the notes of old recovery points.
	recoveryPointsEvery = time.Hour
)

// Leader is the cleaner's view of one group that this node leads.
type Leader struct {
	RaftGroups
	Group Led
}

// Confirm implements cleaner.Leader.
func (l Leader) Confirm(ctx context.Context) error { return l.RaftGroups.Confirm(ctx, l.Group) }

// RemoteState implements cleaner.Leader.
func (l Leader) RemoteState(ctx context.Context) (cleaner.RemoteState, error) {
	return l.RaftGroups.RemoteState(ctx, l.Group)
}

// cleanGroups runs the cleaning passes that are due, until ctx ends.
func (s *Scheduler) cleanGroups(ctx context.Context) {
	for range task.Every(ctx, dueEvery) {
		for g := s.takeUncleaned(); g != nil && ctx.Err() == nil; g = s.takeUncleaned() {
			s.cleanGroup(ctx, g)
		}
	}
}

// takeUncleaned returns the group whose pass has been due longest, nil if there is none.
func (s *Scheduler) takeUncleaned() *group {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pause.lasts() || s.marks.state().Refused() {
		return nil
	}
	if len(s.uncleaned) == 0 {
		now := time.Now()
		for _, g := range s.groups {
			if !g.cleanAt.IsZero() && !g.cleanAt.After(now) {
				s.uncleaned = append(s.uncleaned, g)
			}
		}
		slices.SortFunc(s.uncleaned, func(a, b *group) int { return a.cleanAt.Compare(b.cleanAt) })
	}
	for len(s.uncleaned) > 0 {
		g := s.uncleaned[0]
		s.uncleaned = s.uncleaned[1:]
		if s.groups[g.led.RaftGroup] == g {
			g.cleanAt = time.Time{}
			return g
		}
	}
	return nil
}

// cleanGroup runs a pass. It has the group uploaded again if the store has lost a part of its newest backup.
func (s *Scheduler) cleanGroup(ctx context.Context, g *group) {
	limited, cancel := context.WithTimeout(ctx, cleanLimit)
	defer cancel()
	s.mu.Lock()
	cl, uploaded := g.claim, g.newest.Index
	s.mu.Unlock()
	policy := s.policy()
	opt := cleaner.Options{Keep: policy.Keep, Count: policy.Count, Leader: Leader{s.opt.RaftGroups, g.led}}
	if g.led.Kind == ident.KindMetadata || g.led.Kind == ident.KindOffsets {
		opt.Keep = max(opt.Keep, leastKeep)
	}
	if g.led.Kind == ident.KindPartition {
		opt.Removes = s.opt.Removes
	}
	var got cleaner.Result
	err := s.marks.checkWritable(limited)
	if err == nil {
		got, err = cleaner.Clean(limited, cl, opt)
	}
	if err == nil {
		err = s.describe(limited, g)
	}
	s.stats.cleaned(got)
	if got.Backups+got.Objects+got.Segments > 0 {
		s.opt.Logger.Info("removed old snapshots from the object store", "group", g.led.Name,
			"snapshots", got.Backups, "objects", got.Objects, "segments", got.Segments, "bytes", got.Bytes)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// A store that refuses deletions must not prevent the repair.
	if got.Listed && got.Newest < uploaded {
		s.opt.Logger.Warn("the object store has lost a part of the newest snapshot", "group", g.led.Name)
		s.recordLossLocked(g, nil)
	}
	if err == nil {
		s.stats.ok.Store(time.Now().Unix())
		g.cleanAt = time.Now().Add(cleanEvery)
		g.cleanPause = pause{}
		g.cleanErr = nil
		return
	}
	// A pass reads much, so its pauses are longer than those of uploads.
	g.cleanAt = time.Now().Add(time.Minute + 10*g.cleanPause.extend())
	if ctx.Err() == nil && !errors.Is(err, ErrNotLed) {
		g.cleanErr = err
		s.stats.failures.Add(1)
		s.opt.Logger.Warn("could not remove old snapshots from the object store", "group", g.led.Name, "err", err)
	}
}

// removeOldRecoveryPoints removes the notes of old recovery points while this node leads the metadata, until ctx ends.
func (s *Scheduler) removeOldRecoveryPoints(ctx context.Context) {
	s.opt.Jobs.Run(ctx, jobs.Job{
		Name: "remove-restore-points", Every: recoveryPointsEvery, MaxRetry: backoffMax,
		Delay: recoveryPointsEvery / 4, // a node that restarts often must get to it, too
		While: func() bool {
			_, leads := s.opt.RaftGroups.LedMetadata()
			return leads && !s.marks.state().Refused()
		},
		Failure: "could not remove old recovery points from the object store",
		Needs:   jobs.ObjectStore, Severity: jobs.Minor, Kind: api.BackupUncleaned,
		Do: func(ctx context.Context) error {
			limited, cancel := context.WithTimeout(ctx, recoveryPointsEvery)
			defer cancel()
			err := s.opt.Cluster.RemoveOldRecoveryPoints(limited, s.policy().Keep)
			if err != nil && ctx.Err() == nil {
				s.stats.failures.Add(1)
			}
			return err
		},
	})
}
