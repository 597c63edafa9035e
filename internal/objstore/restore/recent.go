package restore

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/txnmarker"
)

// This file chooses the backups of a restore without a time, and dates backups.

const (
	// pointsTried is the number of complete recovery points among which a restore looks for one whose offsets fit.
	pointsTried = 3
	// statesAtOnce is the number of groups whose states are read at the same time.
	statesAtOnce = 8
)

// readRecent reads the last recovery points. It runs before the backups are listed, so the listing has all that the
// notes name, also while the old cluster runs.
func (r *restorer) readRecent(ctx context.Context) (err error) {
	if !r.o.At.IsZero() {
		return nil
	}
	r.recent, err = r.from.RecentRecoveryPoints(ctx, pointsTried)
	if err == nil || ctx.Err() != nil || stores.IsTemporary(err) {
		return err
	}
	// The backups need no notes.
	r.rep.note("some partitions may be older than the rest, because the recovery points cannot be read: %v", err)
	return nil
}

// chooseRecent takes the newest complete recovery point whose offsets fit, or else the newest complete one. It never
// goes back beyond a backup on request. Without a complete recovery point, each group keeps its newest backup.
func (r *restorer) chooseRecent(ctx context.Context) error {
	var first, best *selection
	for _, point := range r.recent {
		if !r.isComplete(point) {
			continue
		}
		s, err := r.selectAt(ctx, point.Cover)
		if err != nil {
			return err
		}
		if first == nil {
			first, best = s, s
		}
		if s.agreement.offsetsFit() {
			best = s
			break
		}
		if point.Requested {
			break
		}
	}
	if best == nil {
		return nil
	}
	if best != first {
		r.rep.note("the recovery point %s is skipped, because its offsets may not fit its records",
			layout.RecoveryPointText(first.point.At))
	}
	r.base, r.heldBack = best.point, best.heldBack
	r.rep.OffsetsAt = best.point.At
	maps.Copy(r.chosen, best.backups)
	return r.noteYoungGroups(ctx, best.agreement)
}

// noteYoungGroups names the groups that have offsets only in the backups after the chosen recovery point.
func (r *restorer) noteYoungGroups(ctx context.Context, chosen *agreement) error {
	var young []string
	for _, p := range r.img.Coordinators {
		if !r.heldBack[p.RaftGroup] {
			continue
		}
		blob, err := r.from.State(ctx, r.newest[p.RaftGroup])
		if err != nil && !isCorruption(err) {
			return err
		}
		later, _ := group.ReadLastCommits(blob) // the restore does not need this backup
		for c := range later {
			if _, known := chosen.commits[p.RaftGroup][c]; !known && c.Pending.IsZero() {
				young = append(young, c.Group)
			}
		}
	}
	if len(young) > 0 {
		r.rep.note("these groups had no offsets at the recovery point, and begin like new ones, perhaps at the end "+
			"of their topics: %s", strings.Join(sortedSet(young), ", "))
	}
	return nil
}

// isComplete reports whether a recovery point lacks only groups that were created after it. These have higher ids.
func (r *restorer) isComplete(point layout.Recent) bool {
	if !point.Complete {
		return false
	}
	last := slices.Max(slices.Collect(maps.Keys(point.RaftGroups)))
	for p := range r.img.RaftGroups() {
		if p.RaftGroup < last && !point.Covers(p.RaftGroup) {
			return false
		}
	}
	return true
}

// selection is the choice that belongs to a recovery point.
type selection struct {
	point *layout.Cover

	mu sync.Mutex
	// heldBack has the groups that get the state of the recovery point although they have a later backup. backups has
	// that state, unless it is corrupt; nil for an empty group.
	heldBack  map[ident.RaftGroupID]bool
	backups   map[ident.RaftGroupID]*layout.Manifest
	agreement *agreement
}

func (r *restorer) selectAt(ctx context.Context, point *layout.Cover) (*selection, error) {
	s := &selection{
		point: point, heldBack: map[ident.RaftGroupID]bool{}, backups: map[ident.RaftGroupID]*layout.Manifest{},
		agreement: newAgreement(r.img),
	}
	groups := r.img.RaftGroupsByImportance()[1:] // the metadata is always the newest
	return s, task.Each(len(groups), statesAtOnce, func(i int) (err error) {
		switch p := groups[i]; {
		case r.newest[p.RaftGroup] == nil || r.newest[p.RaftGroup].Index < point.RaftGroups[p.RaftGroup]:
		case p.Kind == ident.KindPartition:
			err = r.selectPartition(ctx, s, p)
		default:
			err = r.selectShard(ctx, s, p)
		}
		if isCorruption(err) || errors.Is(err, partition.ErrCorrupt) { // the download finds it again, and reports it
			return nil
		}
		return err
	})
}

// backupAt returns the backup of a group at a complete recovery point. It is nil if the group had no state then.
func (r *restorer) backupAt(ctx context.Context, point *layout.Cover, g ident.RaftGroupID) (*layout.Manifest, error) {
	switch point.RaftGroups[g] {
	case 0:
		return nil, nil
	case r.newest[g].Index:
		return r.newest[g], nil
	}
	return r.from.BackupOf(ctx, g, point.RaftGroups[g])
}

// selectShard gives a shard of offsets or of transactions its state of the recovery point.
func (r *restorer) selectShard(ctx context.Context, s *selection, p *metadata.Partition) error {
	g := p.RaftGroup
	m, err := r.backupAt(ctx, s.point, g)
	var blob []byte
	if err == nil && m != nil {
		blob, err = r.from.State(ctx, m)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heldBack[g] = m != r.newest[g]
	if err != nil {
		return err
	}
	s.backups[g] = m
	if m == nil {
		return nil
	}
	if sm, err := r.target.openers.of(p.Kind)(nil, "", blob, nil); err == nil { // else the download reports it
		s.agreement.add(p, sm)
		r.dateCommits(s.agreement, m)
	}
	return nil
}

// selectPartition leaves a partition its newest backup, unless that has transactions from after the recovery point.
func (r *restorer) selectPartition(ctx context.Context, s *selection, p *metadata.Partition) error {
	g := p.RaftGroup
	m := r.newest[g]
	progress, err := r.transactionsIn(ctx, m)
	if err != nil {
		return err
	}
	// A clone or a mirrored topic that is younger than the recovery point has records that are older.
	isYoungCopy := !s.point.Covers(g) && p.FirstTerm > 0
	if len(progress) > 0 && m.Index != s.point.RaftGroups[g] && !isYoungCopy {
		earlier, err := r.backupAt(ctx, s.point, g)
		if err != nil {
			return err
		}
		before, err := r.transactionsIn(ctx, earlier)
		if err != nil {
			return err
		}
		if !maps.Equal(before, progress) {
			m, progress = earlier, before
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backups[g] = m
	s.heldBack[g] = m != r.newest[g]
	s.agreement.progress[g] = progress
	s.agreement.reach[g] = r.reach(g, m)
	return nil
}

// transactionsIn reads the producers in the backup of a partition, which may be nil.
func (r *restorer) transactionsIn(ctx context.Context, m *layout.Manifest) (map[int64]txnmarker.Progress, error) {
	if m == nil || len(r.img.TxnCoordinators) == 0 {
		return map[int64]txnmarker.Progress{}, nil
	}
	blob, err := r.from.State(ctx, m)
	if err != nil {
		return nil, err
	}
	return partition.ReadTransactions(blob)
}

// reach returns the time up to which a backup has all changes of its group. That of an idle group is older, and has
// the state of later recovery points. m is nil for an empty state. The time is zero if it is unknown.
func (r *restorer) reach(g ident.RaftGroupID, m *layout.Manifest) time.Time {
	var info layout.Info
	if m != nil {
		info = m.Info
	}
	for _, point := range r.recent {
		index, named := point.RaftGroups[g]
		if (named || point.Complete) && index <= info.Index && point.At.After(info.CreatedAt) {
			return point.At
		}
	}
	return info.CreatedAt
}

// dateCommits tells an agreement when the backup of a shard was captured.
func (r *restorer) dateCommits(a *agreement, m *layout.Manifest) {
	for _, point := range r.recent {
		if point.Requested && point.RaftGroups[m.RaftGroup] >= m.Index {
			a.limitCommits(m.RaftGroup, point.At, 0)
			return
		}
	}
	a.limitCommits(m.RaftGroup, m.CreatedAt, layout.MaxLate)
}
