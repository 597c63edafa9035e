package catalog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/confirm"
	"chronik/internal/objstore/layout"
)

const (
	// Quiet is the time without a write after which a cluster counts as stopped (rule F2).
	Quiet = 15 * time.Minute
	// metadataWithin is the time that a running cluster has to upload its metadata (rule F3).
	metadataWithin = 20 * time.Second
)

// Removal removes backups of a cluster that has ended.
type Removal struct {
	Store *layout.Store
	// Cluster is the folder.
	Cluster string
	// Whole removes the folder. Otherwise only the topics with these ids go, and those of unfinished removals.
	Whole  bool
	Topics []string
	// Running is the cluster that the command has just asked, nil if there is none.
	Running *api.Cluster
	// LastBackup lifts rule F4.
	LastBackup bool
}

// Check returns an error if a rule forbids the removal. It writes nothing, so it uses the clock of this machine.
func (r *Removal) Check(ctx context.Context) (layout.Usage, error) {
	_, usage, err := r.check(ctx, time.Now())
	return usage, err
}

// Run checks the rules, and removes the backups. It returns the number of removed bytes, also with an error.
func (r *Removal) Run(ctx context.Context) (int64, error) {
	now, err := r.Store.Now(ctx)
	if err != nil {
		return 0, err
	}
	folder, _, err := r.check(ctx, now)
	switch {
	case err != nil:
		return 0, err
	case r.Whole:
		return folder.RemoveFolder(ctx)
	}
	return folder.RemoveTopics(ctx, r.Topics)
}

func (r *Removal) check(ctx context.Context, now time.Time) (folder *layout.Cluster, u layout.Usage, err error) {
	if r.Running != nil && r.Running.Unconfirmed { // the folder may be that of its original
		return nil, u, confirm.ErrUnconfirmed
	}
	if r.Running != nil && r.Running.Folder() == r.Cluster {
		return nil, u, hint.With(fmt.Errorf("%s is the cluster that runs here", r.Cluster),
			"'chronik backup forget TOPIC', without --cluster, removes the past of one of its topics")
	}
	if folder, err = r.Store.Cluster(r.Cluster); err != nil {
		return nil, u, err
	}
	begun, err := folder.UnfinishedRemovals(ctx)
	if err != nil {
		return nil, u, err
	}
	switch u, err = folder.Usage(ctx); {
	case err != nil:
		return nil, u, err
	case u.Foreign && !begun.Whole:
		return nil, u, fmt.Errorf("%s in %s is not the folder of a cluster", r.Cluster, r.Store)
	case now.Sub(u.LastWrite) < Quiet:
		return nil, u, hint.With(fmt.Errorf("cluster %s may still run: it wrote to the object store at %s", r.Cluster,
			layout.LocalText(u.LastWrite)), "if all its nodes are stopped, try again after "+
			layout.LocalText(u.LastWrite.Add(Quiet)))
	}
	related, err := r.checkOthers(ctx, folder, now)
	// The rest of an unfinished removal is no backup.
	finishes := begun.Whole || u.LastWrite.IsZero() || (!r.Whole && len(r.Topics) == 0)
	if err != nil || related || finishes || r.LastBackup {
		return folder, u, err
	}
	return nil, u, hint.With(fmt.Errorf("this may be the last backup of cluster %s: no running cluster was restored "+
		"from it, and it was restored from none that runs", r.Cluster),
		"a cluster that is only stopped still needs it, and so does a restored one that has not started; if "+
			"neither exists, add --last-backup")
}

// checkOthers carries out rule F3, and reports whether an ancestor or a descendant of the cluster runs.
func (r *Removal) checkOthers(ctx context.Context, folder *layout.Cluster, now time.Time) (related bool, _ error) {
	if err := r.awaitMetadata(ctx); err != nil {
		return false, err
	}
	ids, err := r.Store.Clusters(ctx)
	if err != nil {
		return false, err
	}
	ancestors, _ := folder.Parents(ctx) // with fewer of them, rule F4 is only stricter
	for _, id := range slices.DeleteFunc(ids, func(id string) bool { return id == r.Cluster }) {
		other, err := r.Store.Cluster(id)
		if err != nil {
			return false, err
		}
		runs, err := other.HasMarkAfter(ctx, now.Add(-Quiet))
		if err != nil {
			return false, err
		}
		if err := r.checkReader(ctx, other, runs); err != nil {
			return false, err
		}
		parents, _ := other.Parents(ctx)
		sameID := layout.ClusterOf(id) == layout.ClusterOf(r.Cluster)
		related = related || (runs && (sameID || hasParent(parents, r.Cluster) || hasParent(ancestors, id)))
	}
	return related, nil
}

// checkReader returns an error if another cluster needs the folder, or may need it.
func (r *Removal) checkReader(ctx context.Context, other *layout.Cluster, runs bool) error {
	img, err := Metadata(ctx, other)
	if errors.Is(err, layout.ErrNoBackup) && !runs {
		return nil // it has ended, and cannot be restored
	}
	if err != nil {
		return fmt.Errorf("it is not known whether cluster %s needs these backups: %w", other.ID(), err)
	}
	reads := slices.Contains(img.Tiers.Ancestors, r.Cluster)
	for t := range img.Topics() {
		reads = reads || (t.Origin != nil && t.Origin.Cluster == r.Cluster)
	}
	if !reads {
		return nil
	}
	return hint.With(fmt.Errorf("cluster %s has not yet copied all records from the backups of cluster %s", other.ID(),
		r.Cluster), "wait until its 'chronik status' shows no copy; if it has ended for good, forget it first")
}

// awaitMetadata waits until the store has the present metadata of the running cluster.
func (r *Removal) awaitMetadata(ctx context.Context) error {
	if r.Running == nil {
		return nil
	}
	own, err := r.Store.Cluster(r.Running.Folder())
	if err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < metadataWithin; {
		m, err := own.NewestComplete(ctx, ident.MetaRaftGroup)
		if err == nil && uint64(m.Index) >= r.Running.MetaIndex {
			return nil
		}
		if err != nil && !errors.Is(err, layout.ErrNoBackup) {
			return err
		}
		if !task.Sleep(ctx, time.Second/2) {
			return ctx.Err()
		}
	}
	return hint.With(fmt.Errorf("it is not known whether the running cluster needs these backups, because its own "+
		"backup in %s is not up to date", r.Store), "'chronik backup status' says why")
}
