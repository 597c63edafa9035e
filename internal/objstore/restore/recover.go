package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/raft/raftlog"
)

// RecoverOptions of Recover.
type RecoverOptions struct {
	FS vfs.FS // nil: the operating system's
	// Dir is the data directory of a node that does not run.
	Dir string
	// DryRun only reports. It writes no more than a start would.
	DryRun bool
	// RefuseLoss ends the recovery with its report and ErrLoss if the report has Losses. Dir stays as it was.
	RefuseLoss bool
	// Cluster is the new cluster's id; "": a random one.
	Cluster string
	// Staging makes a staging cluster of a copy (decision 65). The result of a staging cluster is always one.
	Staging bool
	// LogDir is the setting raftlog.dir. With Staging, a raftlog outside of Dir must be there.
	LogDir string
	Log    *slog.Logger
}

const tryAnother = "try another survivor's data directory, or 'chronik backup restore'"

// Recover makes a new cluster of a survivor's data directory.
func Recover(ctx context.Context, o RecoverOptions) (rep *Report, err error) {
	o.FS = cmp.Or(o.FS, vfs.Default)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	hold, err := identity.Hold(o.FS, o.Dir)
	if err != nil {
		return nil, holdError(o.Dir, err)
	}
	defer func() { err = errors.Join(err, hold.Close()) }()
	d := &dir{fs: o.FS, path: o.Dir, hold: hold}
	if next, err := hold.Announced(); err == nil && o.Staging && !ident.IsStaging(next.Cluster) {
		return nil, errNotStaging
	}
	if rep, err := d.resume(o.DryRun); rep != nil || err != nil {
		return rep, err
	}
	id, err := hold.Identity()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &hint.Error{
			Msg: o.Dir + " is not a data directory",
			Hint: "--data-dir names the data directory of a node that survived; 'chronik backup restore' needs " +
				"none",
		}
	case errors.Is(err, identity.ErrCorrupt):
		return nil, hint.With(err, tryAnother)
	case err != nil:
		return nil, err
	case id.State != identity.Member && id.Cluster == "":
		return nil, &hint.Error{
			Msg:  fmt.Sprintf("%s is a data directory that is %s: it has no data of a cluster", o.Dir, id.State),
			Hint: "choose a node that was a member and kept its disk",
		}
	}
	if err := d.free(id.DirectoryID); err != nil {
		return nil, err
	}
	if o.Staging {
		if err := hold.CheckCopiedLog(o.LogDir); err != nil {
			return nil, err
		}
	}
	r := &recoverer{o: o, id: id, builder: builder{d: d, node: id.Node, target: newTarget(d)}}
	if o.DryRun {
		r.target.rehearse(o.FS)
	}
	logs, loss, err := r.openLogs()
	if err == nil {
		rep, err = r.run(ctx, logs, loss)
		err = r.finished(err)
	}
	for _, log := range slices.Concat(logs, r.formerLogs) {
		err = errors.Join(err, log.Close())
	}
	return rep, err
}

// renewed reports whether a start gave the data directory a new identity, because its raftlog was missing or it was a
// copy. The data directory still has its old data.
func (r *recoverer) renewed() bool { return r.id.State != identity.Member }

// openLogs opens the raftlog. For a data directory that was renewed, it opens the logs that starts put aside, because
// its own is new. If none can be read, loss is the reason.
func (r *recoverer) openLogs() (logs []*raftlog.Log, loss, err error) {
	names, err := r.logNames()
	if err != nil {
		return nil, nil, err
	}
	loss = errors.New("a start found none and gave the data directory a new identity")
	for _, name := range slices.Sorted(maps.Keys(names)) {
		log, err := raftlog.OpenReadOnly(raftlog.Options{
			FS: r.o.FS, Dir: name, Root: r.o.Dir, DirectoryID: names[name], Logger: r.o.Log,
		})
		switch {
		case err == nil:
			logs = append(logs, log)
		case errors.Is(err, raftlog.ErrMissing) || errors.Is(err, raftlog.ErrForeign) ||
			errors.Is(err, raftlog.ErrCorrupt):
			loss = err
		default:
			return logs, nil, &hint.Error{
				Msg: "the raftlog of " + r.o.Dir + " cannot be opened", Err: err,
				Hint: tryAnother,
			}
		}
	}
	if len(logs) > 0 {
		loss = nil
	}
	return logs, loss, nil
}

// logNames returns the directories of raftlogs, and whose they should be.
func (r *recoverer) logNames() (_ map[string]ident.DirectoryID, err error) {
	if r.outside, err = r.d.hold.OutsideLogs(); err != nil {
		return nil, err
	}
	if r.renewed() {
		return r.formerLogNames()
	}
	own := r.id.DirectoryID
	return map[string]ident.DirectoryID{cmp.Or(r.outside[own], r.d.join("raftlog")): own}, nil
}

// finished removes the files of a failed run.
func (r *recoverer) finished(err error) error {
	if r.o.DryRun {
		return err
	}
	return r.d.abandon(err, r.d.clear)
}

func holdError(dir string, err error) error {
	switch {
	case errors.Is(err, identity.ErrInUse):
		return &hint.Error{
			Msg:  "cannot open the data directory",
			Err:  err,
			Hint: "stop the node first: this works on the files of a node that does not run",
		}
	case errors.Is(err, fs.ErrNotExist):
		return &hint.Error{Msg: "there is no data directory " + dir, Hint: "--data-dir names it"}
	default:
		return err
	}
}

// resume finishes an interrupted run that had announced its result; nil if there is none.
func (d *dir) resume(dry bool) (*Report, error) {
	id, err := d.hold.Announced()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	}
	rep := &Report{
		DataDir:        d.path,
		Source:         d.path,
		Node:           int32(id.Node),
		DryRun:         dry,
		Resumed:        true,
		Staging:        ident.IsStaging(id.Cluster),
		NewCluster:     id.Cluster,
		NewDirectoryID: id.DirectoryID.String(),
		RaftGroups:     []RaftGroup{},
		Nodes:          []int32{},
	}
	if old, err := d.hold.Identity(); err == nil {
		rep.OldCluster, rep.OldDirectoryID = old.Cluster, old.DirectoryID.String()
	}
	if dry {
		return rep, nil
	}
	rep.Aside, err = d.finish()
	return rep, err
}

// recoverer is one run of Recover.
type recoverer struct {
	o  RecoverOptions
	id identity.Identity
	builder

	remains map[ident.RaftGroupID][]*salvage.Remains // the best first
	// outside has the logs in raftlog.dir, and formerLogs those that formerRemains has opened.
	outside    map[ident.DirectoryID]string
	formerLogs []*raftlog.Log
}

// run does the work. Without a log, whose loss is why, each group ends at its checkpoint.
func (r *recoverer) run(ctx context.Context, logs []*raftlog.Log, loss error) (*Report, error) {
	cluster := r.begin(r.o.Cluster, Report{
		DataDir: r.o.Dir, Source: r.o.Dir, DryRun: r.o.DryRun, OldCluster: r.id.Cluster,
		OldDirectoryID: r.id.DirectoryID.String(), Staging: r.o.Staging || ident.IsStaging(r.id.Cluster),
	})
	if !r.o.DryRun {
		if err := r.d.clear(); err != nil {
			return nil, err
		}
	}
	if loss != nil {
		r.rep.note("without the raftlog every group ends at its checkpoint; what came after it is lost: %v", loss)
	}
	if err := r.survey(logs); err != nil {
		return nil, err
	}
	meta, err := r.openMeta()
	if err != nil {
		return nil, err
	}
	defer func() { _ = meta.Close() }() // it holds no files
	r.nameRemains()
	conf := map[ident.RaftGroupID]uint64{}
	for _, p := range slices.Backward(r.img.RaftGroupsByImportance()) { // the partitions first, for limitOffsets
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		g := r.describe(p)
		if p.RaftGroup != ident.MetaRaftGroup {
			if err := r.recoverGroup(p, g); err != nil {
				return nil, fmt.Errorf("%s: %w", p.Name(), err)
			}
			conf[p.RaftGroup] = g.conf
			r.findLoss(g, loss != nil)
		}
		r.rep.RaftGroups = append(r.rep.RaftGroups, *g)
	}
	slices.Reverse(r.rep.RaftGroups)
	conf[ident.MetaRaftGroup] = meta.Generation
	r.reportMeta(meta)
	r.noteDeleted()
	r.completeReport()
	if r.o.RefuseLoss && len(r.rep.Losses) > 0 {
		return r.rep, ErrLoss
	}
	if r.o.DryRun {
		return r.rep, r.checkRoom()
	}
	return r.rep, r.install(cluster, meta, conf)
}

// survey lists the remains of each group, the most advanced replica first. Replicas that are in no log, of a data
// directory without one, are found by their files.
func (r *recoverer) survey(logs []*raftlog.Log) error {
	r.remains = map[ident.RaftGroupID][]*salvage.Remains{}
	var all []*salvage.Remains
	lacksFrames := false
	for _, log := range logs {
		all = append(all, salvage.Survey(r.o.FS, r.d.join("replicas"), log)...)
		if err := log.Recovery().Loss; err != nil {
			r.rep.note("the raftlog has lost writes, so topics, records and offsets may be missing: %v", err)
			lacksFrames = true
		}
	}
	if len(logs) == 0 || r.renewed() || lacksFrames {
		files, err := salvage.SurveyFiles(r.o.FS, r.d.join("replicas"))
		if err != nil {
			return err
		}
		logged := map[ident.ReplicaID]bool{}
		for _, m := range all {
			logged[m.Spec.Replica] = m.Err == nil || !lacksFrames // its creation or its install may be lost
		}
		for _, m := range files {
			if logged[m.Spec.Replica] {
				continue
			}
			if len(logs) > 0 { // without a log, the report has this note for all groups
				m.Corruption = errors.New("it is gone, and what came after the checkpoint is lost")
			}
			all = append(all, m)
		}
	} else {
		former, err := r.formerRemains(all)
		if err != nil {
			return err
		}
		all = append(all, former...)
	}
	for _, m := range all {
		if m.Spec.Group == 0 && m.Spec.Key == "meta" {
			m.Spec.Group = ident.MetaRaftGroup
		}
		r.remains[m.Spec.Group] = append(r.remains[m.Spec.Group], m)
		r.least = max(r.least, m.Spec.Replica+1)
		for _, other := range m.Members {
			r.least = max(r.least, other.Replica+1)
		}
	}
	r.rank()
	return nil
}

// nameRemains finds the groups of replicas of which only the directory's name can be read.
func (r *recoverer) nameRemains() {
	unnamed := r.remains[0]
	delete(r.remains, 0)
	groups := map[string]ident.RaftGroupID{}
	for p := range r.img.RaftGroups() {
		groups[p.Key()] = p.RaftGroup
	}
	for _, m := range unnamed {
		m.Spec.Group = groups[m.Spec.Key] // 0: its topic was deleted
		r.remains[m.Spec.Group] = append(r.remains[m.Spec.Group], m)
	}
	r.rank()
}

// rank puts each group's most advanced replica first.
func (r *recoverer) rank() {
	for _, ms := range r.remains {
		slices.SortStableFunc(ms, func(a, b *salvage.Remains) int {
			if a.Err == nil && b.Err != nil {
				return -1
			}
			if a.Err != nil && b.Err == nil {
				return 1
			}
			return cmp.Or(cmp.Compare(b.LastTerm, a.LastTerm), cmp.Compare(b.Last, a.Last),
				cmp.Compare(b.Spec.Replica, a.Spec.Replica))
		})
	}
}

// openMeta loads the metadata. Without it, the list of groups is unknown.
func (r *recoverer) openMeta() (*salvage.Loaded, error) {
	var errs []error
	for _, m := range r.remains[ident.MetaRaftGroup] {
		scratch := vfs.NewScratch(r.o.FS) // it has no files of its own
		l, err := m.Load(salvage.LoadOptions{
			FS:    scratch,
			Dir:   "/meta",
			Bring: func(from, to string, size int64, _ bool) error { return scratch.Borrow(from, to, size) },
			Open:  r.target.openers.of(ident.KindMetadata),
		})
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if img := l.SM.(*metadata.StateMachine).Image(); img.ClusterID != "" {
			r.plan(img, l)
			return l, nil
		}
		errs = append(errs, errors.Join(fmt.Errorf("replica %d contains no metadata", m.Spec.Replica), l.Close()))
	}
	cause := cmp.Or(errors.Join(errs...), errors.New("it has neither a readable Raft log nor a checkpoint"))
	return nil, &hint.Error{Msg: "the metadata in " + r.o.Dir + " cannot be read", Err: cause, Hint: tryAnother}
}

// recoverGroup makes the group's new replica of the best that can be read, or an empty one.
func (r *recoverer) recoverGroup(p *metadata.Partition, g *RaftGroup) error {
	spec := r.spec(p)
	term := ident.Term(0)
	for _, m := range withStatesBeforeGaps(r.remains[p.RaftGroup]) {
		term = max(term, m.Term)
		if m.Empty() {
			g.note("replica %d here had received nothing yet", m.Spec.Replica)
			continue
		}
		l, err := m.Load(r.loadOptions(spec))
		if err == nil {
			g.Outcome, g.Replica = Kept, uint64(m.Spec.Replica)
			g.found(m, l)
			if r.img.Retired(p.RaftGroup, m.Spec.Replica) {
				g.note("replica %d had left the group: its state may be old", m.Spec.Replica)
			}
			r.dropMissing(g, m, l)
			r.agreement.add(p, l.SM)
			r.limitOffsets(g, l)
			bad, err := findBadBatches(context.Background(), l)
			if err != nil {
				r.rep.harm(g, "it has corrupt records, whose offsets are unknown: "+err.Error())
			}
			r.keepCorruption(g, bad)
			return r.save(spec, g, l)
		}
		if vfs.IsNoSpace(err) {
			return err
		}
		g.Outcome = Corrupt
		g.note("replica %d: %v", m.Spec.Replica, err)
		if err := r.target.clean(spec); err != nil {
			return err
		}
	}
	if g.Outcome == Lost {
		g.note("no replica here: its data is lost")
	}
	return r.fresh(spec, g, term)
}

// found fills in the remains of a group.
func (g *RaftGroup) found(m *salvage.Remains, l *salvage.Loaded) {
	g.FromIndex, g.ToIndex, g.KnownCommit = uint64(m.From), uint64(l.Index), uint64(m.Commit)
	if l.Index > m.Commit {
		g.Beyond = uint64(l.Index - m.Commit)
	}
	g.Term = uint64(max(m.Term, l.Term))
	g.cut = m.Unsure || m.Corruption != nil || l.Cut != nil || l.Index < m.Commit
	if m.Corruption != nil {
		g.note("raftlog: %v", m.Corruption)
	}
	if l.Cut != nil {
		g.note("entries behind %d are lost: %v", l.Index, l.Cut)
	}
	if l.Skipped > 0 {
		g.note("%d replacements of segments by compacted ones are left out, because their files are not here: "+
			"compaction repeats them", l.Skipped)
	}
	if l.Index < m.Commit {
		g.note("entries %d to %d were committed and are lost", l.Index+1, m.Commit)
	}
}

// reportMeta completes the metadata group's row, which is the first.
func (r *recoverer) reportMeta(l *salvage.Loaded) {
	g := &r.rep.RaftGroups[0]
	for _, m := range r.remains[ident.MetaRaftGroup] {
		if m.Spec.Replica == l.Replica {
			g.Outcome, g.Replica = Kept, uint64(l.Replica)
			g.found(m, l)
		}
	}
	_, term := l.Point()
	g.NewTerm = uint64(term)
}

// noteDeleted notes groups on the disk that the metadata does not name.
func (r *recoverer) noteDeleted() {
	var deleted []string
	for id, ms := range r.remains {
		if r.img.Partition(id) == nil {
			deleted = append(deleted, fmt.Sprintf("%s (replica %d)", ms[0].Spec.Name, ms[0].Spec.Replica))
		}
	}
	slices.Sort(deleted)
	r.rep.noteLeftOut(deleted, "its topic was deleted")
	slices.Sort(r.rep.Notes)
}
