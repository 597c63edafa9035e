package broker

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/mirror"
	"chronik/internal/mirror/link"
	"chronik/internal/objstore/backup"
	"chronik/internal/server/admin"
	"chronik/internal/server/observe"
)

// mirrorService copies topics from other clusters.
type mirrorService struct {
	mirrors *mirror.Mirrors
	// status has the verdict on this cluster, which a check of a mirror includes. The verdict needs the mirrors.
	status *late[*observe.View]
}

func addMirrors(
	n *node, cl *cluster, store *storage, served *replicaSet, raft *raftGroups, backups *backup.Service,
) *mirrorService {
	status := newLate[*observe.View](n, "the cluster's health for mirrors")
	self := cl.selfWithClusterTime()
	self.Cluster = savingCluster{self.Cluster, backups}
	mirrors := mirror.New(link.Options{
		Self: self, Clients: n.cfg.Mirror.Clients, Dial: n.process.opt.Net.Dial, Host: raft.host,
		Partitions: &served.partitions, Coordinators: &served.coordinators, DiskFull: store.disk.Full,
		HeldBytes: n.cfg.Budget().Requests / 8, FetchedBytes: n.cfg.Budget().Mirrors,
		ListACLs: operate.ListACLs, ListQuotas: operate.ListQuotas,
		Health: func(ctx context.Context) api.Health { return status.get().Health(ctx) },
		Work:   n.process.scheduler.mirrors,
	})
	cl.cutOffChecks = append(cl.cutOffChecks, mirrors.CutOff)

	mirrors.AddMethods(n.methods)
	n.addMetrics(mirrors.Collect)
	n.health.AddFacts(func(r *api.Replicas) { r.MirrorProblems = mirrors.Problems() })
	n.addRoutes(admin.MirrorRoutes(func() (admin.Mirrors, error) {
		if !n.serving.Load() {
			return nil, errStarting
		}
		return mirrors, nil
	})...)

	if !n.process.opt.Drill {
		n.Go(mirrors.Run)
	}
	return &mirrorService{mirrors, status}
}

// savingCluster is the cluster for mirrors.
type savingCluster struct {
	peers.Cluster
	backups *backup.Service
}

// Submit saves the last state of the topics that mirrored topics replace.
func (c savingCluster) Submit(ctx context.Context, cmd metadata.Command) (res any, err error) {
	refused := c.backups.Replacing(ctx, cmd, func() { res, err = c.Cluster.Submit(ctx, cmd) })
	if refused != nil {
		return nil, refused
	}
	return res, err
}
