package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftgroup/salvage"
)

// Options of Restore.
type Options struct {
	FS      vfs.FS // nil: the operating system's
	Archive *layout.Store
	// From is the cluster in the archive; "": the only one there.
	From string
	// Dir becomes the data directory of node Node. It is empty, or not there.
	Dir  string
	Node ident.NodeID
	// DryRun reads and checks the backups as the real run does, and writes nothing.
	DryRun bool
	// RefuseLoss ends the restore with its report and ErrLoss if the report has Losses. The downloads stay.
	RefuseLoss bool
	// Cluster is the new cluster's id; "": a random one.
	Cluster string
	// At is the time whose state comes back; zero: the newest complete recovery point, and later records that
	// belong to no transaction.
	At time.Time
	// Newest takes the newest backup of each group, so offsets may be ahead of their output. It excludes At.
	Newest bool
	// Waiting gets the temporary errors of the store that the restore waits out, from any goroutine. It may be nil.
	Waiting func(error)
	// AllowOlder takes an older backup of a group that the recovery point of At lacks. Without it, such a recovery point
	// is refused.
	AllowOlder bool
	// Planned gets the size of the chosen backups before they are downloaded.
	// Its error ends the restore. It may be nil.
	Planned func(bytes int64) error
	// ReadOnly replaces the users and ACLs: each client of the new cluster may read everything, and change nothing.
	ReadOnly bool
}

// Restore makes a new cluster of the backups in an object store.
func Restore(ctx context.Context, o Options) (rep *Report, err error) {
	o.FS = cmp.Or(o.FS, vfs.Default)
	o.Archive = o.Archive.Patient(stores.IsTemporary, o.Waiting)
	r := &restorer{o: o, builder: builder{d: &dir{fs: o.FS, path: o.Dir}, node: o.Node}, joint: newJoint()}
	if o.Node <= 0 {
		return nil, &hint.Error{Msg: "whose data directory is it to be?", Hint: "--node-id says it"}
	}
	there, err := r.d.exists(o.Dir)
	if err != nil {
		return nil, err
	}
	if !there && !o.DryRun {
		if err := vfs.MkdirAllSync(o.FS, o.Dir); err != nil {
			return nil, err
		}
	}
	if there || !o.DryRun {
		if r.d.hold, err = identity.Hold(o.FS, o.Dir); err != nil {
			return nil, holdError(o.Dir, err)
		}
		defer func() { err = errors.Join(err, r.d.hold.Close()) }()
		if rep, err := r.d.resume(o.DryRun); rep != nil || err != nil {
			return rep, err
		}
		if err := r.d.checkUnused(); err != nil {
			return nil, err
		}
	}
	r.target = newTarget(r.d)
	if o.DryRun {
		r.target.backup = &backupFS{FS: vfs.NewCrashableMem()}
		r.target.rehearse(r.target.backup)
	}
	rep, err = r.run(ctx)
	if errors.Is(err, bucket.ErrArchived) {
		err = hint.With(err, bucket.ThawAdvice)
	}
	_, ofStore := errors.AsType[layout.StoreError](err)
	switch {
	case o.DryRun || err == nil || errors.Is(err, ErrLoss):
		return rep, err
	case rep == nil && (ofStore || ctx.Err() != nil || !r.downloading): // the next run uses the downloads
		return nil, err
	}
	return rep, r.d.abandon(err, func() error { return r.clearExcept(nil) })
}

// GiveUp removes the downloads of an unfinished restore, so that a node can start in the directory. It reports whether
// there were any. It leaves a directory alone that has an identity, or an announced one.
func GiveUp(fsys vfs.FS, dataDir string) (removed bool, err error) {
	d := &dir{fs: fsys, path: dataDir}
	if begun, err := d.exists(d.built("replicas")); !begun {
		return false, err
	}
	if d.hold, err = identity.Hold(fsys, dataDir); err != nil {
		return false, holdError(dataDir, err)
	}
	defer func() { err = errors.Join(err, d.hold.Close()) }()
	if _, err := d.hold.Identity(); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if _, err := d.hold.Announced(); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	err = d.clear()
	return err == nil, err
}

// clearUnused removes the remains of an earlier attempt, except the replicas whose bytes the downloads can use.
func (r *restorer) clearUnused() error {
	if r.o.DryRun {
		return nil
	}
	r.downloading = true
	used := map[string]bool{}
	for _, p := range r.img.RaftGroupsByImportance()[1:] { // without the metadata
		used[raftgroup.ReplicaDir(r.target.replicas, r.spec(p))] = true
	}
	return r.clearExcept(used)
}

// clearExcept removes the files of an attempt, except some replicas. Their parent stays, so that no node starts.
func (r *restorer) clearExcept(used map[string]bool) error {
	names, err := vfs.List(r.o.FS, r.target.replicas)
	if errors.Is(err, fs.ErrNotExist) { // they are in place
		return nil
	}
	if err != nil {
		return err
	}
	for _, name := range names {
		if dir := path.Join(r.target.replicas, name); !used[dir] {
			if err := r.o.FS.RemoveAll(dir); err != nil {
				return err
			}
		}
	}
	// An attempt that was killed may not have synced the names of the replicas.
	return errors.Join(vfs.SyncDir(r.o.FS, r.target.replicas), r.d.remove("raftlog"))
}

// restorer is one run of Restore.
type restorer struct {
	o Options
	builder
	from *layout.Cluster
	// newest is each group's newest backup that seems whole. chosen has those that are restored.
	newest, chosen map[ident.RaftGroupID]*layout.Manifest
	// incomplete has the last backup of each partition, if objects of it are missing.
	incomplete map[ident.RaftGroupID]*layout.Manifest
	// last describes the backup that a group would get if nothing were corrupt or held back. Its NextOffset is -1 if
	// the manifest cannot be read.
	last map[ident.RaftGroupID]layout.Info
	// recent has the last recovery points, the newest first. With Options.At, it has only that one.
	recent []layout.Recent
	// base is the recovery point that a restore without a time has chosen, or nil. heldBack has the groups that get its
	// state although they have later backups.
	base     *layout.Cover
	heldBack map[ident.RaftGroupID]bool
	// downloading: this run has begun to change the downloads.
	downloading bool
	// recoveryPoint is nil without Options.At.
	recoveryPoint *recoveryPoint
	notes         map[ident.RaftGroupID][]string
	// archived is the first error of a backup that was passed over because it is in an archive class.
	archived error
	// terms are the highest that leaders have had there. New terms lie above them,
	// whether or not the backups can be read.
	terms map[ident.RaftGroupID]ident.Term
	// added are groups that the archived metadata does not name.
	added map[ident.RaftGroupID]bool
	// described has the descriptions of their topics, nil if the store has none.
	described map[metadata.TopicID]*layout.Topic
	joint
}

func (r *restorer) run(ctx context.Context) (*Report, error) {
	if err := r.choose(ctx); err != nil {
		return nil, err
	}
	if !r.o.DryRun {
		if err := r.d.hold.BeginRestore(); err != nil {
			return nil, err
		}
		if err := r.d.clearWaitingNode(); err != nil {
			return nil, err
		}
	}
	cluster := r.begin(r.o.Cluster, Report{
		DataDir: r.o.Dir, Source: r.o.Archive.String(), DryRun: r.o.DryRun, OldCluster: r.from.Name(),
	})
	if name := r.from.Name(); name != layout.ClusterOf(name) {
		r.rep.note("a copy or a snapshot of the cluster's disks has run, and this is its history %s: "+
			"'chronik backup list' shows the others", name)
	}
	if err := r.readRecent(ctx); err != nil {
		return nil, err
	}
	if err := r.list(ctx); err != nil {
		return nil, err
	}
	meta, err := r.openMeta(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = meta.Close() }() // it holds no files
	if r.o.At.IsZero() && !r.o.Newest {
		if err := r.chooseRecent(ctx); err != nil {
			return nil, err
		}
	}
	if err := r.clearUnused(); err != nil {
		return nil, err
	}
	if err := r.announceSize(); err != nil {
		return nil, err
	}
	r.raiseTerms()
	if err := r.restoreGroups(ctx, meta); err != nil {
		return nil, err
	}
	r.findBehind()
	r.findLosses()
	r.noteJoint()
	r.noteRecoveryPoint()
	r.completeReport()
	if r.o.RefuseLoss && len(r.rep.Losses) > 0 {
		return r.rep, ErrLoss
	}
	if r.o.DryRun {
		return r.rep, r.checkRoom()
	}
	conf := map[ident.RaftGroupID]uint64{}
	for i := range r.rep.RaftGroups {
		conf[r.rep.RaftGroups[i].id] = r.rep.RaftGroups[i].conf
	}
	if r.o.ReadOnly {
		r.img = r.img.ReadOnly()
	}
	return r.rep, r.install(cluster, meta, conf)
}

// announceSize calls Options.Planned.
func (r *restorer) announceSize() error {
	if r.o.Planned == nil {
		return nil
	}
	var bytes int64
	for p := range r.img.RaftGroups() {
		if m := r.firstChoice(p.RaftGroup); m != nil {
			bytes += m.Bytes()
		}
	}
	return r.o.Planned(bytes)
}

// restoreGroups makes the replicas and their rows. The coordinators of transactions have the outcomes for the
// participants, and the partitions have the limits for the offsets. That gives the order.
func (r *restorer) restoreGroups(ctx context.Context, meta *salvage.Loaded) error {
	survivors := r.img.RaftGroupsByImportance()
	for _, p := range survivors {
		r.rep.RaftGroups = append(r.rep.RaftGroups, *r.describe(p))
	}
	for _, kind := range []ident.RaftGroupKind{
		ident.KindMetadata, ident.KindTxn, ident.KindPartition, ident.KindOffsets,
	} {
		for i, p := range survivors {
			if p.Kind != kind {
				continue
			}
			g := &r.rep.RaftGroups[i]
			g.Notes = append(g.Notes, r.notes[p.RaftGroup]...)
			if r.added[p.RaftGroup] {
				g.remark("put back: the archived metadata is older%s", r.lackedSettings(p))
			}
			if kind == ident.KindMetadata {
				r.describeBackup(g, r.chosen[p.RaftGroup])
				_, term := meta.Point()
				g.NewTerm, g.conf = uint64(term), meta.Generation
			} else if err := r.restoreGroup(ctx, p, g); err != nil {
				return fmt.Errorf("%s: %w", p.Name(), err)
			}
		}
	}
	return nil
}

// openMeta loads the archived metadata into memory, and chooses the backups of all groups.
func (r *restorer) openMeta(ctx context.Context) (*salvage.Loaded, error) {
	r.chosen = maps.Clone(r.newest)
	l, img, err := r.loadMeta(ctx)
	if err != nil {
		return nil, err
	}
	if r.o.At.IsZero() {
		if img, err = r.withFound(ctx, img); err != nil {
			return nil, errors.Join(err, l.Close())
		}
		r.plan(img, l)
		return l, nil
	}
	_ = l.Close() // it holds no files
	if err := r.chooseRecoveryPoint(ctx, img); err != nil {
		return nil, err
	}
	l, past, err := r.loadMeta(ctx)
	if err != nil {
		return nil, err
	}
	// Rule P3: no groups are added.
	r.plan(past.WithNewest(img, slices.Max(slices.Collect(maps.Keys(r.terms)))+1), l)
	return l, nil
}

// loadMeta loads the chosen backup of the metadata, or the one that takes its place.
func (r *restorer) loadMeta(ctx context.Context) (*salvage.Loaded, *metadata.Image, error) {
	chosen := r.chosen[ident.MetaRaftGroup]
	l, err := r.loadBest(ctx, chosen, func(from *layout.Cluster, m *layout.Manifest) (*loaded, error) {
		scratch := vfs.NewScratch(r.o.FS)
		if err := from.Download(ctx, m, scratch, salvage.Dir("/meta")); err != nil {
			return nil, err
		}
		l, err := salvage.LoadStaged(r.term(m),
			salvage.LoadOptions{FS: scratch, Dir: "/meta", Open: r.target.openers.of(ident.KindMetadata)})
		return &loaded{Loaded: l, m: m}, err
	})
	if errors.Is(err, layout.ErrNoBackup) {
		return nil, nil, &hint.Error{
			Msg:  "the archive has no metadata",
			Err:  err,
			Hint: "without it nothing says which topics there were; choose another cluster or archive",
		}
	}
	if err != nil {
		return nil, nil, err
	}
	r.chosen[ident.MetaRaftGroup] = l.m
	return l.Loaded, l.SM.(*metadata.StateMachine).Image(), nil
}

// withFound adds the groups that are younger than the Image.
func (r *restorer) withFound(ctx context.Context, img *metadata.Image) (*metadata.Image, error) {
	var found []metadata.Found
	r.described = map[metadata.TopicID]*layout.Topic{}
	for _, g := range slices.Sorted(maps.Keys(r.newest)) {
		m := r.newest[g]
		if img.Partition(g) == nil {
			f := metadata.Found{RaftGroup: g, Topic: m.Topic, Partition: m.Partition, Kind: m.Kind}
			if err := f.TopicID.UnmarshalText([]byte(m.TopicID)); err != nil {
				f.TopicID = metadata.TopicID{} // WithFound then reports it as missing
			}
			if _, asked := r.described[f.TopicID]; !asked && g >= img.NextRaftGroup && !f.TopicID.IsZero() {
				d, err := r.from.Description(ctx, m.TopicID)
				if err != nil && !isCorruption(err) {
					return nil, err
				}
				r.described[f.TopicID] = d
			}
			if d := r.described[f.TopicID]; d != nil {
				f.Configs = d.Configs
			}
			found = append(found, f)
		}
	}
	whole, left := img.WithFound(found)
	r.added = map[ident.RaftGroupID]bool{}
	for p := range whole.RaftGroups() {
		r.added[p.RaftGroup] = img.Partition(p.RaftGroup) == nil
	}
	byReason := map[string][]string{}
	for _, g := range slices.Sorted(maps.Keys(left)) {
		m := r.newest[g]
		why := left[g]
		if whole.Topic(m.Topic) != nil {
			why += "; a later topic of this name is restored"
		}
		name := cmp.Or(m.Name, fmt.Sprintf("group %d", g))
		byReason[why] = append(byReason[why], fmt.Sprintf("%s up to offset %d", name, m.NextOffset))
	}
	for _, why := range slices.Sorted(maps.Keys(byReason)) {
		r.rep.noteLeftOut(byReason[why], why)
	}
	if len(left) > 0 {
		r.rep.note("deleted topics can be restored when the new cluster "+
			"runs: 'chronik backup list --from \"%s\" --cluster %s' lists them",
			r.o.Archive, r.from.Name())
	}
	return whole, nil
}

// lackedSettings names the properties that the topic of a group that was put back has lost.
func (r *restorer) lackedSettings(p *metadata.Partition) string {
	t, d := r.img.TopicByID(p.TopicID), r.described[p.TopicID]
	switch {
	case t == nil:
		return ""
	case d == nil:
		return "; its settings and its number of replicas may be the defaults"
	}
	lacked := []string{"its number of replicas"}
	if int(d.Partitions) > len(t.Partitions) {
		lacked = append(lacked, fmt.Sprintf("its %d partitions", d.Partitions))
	}
	for _, name := range slices.Sorted(maps.Keys(d.Configs)) {
		if t.Configs[name] != d.Configs[name] {
			lacked = append(lacked, name+"="+d.Configs[name])
		}
	}
	return "; the topic has the settings that the store describes, but may lack " + strings.Join(lacked, ", ")
}

// term is the highest known of the backup's group.
func (r *restorer) term(m *layout.Manifest) ident.Term {
	return max(m.Term, m.LeaderTerm, r.terms[m.RaftGroup])
}

// describeBackup fills in the values of the backup that a group keeps.
func (r *restorer) describeBackup(g *RaftGroup, m *layout.Manifest) {
	g.Outcome, g.At = Kept, r.reach(g.id, m)
	g.HeldBack = r.heldBack[g.id] && m.Index == r.base.RaftGroups[g.id]
	if r.recoveryPoint != nil {
		r.describeAtRecoveryPoint(g, m)
	}
	g.FromIndex = uint64(m.Index)
	g.ToIndex = uint64(m.Index)
	g.KnownCommit = uint64(m.Index)
	g.Term = uint64(r.term(m))
	g.LogStart, g.NextOffset, g.BackupEnd = m.LogStartOffset, m.NextOffset, m.NextOffset
}

// restoreGroup makes the group's replica of its chosen backup, or of an older one if that is corrupt.
func (r *restorer) restoreGroup(ctx context.Context, p *metadata.Partition, g *RaftGroup) error {
	spec := r.spec(p)
	m := r.firstChoice(p.RaftGroup)
	switch {
	case m == nil && r.recoveryPoint.wasEmpty(p.RaftGroup):
		g.Outcome, g.At = Kept, r.recoveryPoint.At
	case m == nil && r.heldBack[p.RaftGroup]:
		g.Outcome, g.At = Kept, r.base.At
		g.HeldBack = true
	case m == nil && len(r.notes[p.RaftGroup]) > 0:
		g.Outcome = Corrupt
		g.note("no backup of it can be used")
	case m == nil:
		g.remark("no backup of it: its data is lost")
	}
	if m == nil {
		return r.startEmpty(p, g, r.terms[p.RaftGroup])
	}
	known := len(r.notes[p.RaftGroup])
	l, err := r.loadBest(ctx, m, func(from *layout.Cluster, m *layout.Manifest) (*loaded, error) {
		return r.openReplica(ctx, spec, from, m)
	})
	g.Notes = slices.Concat(r.notes[p.RaftGroup], g.Notes[known:])
	if errors.Is(err, layout.ErrNoBackup) && !r.exact() {
		g.Outcome = Corrupt
		g.note("%v", err)
		return r.startEmpty(p, g, r.terms[p.RaftGroup])
	}
	if err != nil {
		return err
	}
	m = l.m
	r.target.needed += m.Bytes()
	r.keepCorruption(g, l.bad)
	r.describeBackup(g, m)
	if err := r.adapt(ctx, p, m, l.Loaded); err != nil {
		return errors.Join(err, l.Close())
	}
	if err := r.save(spec, g, l.Loaded); err != nil || g.RemoteSegments == 0 {
		return err
	}
	return r.checkRemote(ctx, p, g, m)
}

// startEmpty makes the replica of a group without a backup.
func (r *restorer) startEmpty(p *metadata.Partition, g *RaftGroup, term ident.Term) error {
	r.setEnd(p, 0)
	if err := r.target.clean(r.spec(p)); err != nil {
		return err
	}
	return r.fresh(r.spec(p), g, term)
}
