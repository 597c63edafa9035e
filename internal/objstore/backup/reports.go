package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/internal/objstore/stores"
)

// This file keeps the reports of faults in the backup (rule D2 of package scheduler). A command sends its report to each
// node. The node stores it, and asks the leaders of the groups until each has settled it.

// methodRepair asks a leader to repair backups. The request has the age of the report about each group, so the clocks
// do not matter.
var methodRepair = peers.Method[map[ident.RaftGroupID]time.Duration, repairAnswer]{
	Name: "backup.repair", Timeout: 5 * time.Second,
}

type repairAnswer struct {
	Settled []ident.RaftGroupID `json:"settled,omitempty"`
	// Obstacle is the reason why one of the other repairs fails.
	Obstacle string `json:"obstacle,omitempty"`
}

// repairEvery is the interval at which a node with open reports asks the leaders.
const repairEvery = 2 * time.Second

// report is an open report about the backup of a group.
type report struct {
	// Drill is true if only drills have reported the group. Then a good drill ends the report.
	Drill bool `json:"drill,omitempty"`
	// at is the time of the newest report, or of the node's start.
	at time.Time
}

// NoteCorruption implements admin.Backups. The report is durable before it is shown.
func (b *Service) NoteCorruption(groups []ident.RaftGroupID, problem string) (api.CorruptionReport, error) {
	kept, err := b.changeResults(func(r *results) {
		b.addReports(r, groups, false)
		r.Cause = fmt.Sprintf("a check has failed: %.500s", problem)
	})
	return api.CorruptionReport{Suspect: b.suspectNames(&kept)}, err
}

// addReports adds a report about each of the groups that exists. No groups stand for all.
func (b *Service) addReports(r *results, groups []ident.RaftGroupID, drill bool) {
	for p := range b.opt.Metadata.Image().RaftGroups() {
		if len(groups) == 0 || slices.Contains(groups, p.RaftGroup) {
			old, isOpen := r.Reports[p.RaftGroup]
			r.Reports[p.RaftGroup] = report{Drill: drill && (old.Drill || !isOpen), at: time.Now()}
		}
	}
}

func (b *Service) suspectNames(r *results) []string {
	names := []string{}
	for g := range r.Reports {
		names = append(names, b.groupName(g))
	}
	slices.Sort(names)
	return names
}

// showReports puts the backup at risk while this node has open reports.
func (b *Service) showReports(p *api.BackupProgress) {
	r := b.results.Load()
	if len(r.Reports) == 0 {
		return
	}
	p.Suspect = b.suspectNames(r)
	p.CompleteUpTo = time.Time{}
	p.Pending = max(p.Pending, len(r.Reports))
	if p.Problem == "" {
		p.Advice = r.advice()
	}
	text := r.Cause
	if obstacle := b.obstacle.Load(); obstacle != nil && *obstacle != "" {
		text += "; the repair fails: " + *obstacle
	} else if p.Problem != "" {
		text += "; " + p.Problem
	}
	p.Problem = text
}

// advice says what ends the open reports.
func (r *results) advice() string {
	for _, open := range r.Reports {
		if !open.Drill {
			return "the leaders read these backups, and upload the corrupt bytes again; this problem ends when a " +
				"recovery point or 'chronik backup now' has the repair"
		}
	}
	return "a good drill ends this problem: run 'chronik backup drill' on a machine that reaches the object store. " +
		"Meanwhile the leaders check these backups and repair any fault; then a recovery point or " +
		"'chronik backup now' ends it, too"
}

// followReports asks the leaders while reports are open, until ctx ends.
func (b *Service) followReports(ctx context.Context) {
	isOpen := func() bool { return len(b.results.Load().Reports) > 0 }
	for task.Await(ctx, b.noted.Wait, isOpen) == nil && task.Sleep(ctx, repairEvery) {
		asked := b.results.Load().Reports
		settled, obstacle := b.askRepairs(ctx, asked)
		if err := b.endReports(asked, settled); err != nil {
			obstacle = fmt.Sprintf("node %d cannot store its result: %v", b.opt.Node, err)
		}
		b.obstacle.Store(&obstacle)
	}
}

// askRepairs returns the groups that are repaired or deleted, and a reason why others are not.
func (b *Service) askRepairs(
	ctx context.Context, reports map[ident.RaftGroupID]report,
) (settled []ident.RaftGroupID, obstacle string) {
	all, img := slices.Sorted(maps.Keys(reports)), b.opt.Metadata.Image()
	for _, g := range all {
		if img.Deleted(g) {
			settled = append(settled, g)
		}
	}
	request := func(led []ident.RaftGroupID) map[ident.RaftGroupID]time.Duration {
		ages := map[ident.RaftGroupID]time.Duration{}
		for _, g := range led {
			ages[g] = time.Since(reports[g].at)
		}
		return ages
	}
	for _, r := range methodRepair.AskLeaders(ctx, b.opt.Self, all, request) {
		settled = append(settled, r.Answer.Settled...)
		switch {
		case r.Err != nil:
			obstacle = fmt.Sprintf("node %d: %v", r.Node, r.Err)
		case r.Answer.Obstacle != "":
			obstacle = r.Answer.Obstacle
		}
	}
	return settled, obstacle
}

// endReports removes the settled reports, unless newer ones have taken their place.
func (b *Service) endReports(asked map[ident.RaftGroupID]report, settled []ident.RaftGroupID) error {
	if len(settled) == 0 {
		return nil
	}
	_, err := b.changeResults(func(r *results) {
		for _, g := range settled {
			if r.Reports[g].at.Equal(asked[g].at) {
				delete(r.Reports, g)
			}
		}
	})
	return err
}

func (b *Service) serveRepair(_ context.Context, ages map[ident.RaftGroupID]time.Duration) (a repairAnswer, _ error) {
	m, now := b.manager.Load(), time.Now()
	for _, l := range (groups{b}).Led() {
		age, asked := ages[l.RaftGroup]
		if !asked {
			continue
		}
		if m == nil {
			return a, errNoStore
		}
		settled, err := m.Repair(l, now.Add(-max(age, 0)))
		if settled {
			a.Settled = append(a.Settled, l.RaftGroup)
		} else if err != nil {
			reason, _ := stores.Explain(err)
			a.Obstacle = l.Name + ": " + reason
		}
	}
	return a, nil
}

// upload is the Scheduler's Upload. It first passes on this node's report, which a new leader may not have got yet.
func (b *Service) upload(ctx context.Context, l scheduler.Led) (layout.Ref, error) {
	m := b.manager.Load()
	if r, isOpen := b.results.Load().Reports[l.RaftGroup]; isOpen {
		_, _ = m.Repair(l, r.at) // followReports gets the result
	}
	return m.Upload(ctx, l)
}
