package layout

import (
	"context"
	"errors"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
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
	// restorePointsEvery is the interval at which the leader of the metadata removes the notes of old restore points.
	restorePointsEvery = time.Hour
)

// cleanGroups runs the cleaning passes that are due, until ctx ends.
func (m *Manager) cleanGroups(ctx context.Context) {
	for range task.Every(ctx, dueEvery) {
		for g := m.takeUncleaned(); g != nil && ctx.Err() == nil; g = m.takeUncleaned() {
			m.cleanGroup(ctx, g)
		}
	}
}

// takeUncleaned returns the group whose pass has been due longest, nil if there is none.
func (m *Manager) takeUncleaned() *managed {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pause.lasts() || m.marks.state().Refused() {
		return nil
	}
	if len(m.uncleaned) == 0 {
		now := time.Now()
		for _, g := range m.groups {
			if !g.cleanAt.IsZero() && !g.cleanAt.After(now) {
				m.uncleaned = append(m.uncleaned, g)
			}
		}
		slices.SortFunc(m.uncleaned, func(a, b *managed) int { return a.cleanAt.Compare(b.cleanAt) })
	}
	for len(m.uncleaned) > 0 {
		g := m.uncleaned[0]
		m.uncleaned = m.uncleaned[1:]
		if m.groups[g.led.RaftGroup] == g {
			g.cleanAt = time.Time{}
			return g
		}
	}
	return nil
}

// cleanGroup runs a pass. It has the group uploaded again if the store has lost a part of its newest backup.
func (m *Manager) cleanGroup(ctx context.Context, g *managed) {
	limited, cancel := context.WithTimeout(ctx, cleanLimit)
	defer cancel()
	m.mu.Lock()
	cl, uploaded := g.claim, g.newest.Index
	m.mu.Unlock()
	opt := cleanOptions{keep: m.opt.Keep, count: m.opt.Count, led: g.led, groups: m.opt.RaftGroups}
	if g.led.Kind == ident.KindMetadata || g.led.Kind == ident.KindOffsets {
		opt.keep = max(opt.keep, leastKeep)
	}
	var got cleaned
	err := m.marks.usable(limited)
	if err == nil {
		got, err = cl.clean(limited, opt)
	}
	if err == nil {
		err = m.describe(limited, g)
	}
	m.stats.cleaned(got)
	if got.backups+got.objects+got.segments > 0 {
		m.opt.Logger.Info("removed old snapshots from the object store", "group", g.led.Name,
			"snapshots", got.backups, "objects", got.objects, "segments", got.segments, "bytes", got.bytes)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// A store that refuses deletions must not prevent the repair.
	if got.listed && got.newest < uploaded {
		m.opt.Logger.Warn("the object store has lost a part of the newest snapshot", "group", g.led.Name)
		m.loseLocked(g, nil)
	}
	if err == nil {
		m.stats.ok.Store(time.Now().Unix())
		g.cleanAt, g.cleanPause, g.cleanErr = time.Now().Add(cleanEvery), pause{}, nil
		return
	}
	// A pass reads much, so its pauses are longer than those of uploads.
	g.cleanAt = time.Now().Add(time.Minute + 10*g.cleanPause.extend())
	if ctx.Err() == nil && !errors.Is(err, ErrNotLed) {
		g.cleanErr = err
		m.stats.failures.Add(1)
		m.opt.Logger.Warn("could not remove old snapshots from the object store", "group", g.led.Name, "err", err)
	}
}

// removeOldRestorePoints removes the notes of old restore points while this node leads the metadata, until ctx ends.
func (m *Manager) removeOldRestorePoints(ctx context.Context) {
	next := time.Now().Add(restorePointsEvery / 4) // a node that restarts often must get to it, too
	for range task.Every(ctx, time.Minute) {
		if time.Now().Before(next) || m.marks.state().Refused() {
			continue
		}
		if _, leads := m.opt.RaftGroups.LedMetadata(); !leads {
			continue
		}
		next = time.Now().Add(restorePointsEvery)
		limited, cancel := context.WithTimeout(ctx, restorePointsEvery)
		err := m.opt.Cluster.RemoveOldRestorePoints(limited, m.opt.Keep)
		cancel()
		if err != nil && ctx.Err() == nil {
			m.stats.failures.Add(1)
			m.opt.Logger.Warn("could not remove old restore points from the object store", "err", err)
		}
	}
}
