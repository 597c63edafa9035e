package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/catalog"
	"chronik/internal/objstore/layout"
)

// The times before the first search for the folders of deleted groups, and between two searches.
const (
	searchDelay = 10 * time.Second
	searchEvery = time.Hour
)

// removeDeleted removes the folders of deleted groups from the object store, while this node leads the metadata.
func (b *Service) removeDeleted(ctx context.Context) {
	m := b.manager.Load()
	b.opt.Jobs.Run(ctx, jobs.Job{
		Name: "remove-deleted-topics", Delay: searchDelay, Every: searchEvery, MaxRetry: 5 * time.Minute,
		While: func() bool {
			r := b.opt.Host.Replica(ident.MetaRaftGroup)
			return r != nil && r.IsLeader() && m.Stats().StoreCheck.Err == nil
		},
		Failure: "deleted topics not removed from the object store yet",
		Needs:   jobs.ObjectStore, Severity: jobs.Minor, Kind: api.BackupUncleaned,
		Do: func(ctx context.Context) error {
			removed, err := m.Cluster().RemoveDeleted(ctx, known(b.opt.Metadata.Image()), b.policy().Keep)
			if len(removed) > 0 {
				b.opt.Log.Info("removed deleted topics from the object store", "groups", removed)
			}
			return err
		},
	})
}

// known describes the groups of an Image. It may be an old one, because a deleted group never comes back.
func known(img *metadata.Image) layout.Known {
	sources := map[ident.RaftGroupID]bool{}
	for p := range img.RaftGroups() {
		if t := img.TopicByID(p.TopicID); t != nil && t.Origin != nil && t.Origin.Cluster == img.Folder() {
			if s := t.Origin.Backup(p.Partition); s != nil {
				sources[s.RaftGroup] = true
			}
		}
	}
	return layout.Known{
		Next: img.NextRaftGroup, Needed: func(g ident.RaftGroupID) bool {
			return img.Partition(g) != nil || sources[g]
		},
	}
}

// forgettable is a topic with a past in the object store.
type forgettable struct {
	api.Forgotten
	groups []ident.RaftGroupID
}

// Forget implements admin.Backups.
func (b *Service) Forget(ctx context.Context, topic string, dryRun bool) (api.Forgotten, error) {
	m := b.manager.Load()
	if m == nil {
		return api.Forgotten{}, b.noBackups()
	}
	if err := b.opt.ReadMetadata(ctx); err != nil {
		return api.Forgotten{}, fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	t, err := findForgettable(ctx, m.Cluster(), b.opt.Metadata.Image(), topic)
	if err == nil {
		b.findElsewhere(ctx, m.Cluster(), &t.Forgotten)
	}
	switch {
	case err != nil:
		return t.Forgotten, err
	case dryRun:
		t.StoredBytes, err = m.Cluster().BytesOf(ctx, t.groups)
		return t.Forgotten, err
	case !t.Deleted:
		t.FreedBytes, err = b.ForgetPast(ctx, t.groups)
	default:
		for i := 0; i < len(t.groups) && err == nil; i++ {
			var freed int64
			freed, err = m.Cluster().RemoveRaftGroup(ctx, t.groups[i])
			t.FreedBytes += freed
		}
	}
	if err == nil {
		_ = b.confirmErasures(ctx, m.Cluster(), newSuspects()) // a job repeats this, and reports an error
	}
	return t.Forgotten, err
}

// findElsewhere adds to t the other clusters in the object store that have backups of the topic. A cluster removes
// nothing in the folder of another one (rule W6), so the operator's command must learn of them.
func (b *Service) findElsewhere(ctx context.Context, own *layout.Cluster, t *api.Forgotten) {
	found, err := catalog.FindElsewhere(ctx, layout.New(b.bucket), own, t.Topic, t.TopicID)
	for _, f := range found {
		t.OtherClusters = append(t.OtherClusters, f.Cluster)
	}
	if err != nil {
		t.SearchError = err.Error()
	}
}

// findForgettable returns the one existing or deleted topic with this name or id.
func findForgettable(ctx context.Context, c *layout.Cluster, img *metadata.Image, topic string) (forgettable, error) {
	byID, err := topicsNamed(ctx, c, img, ident.TopicRef(topic))
	if err != nil {
		return forgettable{}, err
	}
	ids := slices.Sorted(maps.Keys(byID))
	if len(ids) == 0 {
		return forgettable{}, fmt.Errorf("topic %s, also among the deleted ones: %w", topic, api.ErrNotFound)
	}
	if len(ids) > 1 {
		for k, id := range ids {
			ids[k] = byID[id].Describe()
		}
		return forgettable{}, hint.With(fmt.Errorf("%w: several topics have or had this name: %s", api.ErrRefused,
			strings.Join(ids, "; ")), "name one by its id: chronik backup forget -- ID")
	}
	t := *byID[ids[0]]
	for p := range img.RaftGroups() {
		to := img.TopicByID(p.TopicID)
		if to != nil && to.Origin != nil && to.Origin.Topic.String() == t.TopicID {
			return t, hint.With(fmt.Errorf("%w: topic %s still copies its records", api.ErrRefused, to.Name),
				"wait until 'chronik status' shows no copy, or delete that topic")
		}
	}
	return t, nil
}

// topicsNamed returns the existing and deleted topics with this name or id, by their ids.
func topicsNamed(
	ctx context.Context, c *layout.Cluster, img *metadata.Image, topic string,
) (map[string]*forgettable, error) {
	byID := map[string]*forgettable{}
	add := func(g ident.RaftGroupID, f api.Forgotten) {
		if f.TopicID == "" || (f.Topic != topic && f.TopicID != topic) {
			return
		}
		if byID[f.TopicID] == nil {
			byID[f.TopicID] = &forgettable{Forgotten: f}
		}
		t := byID[f.TopicID]
		t.groups = append(t.groups, g)
		if f.LastBackup.After(t.LastBackup) {
			t.LastBackup = f.LastBackup
		}
	}
	for p := range img.RaftGroups() {
		if p.Kind == ident.KindPartition {
			add(p.RaftGroup, api.Forgotten{Topic: p.Topic, TopicID: p.TopicID.String()})
		}
	}
	exists := func(g ident.RaftGroupID) bool { return img.Partition(g) != nil }
	deleted, err := c.DeletedRaftGroups(ctx, layout.Known{Next: img.NextRaftGroup, Needed: exists})
	for _, g := range deleted {
		m, err := c.NewestInfo(ctx, g)
		if errors.Is(err, layout.ErrNoBackup) {
			continue
		}
		if err != nil {
			return nil, err
		}
		add(g, api.Forgotten{Topic: m.Topic, TopicID: m.TopicID, Deleted: true, LastBackup: m.CreatedAt.UTC()})
	}
	return byID, err
}
