package backup

import (
	"context"
	"fmt"

	"chronik/internal/base/api"
	"chronik/internal/objstore/layout"
)

// Moments implements admin.Source.
func (b *Backup) Moments(ctx context.Context) (api.Moments, error) {
	m := b.manager.Load()
	if m == nil {
		return api.Moments{}, fmt.Errorf("%w: object_store.url is empty", api.ErrNoObjectStore)
	}
	ctx, cancel := context.WithTimeout(ctx, archivedTimeout)
	defer cancel()
	return MomentsIn(ctx, m.Cluster())
}

// MomentsIn returns the moments that can be restored from a cluster's folder.
func MomentsIn(ctx context.Context, c *layout.Cluster) (api.Moments, error) {
	ms, err := c.Moments(ctx)
	out := api.Moments{Moments: []api.MomentRange{}}
	for _, r := range ms.Ranges() {
		out.Moments = append(out.Moments,
			api.MomentRange{From: r.From, To: r.To, EverySeconds: r.Every.Seconds(), MissingGroups: r.Missing})
	}
	return out, err
}
