package scheduler

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/objstore/layout"
)

// This file repairs a backup about which somebody has reported a fault (rules D2 to D4):
//
//	read it back → upload the bytes that have not passed → read the remote segments → wait for a recovery point

// ErrCorrupt is the cause of a repair whose objects exist, and have wrong bytes.
var ErrCorrupt = errors.New("objects of the newest backups are corrupt in the object store")

// repair is a leader's work on the reports about its group. Scheduler.mu guards it.
type repair struct {
	// reported is the time of the newest report. The reports up to settled need no more work.
	reported, settled time.Time
	// reading is the last one that has ended, nil if there is none.
	reading *reading
	// unverified has the objects to which no upload may refer any more. A change makes a new map.
	unverified map[layout.Sum]bool
	pause      pause
	err        error
}

// reading is the result of reading a backup back. Only repairGroups changes it.
type reading struct {
	began time.Time
	// intact is the index of the backup, or 0 if it was corrupt. All backups from the index repaired on are intact.
	intact, repaired ident.Index
	// remote has the folders of the remote segments that have passed. ended is set when all have.
	remote map[string]bool
	ended  bool
}

// Repair has the backup of a group that this node leads read back and repaired, because of a fault that was reported
// at a time. It does not wait. The caller repeats it until it returns true. The error is the present obstacle.
func (s *Scheduler) Repair(l Led, reported time.Time) (settled bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.groupLocked(l).repair
	if !reported.After(r.settled) {
		return true, nil
	}
	if reported.After(r.reported) {
		r.reported = reported
	}
	task.Nudge(s.reports)
	return false, r.err
}

// repairGroups works on the open reports after each call of Repair, until ctx ends.
func (s *Scheduler) repairGroups(ctx context.Context) {
	for {
		select {
		case <-s.reports:
		case <-ctx.Done():
			return
		}
		due := s.dueRepairs()
		if len(due) == 0 {
			continue
		}
		point, failed := s.opt.Cluster.NewestCover(ctx)
		_ = task.Each(len(due), s.opt.MaxConcurrent, func(i int) error { // each group keeps its error
			var got *reading
			err := failed
			if err == nil {
				got, err = s.repairGroup(ctx, due[i])
			}
			s.recordRepair(due[i], got, point, err)
			return ctx.Err()
		})
		task.Sleep(ctx, promptEvery) // all nodes ask
	}
}

func (s *Scheduler) dueRepairs() (due []*group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		if r := &s.groups[id].repair; r.reported.After(r.settled) && !r.pause.lasts() {
			due = append(due, s.groups[id])
		}
	}
	return due
}

// recordRepair settles the reports about a group if a restore of the newest recovery point gets an intact backup (rule
// D4).
func (s *Scheduler) recordRepair(g *group, got *reading, point *layout.Cover, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &g.repair
	r.err = err
	if err != nil {
		r.pause.extend()
		return
	}
	r.pause = pause{}
	if index := point.RaftGroups[g.led.RaftGroup]; index == 0 || index == got.intact || index >= got.repaired {
		r.settled = got.began
	}
}

// repairGroup takes the first three steps, as far as they are not done.
func (s *Scheduler) repairGroup(ctx context.Context, g *group) (*reading, error) {
	got, err := s.readBack(ctx, g)
	if err != nil || got.ended {
		return got, err
	}
	ref, err := s.request(ctx, g.led, s.run)
	if err != nil {
		return got, err
	}
	if got.repaired == 0 {
		got.repaired = ref.Index
	}
	if g.led.Kind == ident.KindPartition {
		err = s.opt.Cluster.VerifyRemote(ctx, ref, got.remote)
	}
	got.ended = err == nil
	return got, err
}

// readBack reads the newest backup of a group, unless that was done after the last report. Afterwards no upload refers
// to its corrupt objects. The result is nil if there never was a report.
func (s *Scheduler) readBack(ctx context.Context, g *group) (*reading, error) {
	select {
	case g.readTurn <- struct{}{}:
		defer func() { <-g.readTurn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	s.mu.Lock()
	last, reported := g.repair.reading, g.repair.reported
	s.mu.Unlock()
	if reported.IsZero() || (last != nil && !reported.After(last.began)) {
		return last, nil
	}
	got := &reading{began: time.Now(), remote: map[string]bool{}}
	var found layout.Findings
	var skipped []error
	man, err := s.opt.Cluster.Newest(ctx, g.led.RaftGroup, func(_ layout.Ref, err error) {
		skipped = append(skipped, err)
	})
	if err == nil {
		got.intact = man.Index
		found, err = layout.NewVerifier(s.opt.Cluster).Verify(ctx, man)
	}
	if err != nil && !errors.Is(err, layout.ErrNoBackup) {
		return nil, err
	}
	found.Corruption = append(found.Corruption, skipped...)
	if len(found.Corruption) > 0 {
		got.intact = 0
		s.replaceCorrupt(ctx, g, found)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g.repair.reading = got
	return got, nil
}

// replaceCorrupt has the bytes uploaded again that have not passed the checks.
func (s *Scheduler) replaceCorrupt(ctx context.Context, g *group, found layout.Findings) {
	s.opt.Logger.Warn("a part of the newest snapshot is corrupt or missing, and is uploaded again", "group", g.led.Name,
		"err", found.Corruption[0])
	err := s.marks.checkWritable(ctx)
	if err == nil {
		err = s.opt.Cluster.MarkCorrupt(ctx, g.led.RaftGroup, found.Corruption)
	}
	if err != nil {
		s.opt.Logger.Warn("earlier recovery points with this corruption are still listed as complete",
			"group", g.led.Name, "err", err)
	}
	// Readers prefer the later of two manifests with the same index, and the dates of a store have whole seconds.
	task.Sleep(ctx, time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[layout.Sum]bool{}
	maps.Copy(all, g.repair.unverified)
	maps.Copy(all, found.Unverified)
	g.repair.unverified = all
	s.recordLossLocked(g, found.Corruption[0])
}
