package restore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
)

// recoveryPoint is the past that a restore brings back.
type recoveryPoint struct {
	*layout.Cover
	// newest is the newest metadata of the old cluster.
	newest *metadata.Image
}

// wasEmpty reports whether a group had no state at the recovery point. m may be nil.
func (m *recoveryPoint) wasEmpty(g ident.RaftGroupID) bool {
	return m != nil && m.Covers(g) && m.RaftGroups[g] == 0
}

// describeAtRecoveryPoint says how the backup that a group keeps differs from the recovery point.
func (r *restorer) describeAtRecoveryPoint(g *RaftGroup, kept *layout.Manifest) {
	date := layout.RecoveryPointText(kept.CreatedAt)
	switch index, named := r.recoveryPoint.RaftGroups[g.id]; {
	case !named || kept.Index < index:
		g.note("the recovery point lacks it; it has the older state of %s", date)
	case kept.Index > index && kept.CreatedAt.After(r.recoveryPoint.At):
		g.remark("its past was removed from the store; it has the later state of %s", date)
		r.rep.harm(g, g.Notes[len(g.Notes)-1])
	default:
		g.At = r.recoveryPoint.At
	}
}

// backupOrSuccessor returns the backup of a group at a recovery point. 'chronik backup forget' must not spoil that point
// for other topics. So a partition without any backup up to then gets its first later one, or nil if its whole folder
// is gone.
func (r *restorer) backupOrSuccessor(
	ctx context.Context, cv *layout.Cover, p *metadata.Partition,
) (*layout.Manifest, error) {
	g := p.RaftGroup
	m, missing := cv.Backup(ctx, g)
	if !errors.Is(missing, layout.ErrNoBackup) || p.Kind != ident.KindPartition || !cv.Covers(g) {
		return m, missing
	}
	refs, err := r.from.Backups(ctx, g)
	switch {
	case err != nil:
		return nil, err
	case len(refs) == 0 && r.terms[g] == 0:
		return nil, nil
	case len(refs) > 0 && refs[len(refs)-1].Index > cv.RaftGroups[g]:
		return r.from.Manifest(ctx, refs[len(refs)-1])
	}
	return nil, missing
}

// exact reports whether each group must have the state of the recovery point.
func (r *restorer) exact() bool { return r.recoveryPoint != nil && !r.o.AllowOlder }

const olderHint = "choose another recovery point; or --allow-older takes the older backups of these partitions, " +
	"which may split transactions"

// corruptRecoveryPoint is the error for corruption that only the download has found.
func corruptRecoveryPoint(err error) error {
	return &hint.Error{Msg: "the backup of this recovery point cannot be used", Err: err, Hint: olderHint}
}

// chooseRecoveryPoint finds the recovery point of Options.At, and chooses its backups.
func (r *restorer) chooseRecoveryPoint(ctx context.Context, newest *metadata.Image) error {
	s := &search{restorer: r}
	cv, err := r.from.ChooseRecoveryPoint(ctx, r.o.At, s.lacks)
	uncovered, _ := errors.AsType[*layout.UncoveredError](err)
	switch {
	case errors.Is(err, layout.ErrNoRecoveryPoints):
		return hint.With(err, cmp.Or(r.from.EarlierFolder(ctx, r.o.At),
			"without --at, the command restores the last state"))
	case uncovered != nil && uncovered.Cover == nil:
		return hint.With(err, cmp.Or(r.from.EarlierFolder(ctx, r.o.At),
			"'chronik backup list --cluster "+r.from.ID()+"' shows all recovery points"))
	case uncovered != nil && !r.o.AllowOlder:
		return hint.With(err, olderHint)
	case uncovered != nil:
		cv = uncovered.Cover
	case err != nil:
		return err
	}
	r.recoveryPoint, r.rep.At = &recoveryPoint{Cover: cv, newest: newest}, cv.At
	for _, note := range r.notes[ident.MetaRaftGroup] {
		r.rep.note("newer users and ACLs may be missing: %s: %s", metadata.MetaTopic, note)
	}
	clear(r.notes) // corruption of later backups has no effect
	clear(r.last)
	r.recent = []layout.Recent{{Cover: cv}}
	if uncovered != nil {
		return r.chooseOlder(ctx)
	}
	r.chosen = s.found
	for g, m := range r.chosen {
		if m != nil {
			r.last[g] = m.Info
		}
	}
	return nil
}

// chooseOlder chooses for each group its backup of the recovery point, or else the newest one before it that seems
// whole.
func (r *restorer) chooseOlder(ctx context.Context) error {
	r.chosen = map[ident.RaftGroupID]*layout.Manifest{}
	for g := range r.terms {
		m, err := r.recoveryPoint.Backup(ctx, g)
		if p := r.recoveryPoint.newest.Partition(g); p != nil && isCorruption(err) {
			m, err = r.backupOrSuccessor(ctx, r.recoveryPoint.Cover, p)
		}
		if err == nil && m != nil {
			r.last[g] = m.Info
		}
		if isCorruption(err) {
			m, err = r.from.BackupAt(ctx, g, r.recoveryPoint.At)
		}
		if err == nil && m != nil {
			m, err = r.tryFrom(ctx, m, func(m *layout.Manifest) error { return r.from.Check(ctx, m) })
		}
		if err == nil {
			r.chosen[g] = m
		} else if !isCorruption(err) {
			return err
		}
	}
	return nil
}

// search looks for a recovery point that has all groups of its metadata.
type search struct {
	*restorer
	// found has the backups of the last recovery point that lacks has accepted; nil for an empty group.
	found map[ident.RaftGroupID]*layout.Manifest
	// corrupt has the groups whose backups of an earlier call could not be used. Neighbouring recovery points share
	// objects, so these groups are checked first, and most calls need no more requests.
	corrupt []ident.RaftGroupID
}

// lacks implements layout.Lacks.
func (s *search) lacks(ctx context.Context, cv *layout.Cover) ([]string, error) {
	img, err := s.image(ctx, cv)
	if isCorruption(err) {
		return []string{metadata.MetaTopic}, nil
	}
	if err != nil {
		return nil, err
	}
	var missing []string
	var suspects []*metadata.Partition
	all := img.RaftGroupsByImportance()
	for _, p := range all {
		if !cv.Covers(p.RaftGroup) {
			missing = append(missing, p.Name())
		} else if slices.Contains(s.corrupt, p.RaftGroup) {
			suspects = append(suspects, p)
		}
	}
	if len(missing) > 0 {
		return missing, nil
	}
	if missing, err := s.check(ctx, cv, suspects); err != nil || len(missing) > 0 {
		return missing, err
	}
	return s.check(ctx, cv, all)
}

// check fills found, and returns the names of the groups whose manifests or objects are gone.
func (s *search) check(ctx context.Context, cv *layout.Cover, groups []*metadata.Partition) ([]string, error) {
	s.found = map[ident.RaftGroupID]*layout.Manifest{}
	var missing []string
	for _, p := range groups {
		m, err := s.backupOrSuccessor(ctx, cv, p)
		if err == nil && m != nil {
			err = s.from.Check(ctx, m)
		}
		switch {
		case isCorruption(err):
			missing, s.corrupt = append(missing, p.Name()), append(s.corrupt, p.RaftGroup)
		case err != nil:
			return nil, err
		}
		s.found[p.RaftGroup] = m
	}
	return missing, nil
}

// image reads the metadata of a recovery point.
func (s *search) image(ctx context.Context, cv *layout.Cover) (*metadata.Image, error) {
	m, err := cv.Backup(ctx, ident.MetaRaftGroup)
	if err != nil {
		return nil, err
	}
	if m == nil {
		return nil, layout.ErrNoBackup
	}
	blob, err := s.from.State(ctx, m)
	if err != nil {
		return nil, err
	}
	return metadata.ReadImage(bytes.NewReader(blob))
}

// findBehind names the groups that may be older than the rest of a restore without a time. The date of a
// backup does not show that, because an idle group has an old one, too.
func (r *restorer) findBehind() {
	if r.recoveryPoint != nil || len(r.recent) == 0 {
		return
	}
	newest := r.recent[0]
	for i := range r.rep.RaftGroups {
		if g := &r.rep.RaftGroups[i]; g.Outcome == Kept && !newest.Covers(g.id) && g.At.Before(newest.At) {
			r.rep.Behind = append(r.rep.Behind, g.RaftGroup)
		}
	}
}

// noteRecoveryPoint reports the topics that are left out, and the parts of the new cluster that will leave the recovery
// point by themselves.
func (r *restorer) noteRecoveryPoint() {
	if r.recoveryPoint == nil {
		return
	}
	later := map[string]bool{}
	for t := range r.recoveryPoint.newest.Topics() {
		if old := r.img.TopicByID(t.ID); old == nil || len(old.Partitions) < len(t.Partitions) {
			later[t.Name] = true
		}
	}
	if len(later) > 0 {
		r.rep.note("left out, because they were created after the recovery point: topics or partitions of %s",
			strings.Join(slices.Sorted(maps.Keys(later)), ", "))
	}
	for _, m := range r.img.Mirrors() {
		if slices.ContainsFunc(r.img.MirroredTopics(m.Name), func(t *metadata.Topic) bool {
			return t.Mirroring.Live()
		}) {
			r.rep.note("mirror %s goes on copying from %s, also if it was promoted later: 'chronik mirror failover' "+
				"ends that", m.Name, strings.Join(m.From, ","))
		}
	}
}
