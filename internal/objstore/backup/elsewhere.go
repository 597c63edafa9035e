package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/objstore/layout"
)

// findElsewhere adds to t the other clusters in the object store that have backups of the topic. A cluster removes
// nothing in the folder of another one (rule W6), so the operator must learn of them. A restored cluster has the same
// topic ids. In the folders of this cluster's own past the name counts, too, because 'topic restore' gives a new id.
func (b *Service) findElsewhere(ctx context.Context, t *api.Forgotten) {
	own, store := b.manager.Load().Cluster(), layout.New(b.opt.Bucket)
	ids, err := store.Clusters(ctx)
	parents, perr := layout.Parents(ctx, own)
	err = errors.Join(err, perr)
	for _, id := range ids {
		if id == own.ID() {
			continue
		}
		earlier := slices.ContainsFunc(parents, func(p layout.Parent) bool { return p.Cluster == id })
		topics, terr := topicsOf(ctx, store, id)
		if terr != nil {
			err = errors.Join(err, fmt.Errorf("cluster %s: %w", id, terr))
		}
		if slices.ContainsFunc(topics, func(s layout.StoredTopic) bool {
			return s.ID == t.TopicID || earlier && s.Name == t.Topic
		}) {
			t.OtherClusters = append(t.OtherClusters, id)
		}
	}
	if err != nil {
		t.SearchError = err.Error()
	}
}

func topicsOf(ctx context.Context, store *layout.Store, id string) ([]layout.StoredTopic, error) {
	c, err := store.Cluster(id)
	if err != nil {
		return nil, err
	}
	return c.Topics(ctx)
}
