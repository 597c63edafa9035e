package backup

import (
	"context"
	"fmt"

	"chronik/internal/base/api"
	"chronik/internal/objstore/layout"
)

// RestorePoints implements admin.Backups.
func (b *Service) RestorePoints(ctx context.Context) (api.RestorePoints, error) {
	m := b.manager.Load()
	if m == nil {
		return api.RestorePoints{}, fmt.Errorf("%w: object_store.url is empty", api.ErrNoObjectStore)
	}
	ctx, cancel := context.WithTimeout(ctx, archivedTimeout)
	defer cancel()
	return RestorePointsIn(ctx, m.Cluster())
}

// RestorePointsIn returns the restore points that can be restored from a cluster's folder.
func RestorePointsIn(ctx context.Context, c *layout.Cluster) (api.RestorePoints, error) {
	ms, err := c.RestorePoints(ctx)
	out := api.RestorePoints{RestorePoints: []api.RestorePointRange{}}
	for _, r := range ms.Ranges() {
		out.RestorePoints = append(out.RestorePoints,
			api.RestorePointRange{
				From: r.From, To: r.To, EverySeconds: r.Every.Seconds(), MissingRaftGroups: r.Missing,
			})
	}
	return out, err
}
