package broker

import (
	"context"
	"net/http"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/objstore/backup"
	"chronik/internal/server/admin"
	"chronik/internal/server/observe"
	"chronik/internal/server/rehearsal"
)

// statusService shows the node and its cluster to operators, with the health checks of all components.
type statusService struct {
	view    *observe.View
	mayStop admin.MayStopFunc
}

func addStatus(
	n *node, cl *cluster, meta *metadataState, objects *objectStore, store *storage, snapshots *snapshotTransfers,
	nw *network, served *replicaSet, raft *raftGroups, backups *backup.Service, mirrors *mirrorService,
	upkeep *upkeepService, groups *groupService, tiers *tierService, verdicts *demotionService,
	rehearser *rehearsal.Rehearser,
) *statusService {
	view := observe.New(observe.Options{
		Self: cl.self, Version: n.process.opt.Version, Checks: &n.health,
		Starting: n.starting, DataDir: store.dataDir, Raftlog: store.raftlog, Disk: store.disk, Lags: meta.lags,
		Host: raft.host, Partitions: &served.partitions, Transport: nw.transport, Server: snapshots.server,
		Receiver: snapshots.receiver, Controller: cl.controller, Member: cl.member, Degradation: verdicts.judge.Degradation,
		Backup: backups, Cleaner: upkeep.upkeep.Cleaner, Lag: groups.lag, Mirrors: mirrors.mirrors,
		Tiers: tiers.tiers, Cloning: tiers.clones.Progress, Requests: objects.requests, Remote: tiers.remote,
		Scheduler: n.process.scheduler.Scheduler, CPUTime: n.process.cpuTime(),
		Snapshots: n.process.scheduler.snapshots, SendLimit: int64(n.cfg.Snapshot.MaxBytesPerSecond),
		Rehearse: rehearser.Ask,
	})
	mirrors.status.bind(view)
	verdicts.status.bind(view)

	view.AddMethods(n.methods)
	n.addMetrics(view.Collect)
	unknownVariables := n.cfg.Ignored()
	n.health.AddFacts(func(r *api.Replicas) { r.UnknownVariables = unknownVariables })
	n.GoEarly(view.Run) // it names the majorities for which the start waits

	mayStop := func(ctx context.Context, q api.StopQuestion) (api.StopCheck, error) {
		return whileServing(ctx, n, func(ctx context.Context) (api.StopCheck, error) {
			return view.MayStop(ctx, q)
		})
	}
	n.addRoutes(slices.Concat(admin.ReadinessRoutes(view), admin.HealthRoutes(view), admin.StateRoutes(view),
		admin.MetricsRoutes(view.WriteReplicaMetrics), admin.StopCheckRoutes(mayStop))...)
	n.control.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := view.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	return &statusService{view, mayStop}
}
