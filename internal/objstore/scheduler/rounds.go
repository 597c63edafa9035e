package scheduler

import (
	"context"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/objstore/layout"
)

// A round is this node's work for one recovery point: the captures, their uploads, and the note.

// round is the state of a round.
type round struct {
	jobs sync.WaitGroup

	mu   sync.Mutex
	note layout.Note
	// spread is the time from the recovery point to its last capture.
	spread time.Duration
}

// cover adds a group whose state of the recovery point is in the store.
func (r *round) cover(g ident.RaftGroupID, index ident.Index) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.note.RaftGroups[g] = index
}

// accepts reports whether a capture of that date shows the recovery point. A process may have stood still, or its clock
// may have stepped.
func (r *round) accepts(at time.Time) bool {
	late := at.Sub(r.note.At).Abs()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spread = max(r.spread, late)
	return late < min(layout.MaxLate, r.note.Every)
}

// interval returns the distance of the recovery points. It depends only on the metadata, so all nodes agree (rule P9).
func (s *Scheduler) interval() time.Duration {
	groups, nodes := s.opt.RaftGroups.Count()
	set := s.policy().Interval
	switch each := groups / max(nodes, 1); {
	case set > 0:
		return set
	case each > 4500:
		return time.Hour
	case each > 1500:
		return 15 * time.Minute
	case each > 300:
		return 5 * time.Minute
	}
	return time.Minute
}

// keepRecoveryPoints begins a round at each multiple of the interval (rule P1), until ctx ends.
func (s *Scheduler) keepRecoveryPoints(ctx context.Context, notes *sync.WaitGroup) {
	var last time.Time
	for {
		every, now := s.interval(), s.opt.Wall()
		next := layout.NextMultiple(now, every)
		// It looks again and again, because the clock may step and the interval may change.
		wait := next.Sub(now)
		isNear := wait <= 2*lookEvery
		if !isNear {
			wait = lookEvery
		}
		if !task.Sleep(ctx, wait) {
			return
		}
		if isNear && !next.Equal(last) && !s.marks.state().Refused() {
			last = next
			r, unchanged := s.beginRound(next, every)
			notes.Go(func() { s.endRound(ctx, r, unchanged) })
		}
	}
}

// unchanged is a group whose newest backup has its state of a recovery point.
type unchanged struct {
	led   Led
	index ident.Index
	g     *group
}

// beginRound captures the groups that have changed, and queues their uploads in place of those that still wait.
func (s *Scheduler) beginRound(at time.Time, every time.Duration) (*round, []unchanged) {
	total, _ := s.opt.RaftGroups.Count()
	r := &round{note: layout.Note{
		At: at, Node: s.opt.Node, Every: every, Keep: s.policy().Keep, Total: total,
		RaftGroups: map[ident.RaftGroupID]ident.Index{},
	}}
	began := time.Now()
	jobs, same := s.changedGroups(r)
	r.jobs.Add(len(jobs))
	for _, offsets := range []bool{true, false} { // the offsets first (rule P12)
		for _, j := range jobs {
			if (j.g.led.Kind == ident.KindOffsets) == offsets {
				j.hold = s.capture(j.g.led, false)
			}
		}
	}
	replaced := s.replaceQueue(jobs)
	s.changed.Notify()
	s.endJobs(replaced)
	s.release(func(h *hold) bool { return !h.requested && h.began.Before(began) })
	return r, same
}

// changedGroups returns a job for each group whose state is not in the store, and the other groups.
func (s *Scheduler) changedGroups(r *round) (jobs []*job, same []unchanged) {
	led := s.opt.RaftGroups.Led()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range led {
		g := s.groupLocked(l)
		if !g.missed && g.newest.Shows(l.Applied, r.note.At) {
			same = append(same, unchanged{l, l.Applied, g})
			g.due = time.Time{}
			continue
		}
		g.jobs++
		g.markDue()
		jobs = append(jobs, &job{g: g, round: r})
	}
	return jobs, same
}

// replaceQueue returns the jobs that waited. The groups that have waited longest come first, so each gets its turn if
// the uploads take longer than the interval. Each round tries the store, however often it has failed.
func (s *Scheduler) replaceQueue(jobs []*job) []*job {
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.SortStableFunc(jobs, func(a, b *job) int { return a.g.tried.Compare(b.g.tried) })
	old := s.queue
	s.queue, s.pause.until = jobs, time.Time{}
	return old
}

// endRound writes the note when the uploads have ended. It names only groups whose leadership was confirmed after the
// recovery point (rule P11).
func (s *Scheduler) endRound(ctx context.Context, r *round, same []unchanged) {
	for _, u := range same {
		if s.opt.RaftGroups.Confirm(ctx, u.led) == nil {
			r.cover(u.led.RaftGroup, u.index)
		}
	}
	s.advance(r, same)
	r.jobs.Wait()
	r.mu.Lock()
	note, spread := r.note, r.spread
	r.mu.Unlock()
	s.stats.spread.Store(int64(spread))
	if len(note.RaftGroups) > 0 {
		s.writeNote(ctx, note)
	}
}

// advance moves the date of the unchanged groups that the round covers to its recovery point.
func (s *Scheduler) advance(r *round, same []unchanged) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, u := range same {
		if _, covered := r.note.RaftGroups[u.led.RaftGroup]; covered {
			u.g.reach(r.note.At)
		}
	}
}

// writeNote tries to store a note until the next recovery point, and at least for a minute. So notes do not pile up
// while the store fails.
func (s *Scheduler) writeNote(life context.Context, note layout.Note) {
	ctx, cancel := context.WithTimeout(life, max(note.Every, time.Minute))
	defer cancel()
	var p pause
	for !s.marks.state().Refused() {
		err := s.tryNote(ctx, note)
		if err == nil {
			return
		}
		if task.Sleep(ctx, p.extend()) {
			continue
		}
		if life.Err() == nil {
			s.stats.failures.Add(1)
			s.opt.Logger.Warn("a recovery point is missing in the object store", "moment",
				layout.RecoveryPointText(note.At), "err", err)
		}
		return
	}
}

func (s *Scheduler) tryNote(ctx context.Context, note layout.Note) error {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, failingFor)
	defer cancel()
	err := s.opt.Cluster.NoteRecoveryPoint(limited, note)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil || began.After(s.noted) { // otherwise a later attempt has succeeded meanwhile
		s.noteFailure.note(began, err)
	}
	if err == nil {
		s.noted = time.Now()
		if last := time.Unix(s.stats.recoveryPoint.Load(), 0); note.At.After(last) || s.isFuture(last) {
			s.stats.recoveryPoint.Store(note.At.Unix())
		}
		s.stats.ok.Store(time.Now().Unix())
	}
	return err
}
