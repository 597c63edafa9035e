package scheduler

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/objstore/layout"
)

// This file follows the result of the uploads: how far the backup reaches, and whether it is at risk (rules H1 to H4).

const (
	// failingFor is the time for which attempts must have failed before the backup counts as at risk.
	failingFor = 30 * time.Second
	// leastDelay is the time that a due upload has, if the interval is shorter.
	leastDelay = 45 * time.Second
	// lossShown is the time for which a repaired loss is reported.
	lossShown = 24 * time.Hour
	// inheritEvery is the least time between two listings of the recovery points for new leaderships.
	inheritEvery = 2 * time.Second
)

// Progress describes the backup of the groups that a node leads.
type Progress struct {
	// UpTo is the date up to which the store has all these groups. It is zero without groups, or if Unknown is not 0.
	UpTo time.Time
	// Unknown is the number of groups without such a date.
	Unknown int
	// Late has the names of the groups whose due state is not in the store, or cannot be read there.
	Late []string
	// Err is the cause. It is nil if the uploads are only too slow. Without late groups, it is the failure of notes,
	// audits or the mark.
	Err error
	// Loss is the last loss of objects, also if it is repaired. Cleaning is the cause of passes that keep failing.
	Loss, Cleaning error
}

// AtRisk reports whether an operator must look at the backup.
func (p Progress) AtRisk() bool { return len(p.Late) > 0 || p.Err != nil }

// failure is a series of attempts without a success.
type failure struct {
	first, last time.Time
	err         error
}

// note adds the result of an attempt that began at that time.
func (f *failure) note(began time.Time, err error) {
	if err == nil {
		*f = failure{}
		return
	}
	f.first = cmp.Or(f.first, began)
	f.last = time.Now()
	f.err = err
}

// lasting returns the last error, if the attempts have failed for long.
func (f *failure) lasting() error {
	if f.last.Sub(f.first) < failingFor {
		return nil
	}
	return f.err
}

// groupProgress is the progress of one group. Scheduler.mu guards it.
type groupProgress struct {
	// upTo is the date up to which the store has the group's state, zero if that is unknown.
	upTo time.Time
	// inherited: upTo has been looked up for a new leader.
	inherited bool
	// due and lastDue are the oldest and the newest time at which an upload became due that has not succeeded.
	due, lastDue time.Time
	failure      failure
	// lost is the reason why the newest backup cannot be read.
	lost error
}

// markDue records that the present state must get into the store.
func (s *groupProgress) markDue() {
	s.lastDue = time.Now()
	s.due = cmp.Or(s.due, s.lastDue)
}

// settle records that the store has the state of the date at, which was captured at began or later.
func (s *groupProgress) settle(at, began time.Time) {
	s.due = time.Time{}
	if began.Before(s.lastDue) {
		s.due = s.lastDue
	}
	s.reach(at)
}

// reach moves upTo forward to at, unless objects are lost.
func (s *groupProgress) reach(at time.Time) {
	if s.lost == nil && at.After(s.upTo) {
		s.upTo = at
	}
}

// progressLocked sums up the groups.
func (s *Scheduler) progressLocked(groups []*group, interval time.Duration) (p Progress) {
	for _, g := range groups {
		if g.upTo.IsZero() {
			p.Unknown++
		} else if p.UpTo.IsZero() || g.upTo.Before(p.UpTo) {
			p.UpTo = g.upTo
		}
		fails := cmp.Or(g.failure.lasting(), s.failure.lasting()) != nil || s.failsSinceStart(g, interval)
		broken := g.lost != nil || errors.Is(g.failure.err, layout.ErrReplicaCorrupt)
		if broken || (!g.due.IsZero() && (fails || time.Since(g.due) >= max(interval, leastDelay))) {
			p.Late = append(p.Late, g.led.Name)
			p.Err = cmp.Or(p.Err, g.failure.err, s.failure.err, g.lost)
		}
		if g.cleanPause.fails > 1 {
			p.Cleaning = cmp.Or(p.Cleaning, g.cleanErr)
		}
	}
	slices.Sort(p.Late)
	if len(groups) > 0 {
		p.Err = cmp.Or(p.Err, s.noteFailure.lasting(), s.auditFailure.lasting(), s.markFailure.lasting())
	}
	if p.Unknown > 0 {
		p.UpTo = time.Time{}
	}
	if time.Since(s.lossAt) < lossShown {
		p.Loss = s.loss
	}
	return p
}

// failsSinceStart reports whether all uploads of this node have failed, and the inherited date of a group is too old.
// Then the failure is older than the node's start (rule H2). Scheduler.mu is held.
func (s *Scheduler) failsSinceStart(g *group, interval time.Duration) bool {
	isOld := !g.upTo.IsZero() && s.opt.Wall().Sub(g.upTo) > interval+leastDelay
	return isOld && s.failure.err != nil && s.stats.ok.Load() == 0
}

// WriteFailure returns the error of a write to the store, if no upload or note has succeeded since.
func (s *Scheduler) WriteFailure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range []failure{s.failure, s.noteFailure, s.markFailure} {
		if f.err != nil && f.last.Unix() > s.stats.ok.Load() {
			return f.err
		}
	}
	return nil
}

// inherit gives the groups of a new leader the newest recovery point that lacks no group, until ctx ends (rule H4).
func (s *Scheduler) inherit(ctx context.Context) {
	for range task.Every(ctx, inheritEvery) {
		var heirs []*group
		s.mu.Lock()
		for _, g := range s.groups {
			if s.isFuture(g.upTo) { // the clock was ahead, and no later date would replace this one
				g.upTo = time.Time{}
			}
			if g.upTo.IsZero() && !g.inherited {
				g.inherited = true
				heirs = append(heirs, g)
			}
		}
		s.mu.Unlock()
		if len(heirs) == 0 {
			continue
		}
		at := s.newestWholeRecoveryPoint(ctx)
		s.mu.Lock()
		for _, g := range heirs {
			if g.upTo.IsZero() && g.lost == nil {
				g.upTo = at
			}
		}
		s.mu.Unlock()
	}
}

func (s *Scheduler) isFuture(t time.Time) bool { return t.Sub(s.opt.Wall()) > layout.ClockTolerance }

// newestWholeRecoveryPoint returns zero if there is none, or if the store fails. The first upload then sets the date.
func (s *Scheduler) newestWholeRecoveryPoint(ctx context.Context) time.Time {
	ctx, cancel := context.WithTimeout(ctx, failingFor)
	defer cancel()
	all, _, _ := s.opt.Cluster.ListRecoveryPoints(ctx)
	for _, point := range slices.Backward(all) {
		if point.Missing == 0 && !s.isFuture(point.At) {
			return point.At
		}
	}
	return time.Time{}
}
