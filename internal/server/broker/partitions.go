package broker

import (
	"context"
	"sync/atomic"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/tiering/remotecache"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/erasure"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// addPartitions opens and serves the replicas of topic partitions.
func addPartitions(
	n *node, self peers.Self, limits *hostLimits, store *storage, served *replicaSet, schemas *schemaService,
	producers *producerService, tiers *tierService, readThrough *remotecache.Cache, snapshots *snapshotTransfers,
	erasures *erasure.Rules,
) {
	// While a node starts, its Image may be old. Therefore the producers that exist when the node begins to serve
	// clients count as older than a replica, too. producersAtStart is above their ids.
	var producersAtStart atomic.Int64
	n.OnStart(func(context.Context) error {
		producersAtStart.Store(self.Metadata.Image().NextProducerID)
		return nil
	})

	opener := func(spec raftgroup.Spec) raftgroup.OpenFunc {
		own, producersAtOpen := store.ownProducers(), self.Metadata.Image().NextProducerID
		return partition.Opener{
			Handles:   limits.handles,
			Crowded:   store.disk.Tight,
			Wall:      n.process.opt.Wall,
			Own:       own,
			Older:     func() int64 { return own.From + max(producersAtOpen, producersAtStart.Load()) },
			Awaits:    hasOrigin(self.Metadata, spec.Group),
			Erasures:  erasures.Of(spec.Group),
			Compacts:  func() bool { return compacts(&self, spec.Topic) },
			Log:       store.raftlog.Replica(spec.Replica),
			Pinned:    snapshots.server.Holds,
			Store:     streamOf(tiers.remote, spec),
			Peers:     streamOf(readThrough, spec),
			Repairs:   true,
			LazyDir:   true,
			Producers: &producers.limit.Used,
			PlaceFrom: int(n.cfg.Raftlog.WriteOnceBytes),

			AwaitsRepair: true,
		}.Open
	}
	registerKind(served, ident.KindPartition, opener, func(r *raftgroup.Replica, sm *partition.StateMachine) {
		p := partition.New(r, sm)
		schemas.attach(r, p) // before producers can find p
		served.partitions.Put(r, p)
	})
}

// compacts reports whether a topic has cleanup.policy=compact.
func compacts(self *peers.Self, topic string) bool {
	img := self.Metadata.Image()
	t := img.Topic(topic)
	return t != nil && self.Settings(img, t).Compact
}

// hasOrigin returns a function that reports whether a partition begins with the snapshot of another one. Each look at
// an empty partition calls it. A topic never gets an origin later, so that answer is kept.
func hasOrigin(meta *metadata.Cache, g ident.RaftGroupID) func() bool {
	var never atomic.Bool
	return func() bool {
		if never.Load() {
			return false
		}
		t, p := meta.Image().TopicOf(g)
		never.Store(t != nil && t.Origin == nil)
		return t != nil && t.Origin.Backup(p.Partition) != nil
	}
}

// streamOf returns the constructor of a replica's reader of a cache, or nil without a cache.
func streamOf(cache *remotecache.Cache, spec raftgroup.Spec) func(wake func()) segment.Store {
	if cache == nil {
		return nil
	}
	return func(wake func()) segment.Store { return cache.Stream(spec.Group, spec.Name, wake) }
}
