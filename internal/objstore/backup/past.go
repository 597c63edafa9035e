package backup

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/objstore/catalog"
	"chronik/internal/objstore/layout"
)

// BackupTopics implements admin.Backups.
func (b *Service) BackupTopics(ctx context.Context) (api.BackupTopics, error) {
	m := b.manager.Load()
	if m == nil {
		return api.BackupTopics{}, b.noBackups()
	}
	ctx, cancel := context.WithTimeout(ctx, archivedTimeout)
	defer cancel()
	topics, err := m.Cluster().Topics(ctx)
	return api.BackupTopics{Topics: catalog.ListTopics(topics, catalog.ExistsIn(b.opt.Metadata.Image()))}, err
}

// RecoveryPoints implements admin.Backups.
func (b *Service) RecoveryPoints(ctx context.Context) (api.RecoveryPoints, error) {
	m := b.manager.Load()
	if m == nil {
		return api.RecoveryPoints{}, b.noBackups()
	}
	ctx, cancel := context.WithTimeout(ctx, archivedTimeout)
	defer cancel()
	return RecoveryPointsIn(ctx, m.Cluster())
}

// RecoveryPointsIn returns the recovery points that can be restored from a cluster's folder.
func RecoveryPointsIn(ctx context.Context, c *layout.Cluster) (api.RecoveryPoints, error) {
	ms, err := c.RecoveryPoints(ctx)
	out := api.RecoveryPoints{RecoveryPoints: []api.RecoveryPointRange{}}
	for _, r := range ms.Ranges() {
		out.RecoveryPoints = append(out.RecoveryPoints,
			api.RecoveryPointRange{
				From: r.From, To: r.To, EverySeconds: r.Every.Seconds(), MissingRaftGroups: r.Missing,
			})
	}
	return out, err
}
