package catalog

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/objstore/layout"
)

// Found has some topics in the folder of a cluster.
type Found struct {
	Cluster string
	Topics  []layout.StoredTopic
}

// FindElsewhere returns the backups of a topic in the folders of the other clusters. A restored cluster has the same
// topic ids. In the ancestors of own the name counts, too, because the restore of a topic gives it a new id. After an
// error, the result has the folders that could be read.
func FindElsewhere(ctx context.Context, s *layout.Store, own *layout.Cluster, name, id string) ([]Found, error) {
	clusters, err := s.Clusters(ctx)
	parents, perr := own.Parents(ctx)
	err = errors.Join(err, perr)
	var all []Found
	ids := map[string]bool{id: true}
	for _, cluster := range slices.DeleteFunc(clusters, func(c string) bool { return c == own.ID() }) {
		topics, terr := topicsOf(ctx, s, cluster)
		if terr != nil {
			err = errors.Join(err, fmt.Errorf("cluster %s: %w", cluster, terr))
		}
		for _, t := range topics {
			ids[t.ID] = ids[t.ID] || (t.Name == name && hasParent(parents, cluster))
		}
		all = append(all, Found{cluster, topics})
	}
	for i := range all {
		all[i].Topics = slices.DeleteFunc(all[i].Topics, func(t layout.StoredTopic) bool { return !ids[t.ID] })
	}
	return slices.DeleteFunc(all, func(f Found) bool { return len(f.Topics) == 0 }), err
}

func topicsOf(ctx context.Context, s *layout.Store, cluster string) ([]layout.StoredTopic, error) {
	c, err := s.Cluster(cluster)
	if err != nil {
		return nil, err
	}
	return c.Topics(ctx)
}

func hasParent(parents []layout.Parent, cluster string) bool {
	return slices.ContainsFunc(parents, func(p layout.Parent) bool { return p.Cluster == cluster })
}
