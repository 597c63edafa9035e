package broker

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/clone"
	"chronik/internal/objstore/tiering"
	"chronik/internal/objstore/tiering/remotecache"
	"chronik/internal/security/acl"
	"chronik/internal/server/admin"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// tierService moves old segments to the object store, reads them from there, and copies topics within it.
type tierService struct {
	tiers  *tiering.Tiers
	clones *clone.Clones
	remote *remotecache.Cache // nil: there is no object store
	clone  admin.CloneFunc
}

func addTiers(
	n *node, cl *cluster, objects *objectStore, store *storage, served *replicaSet, raft *raftGroups,
	access *clientAccess, backups *backup.Service, upkeep *upkeepService,
) *tierService {
	tiers := tiering.New(tiering.Options{
		Self: cl.self, Bucket: objects.bucket, Host: raft.host, Partitions: &served.partitions,
	})
	cl.cutOffChecks = append(cl.cutOffChecks, tiers.CutOff)
	clones := clone.New(clone.Options{
		Self: cl.self, Bucket: objects.bucket, Partitions: &served.partitions, Coordinators: &served.coordinators,
		Tiers: tiers, Rights: access.authorizer, Audit: access.audit, Upload: backups.UploadNow,
		Swept: upkeep.upkeep.Swept, WriteFailure: backups.WriteFailure, Room: store.freeDiskBytes,
		Yield: n.process.scheduler.clones.Wait,
	})
	t := &tierService{tiers: tiers, clones: clones}

	if objects.bucket != nil {
		t.remote = remotecache.New(remotecache.Options{
			Bytes: int64(n.cfg.ObjectStore.CacheBytes), Log: n.log, Usable: tiers.Usable, Cloning: clones.Copying,
			Origin:   func() (remotecache.Origin, error) { return tiers.Origin() },
			Segments: func(g ident.RaftGroupID) []segment.Info { return segmentsOf(served.partitions.Get(g)) },
			Yield:    n.process.scheduler.remoteReads.Wait,
		})
		n.addMetrics(t.remote.Collect)
		n.OnStop(func(context.Context) { t.remote.Close() })
	}

	t.clone = func(ctx context.Context, c *acl.Client, req api.CloneRequest) (api.Cloned, error) {
		return whileServing(ctx, n, func(ctx context.Context) (api.Cloned, error) { return clones.Clone(ctx, c, req) })
	}
	n.addRoutes(admin.CloneRoutes(t.clone)...)
	tiers.AddMethods(n.methods)
	clones.AddMethods(n.methods)
	n.addMetrics(tiers.Collect, clones.Collect)
	n.health.AddFacts(func(r *api.Replicas) { r.Tiers = tiers.Report() })

	n.Go(tiers.Run)
	n.Go(clones.Run)
	return t
}

func segmentsOf(p *partition.Partition) []segment.Info {
	if p == nil {
		return nil
	}
	return p.Segments()
}
