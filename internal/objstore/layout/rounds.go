package layout

import (
	"context"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
)

// A round is this node's work for one restore point: the captures, their uploads, and the note.

// MaxLate is the time after its restore point within which a capture must be taken to belong to it.
const MaxLate = 5 * time.Second

// round is the state of a round.
type round struct {
	jobs sync.WaitGroup

	mu   sync.Mutex
	note Note
	// spread is the time from the restore point to its last capture.
	spread time.Duration
}

// cover adds a group whose state of the restore point is in the store.
func (r *round) cover(g ident.RaftGroupID, index ident.Index) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.note.RaftGroups[g] = index
}

// accepts reports whether a capture of that date shows the restore point. A process may have stood still, or its clock
// may have stepped.
func (r *round) accepts(at time.Time) bool {
	late := at.Sub(r.note.At).Abs()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spread = max(r.spread, late)
	return late < min(MaxLate, r.note.Every)
}

// interval returns the distance of the restore points. It depends only on the metadata, so all nodes agree (rule P9).
func (m *Manager) interval() time.Duration {
	groups, nodes := m.opt.RaftGroups.Count()
	switch each := groups / max(nodes, 1); {
	case m.opt.Interval > 0:
		return m.opt.Interval
	case each > 4500:
		return time.Hour
	case each > 1500:
		return 15 * time.Minute
	case each > 300:
		return 5 * time.Minute
	}
	return time.Minute
}

// keepRestorePoints begins a round at each multiple of the interval (rule P1), until ctx ends.
func (m *Manager) keepRestorePoints(ctx context.Context, notes *sync.WaitGroup) {
	var last time.Time
	for {
		every, now := m.interval(), m.opt.Wall()
		next := nextMultiple(now, every)
		// It looks again and again, because the clock may step and the interval may change.
		wait := next.Sub(now)
		isNear := wait <= 2*lookEvery
		if !isNear {
			wait = lookEvery
		}
		if !task.Sleep(ctx, wait) {
			return
		}
		if isNear && !next.Equal(last) && !m.marks.state().Refused() {
			last = next
			r, unchanged := m.beginRound(next, every)
			notes.Go(func() { m.endRound(ctx, r, unchanged) })
		}
	}
}

// unchanged is a group whose newest backup has its state of a restore point.
type unchanged struct {
	led   Led
	index ident.Index
	g     *managed
}

// beginRound captures the groups that have changed, and queues their uploads in place of those that still wait.
func (m *Manager) beginRound(at time.Time, every time.Duration) (*round, []unchanged) {
	total, _ := m.opt.RaftGroups.Count()
	r := &round{note: Note{
		At: at, Node: m.opt.Node, Every: every, Keep: m.opt.Keep, Total: total,
		RaftGroups: map[ident.RaftGroupID]ident.Index{},
	}}
	began := time.Now()
	jobs, same := m.changedGroups(r)
	r.jobs.Add(len(jobs))
	for _, offsets := range []bool{true, false} { // the offsets first (rule P12)
		for _, j := range jobs {
			if (j.g.led.Kind == ident.KindOffsets) == offsets {
				j.hold = m.capture(j.g.led, false)
			}
		}
	}
	replaced := m.replaceQueue(jobs)
	m.changed.Notify()
	m.endJobs(replaced)
	m.release(func(h *hold) bool { return !h.requested && h.began.Before(began) })
	return r, same
}

// changedGroups returns a job for each group whose state is not in the store, and the other groups.
func (m *Manager) changedGroups(r *round) (jobs []*job, same []unchanged) {
	led := m.opt.RaftGroups.Led()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range led {
		g := m.groupLocked(l)
		if !g.missed && g.newest.shows(l.Applied, r.note.At) {
			same = append(same, unchanged{l, l.Applied, g})
			g.due = time.Time{}
			continue
		}
		g.jobs++
		g.owe()
		jobs = append(jobs, &job{g: g, round: r})
	}
	return jobs, same
}

// shows reports whether the backup has the state at an index, and is not later than at.
func (n newestOwn) shows(index ident.Index, at time.Time) bool {
	return n.Index != 0 && n.Index == index && !n.at.After(at)
}

// replaceQueue returns the jobs that waited. The groups that have waited longest come first, so each gets its turn if
// the uploads take longer than the interval. Each round tries the store, however often it has failed.
func (m *Manager) replaceQueue(jobs []*job) []*job {
	m.mu.Lock()
	defer m.mu.Unlock()
	slices.SortStableFunc(jobs, func(a, b *job) int { return a.g.tried.Compare(b.g.tried) })
	old := m.queue
	m.queue, m.pause.until = jobs, time.Time{}
	return old
}

// endRound writes the note when the uploads have ended. It names only groups whose leadership was confirmed after the
// restore point (rule P11).
func (m *Manager) endRound(ctx context.Context, r *round, same []unchanged) {
	for _, u := range same {
		if m.opt.RaftGroups.Confirm(ctx, u.led) == nil {
			r.cover(u.led.RaftGroup, u.index)
		}
	}
	m.advance(r, same)
	r.jobs.Wait()
	r.mu.Lock()
	note, spread := r.note, r.spread
	r.mu.Unlock()
	m.stats.spread.Store(int64(spread))
	if len(note.RaftGroups) > 0 {
		m.writeNote(ctx, note)
	}
}

// advance moves the date of the unchanged groups that the round covers to its restore point.
func (m *Manager) advance(r *round, same []unchanged) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, u := range same {
		if _, covered := r.note.RaftGroups[u.led.RaftGroup]; covered {
			u.g.reach(r.note.At)
		}
	}
}

// writeNote tries to store a note until the next restore point, and at least for a minute. So notes do not pile up
// while the store fails.
func (m *Manager) writeNote(life context.Context, note Note) {
	ctx, cancel := context.WithTimeout(life, max(note.Every, time.Minute))
	defer cancel()
	var p pause
	for !m.marks.state().Refused() {
		err := m.tryNote(ctx, note)
		if err == nil {
			return
		}
		if task.Sleep(ctx, p.extend()) {
			continue
		}
		if life.Err() == nil {
			m.stats.failures.Add(1)
			m.opt.Logger.Warn("a restore point is missing in the object store", "moment",
				RestorePointText(note.At), "err", err)
		}
		return
	}
}

func (m *Manager) tryNote(ctx context.Context, note Note) error {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, failingFor)
	defer cancel()
	err := m.opt.Cluster.NoteRestorePoint(limited, note)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil || began.After(m.noted) { // otherwise a later attempt has succeeded meanwhile
		m.noteFailure.note(began, err)
	}
	if err == nil {
		m.noted = time.Now()
		m.stats.restorePoint.Store(max(m.stats.restorePoint.Load(), note.At.Unix()))
		m.stats.ok.Store(time.Now().Unix())
	}
	return err
}
