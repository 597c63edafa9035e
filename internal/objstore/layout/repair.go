package layout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/storage/segment"
)

// This file repairs a backup about which somebody has reported a fault (rules D2 to D4):
//
//	read it back → upload the bytes that have not passed → read the remote segments → wait for a restore point

var (
	// ErrDamaged is the cause of a repair whose objects exist, and have wrong bytes.
	ErrDamaged = errors.New("objects of the newest backups are damaged in the object store")
	// ErrReplicaDamaged ends an upload that has met a damaged batch on the disk (rule D1).
	ErrReplicaDamaged = errors.New("the leader's replica is damaged, and damaged records are not uploaded")
)

// repair is a leader's work on the reports about its group. Manager.mu guards it.
type repair struct {
	// reported is the time of the newest report. The reports up to settled need no more work.
	reported, settled time.Time
	// reading is the last one that has ended, nil if there is none.
	reading *reading
	// unproven has the objects to which no upload may refer any more. A change makes a new map.
	unproven map[Sum]bool
	pause    pause
	err      error
}

// reading is the result of reading a backup back. Only repairGroups changes it.
type reading struct {
	began time.Time
	// sound is the index of the backup, or 0 if it was damaged. All backups from the index repaired on are sound.
	sound, repaired ident.Index
	// remote has the folders of the remote segments that have passed. ended is set when all have.
	remote map[string]bool
	ended  bool
}

// Repair has the backup of a group that this node leads read back and repaired, because of a fault that was reported
// at a time. It does not wait. The caller repeats it until it returns true. The error is the present obstacle.
func (m *Manager) Repair(l Led, reported time.Time) (settled bool, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := &m.groupLocked(l).repair
	if !reported.After(r.settled) {
		return true, nil
	}
	if reported.After(r.reported) {
		r.reported = reported
	}
	task.Nudge(m.reports)
	return false, r.err
}

// repairGroups works on the open reports after each call of Repair, until ctx ends.
func (m *Manager) repairGroups(ctx context.Context) {
	for {
		select {
		case <-m.reports:
		case <-ctx.Done():
			return
		}
		due := m.dueRepairs()
		if len(due) == 0 {
			continue
		}
		point, failed := m.opt.Cluster.NewestCover(ctx)
		_ = task.Each(len(due), m.opt.MaxConcurrent, func(i int) error { // each group keeps its error
			var got *reading
			err := failed
			if err == nil {
				got, err = m.repairGroup(ctx, due[i])
			}
			m.judgeRepair(due[i], got, point, err)
			return ctx.Err()
		})
		task.Sleep(ctx, promptEvery) // all nodes ask
	}
}

func (m *Manager) dueRepairs() (due []*managed) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(m.groups)) {
		if r := &m.groups[id].repair; r.reported.After(r.settled) && !r.pause.lasts() {
			due = append(due, m.groups[id])
		}
	}
	return due
}

// judgeRepair settles the reports about a group if a restore of the newest restore point gets a sound backup (rule D4).
func (m *Manager) judgeRepair(g *managed, got *reading, point *Cover, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := &g.repair
	r.err = err
	if err != nil {
		r.pause.extend()
		return
	}
	r.pause = pause{}
	if index := point.RaftGroups[g.led.RaftGroup]; index == 0 || index == got.sound || index >= got.repaired {
		r.settled = got.began
	}
}

// repairGroup takes the first three steps, as far as they are not done.
func (m *Manager) repairGroup(ctx context.Context, g *managed) (*reading, error) {
	got, err := m.readBack(ctx, g)
	if err != nil || got.ended {
		return got, err
	}
	ref, err := m.request(ctx, g.led, m.run)
	if err != nil {
		return got, err
	}
	if got.repaired == 0 {
		got.repaired = ref.Index
	}
	if g.led.Kind == ident.KindPartition {
		err = m.opt.Cluster.readRemote(ctx, ref, got.remote)
	}
	got.ended = err == nil
	return got, err
}

// readRemote reads the remote segments of a backup whose folders are not in passed, and adds them.
func (c *Cluster) readRemote(ctx context.Context, ref Ref, passed map[string]bool) error {
	m, err := c.Manifest(ctx, ref)
	if err != nil {
		return err
	}
	blob, err := c.State(ctx, m)
	if err != nil {
		return err
	}
	_, remote, err := filesOf(blob)
	if err != nil {
		return err
	}
	for _, i := range slices.DeleteFunc(remote, func(i segment.Info) bool { return passed[i.FolderName()] }) {
		err := c.VerifySegment(ctx, m.RaftGroup, i)
		if isDamage(err) {
			return fmt.Errorf("the remote offsets %d to %d cannot be read, and no node has them; put their objects "+
				"back", i.BaseOffset, i.NextOffset-1)
		}
		if err != nil {
			return err
		}
		passed[i.FolderName()] = true
	}
	return nil
}

// readBack reads the newest backup of a group, unless that was done after the last report. Afterwards no upload refers
// to its damaged objects. The result is nil if there never was a report.
func (m *Manager) readBack(ctx context.Context, g *managed) (*reading, error) {
	select {
	case g.readTurn <- struct{}{}:
		defer func() { <-g.readTurn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	m.mu.Lock()
	last, reported := g.repair.reading, g.repair.reported
	m.mu.Unlock()
	if reported.IsZero() || last != nil && !reported.After(last.began) {
		return last, nil
	}
	got := &reading{began: time.Now(), remote: map[string]bool{}}
	var found Findings
	var skipped []error
	man, err := m.opt.Cluster.Newest(ctx, g.led.RaftGroup, func(_ Ref, err error) { skipped = append(skipped, err) })
	if err == nil {
		got.sound = man.Index
		found, err = NewVerifier(m.opt.Cluster).Verify(ctx, man)
	}
	if err != nil && !errors.Is(err, ErrNoBackup) {
		return nil, err
	}
	found.Damage = append(found.Damage, skipped...)
	if len(found.Damage) > 0 {
		got.sound = 0
		m.distrust(ctx, g, found)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	g.repair.reading = got
	return got, nil
}

// distrust has the bytes uploaded again that have not passed the checks.
func (m *Manager) distrust(ctx context.Context, g *managed, found Findings) {
	m.opt.Logger.Warn("a part of the newest snapshot is damaged or missing, and is uploaded again", "group", g.led.Name,
		"err", found.Damage[0])
	if err := m.markDamaged(ctx, g.led.RaftGroup, found.Damage); err != nil {
		m.opt.Logger.Warn("earlier points in time with this damage are still listed as complete", "group", g.led.Name,
			"err", err)
	}
	// Readers prefer the later of two manifests with the same index, and the dates of a store have whole seconds.
	task.Sleep(ctx, time.Second)
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[Sum]bool{}
	maps.Copy(all, g.repair.unproven)
	maps.Copy(all, found.unproven)
	g.repair.unproven = all
	m.loseLocked(g, found.Damage[0])
}

// avoid makes the next upload send the bytes of these objects again.
func (cl *Claim) avoid(objects map[Sum]bool) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.draft != nil && slices.ContainsFunc(cl.draft.Objects, func(o Object) bool { return objects[o.Sum] }) {
		cl.draft = nil
	}
	if cl.base == nil {
		return
	}
	for _, o := range cl.base.Objects {
		if objects[o.Sum] {
			cl.lost[o.Sum] = true
		}
	}
}
