package observe

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/health"
)

// maintenanceOf returns nil unless b is a node in maintenance.
func (v *View) maintenanceOf(b *metadata.Broker) *api.Maintenance {
	if b == nil || b.MaintenanceSince == 0 {
		return nil
	}
	since := time.UnixMilli(b.MaintenanceSince).UTC()
	return &api.Maintenance{Since: since, Seconds: max(1, int64(v.opt.Wall().Sub(since).Seconds()))}
}

func (v *View) collectMaintenance(ch chan<- prometheus.Metric) {
	var seconds int64
	if m := v.maintenanceOf(v.opt.Metadata.Image().Broker(v.opt.Node)); m != nil {
		seconds = m.Seconds
	}
	metric.Gauge(ch, "chronik_broker_maintenance_seconds", "How long this node has been in maintenance, or 0.", seconds)
}

// MayStop is an admin.MayStopFunc.
func (v *View) MayStop(ctx context.Context, q api.StopQuestion) (api.StopCheck, error) {
	rehearsals := v.opt.Rehearse(ctx, q.Nodes) // first, because the other facts age faster

	ctx, cancel := context.WithTimeout(ctx, v.patience())
	defer cancel()
	if err := v.opt.ReadMetadata(ctx); err != nil {
		return api.StopCheck{}, api.Errorf(api.ErrUnavailable, "the metadata cannot be read: %v", err)
	}
	for _, node := range q.Nodes {
		if v.opt.Metadata.Image().Broker(ident.NodeID(node)) == nil {
			return api.StopCheck{}, hint.With(api.Errorf(api.ErrRefused, "node %d is not in the cluster", node),
				"'chronik status' shows the nodes")
		}
	}
	return v.look().MayStop(health.Stop{
		StopQuestion: q, MinInsync: v.minInsync, Rehearsals: rehearsals,
		Lags: func(group uint64, node int32) bool { return v.opt.Lags(ident.RaftGroupID(group), ident.NodeID(node)) },
	}), nil
}

func (v *View) minInsync(group uint64) int {
	img := v.opt.Metadata.Image()
	if t, _ := img.TopicOf(ident.RaftGroupID(group)); t != nil {
		return v.opt.Settings(img, t).MinInsyncReplicas
	}
	return 1
}
