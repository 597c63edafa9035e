package broker

import (
	"errors"

	"chronik/internal/archive"
	"chronik/internal/cold"
	"chronik/internal/ident"
	"chronik/internal/raftgroup"
	"chronik/internal/segment"
	"chronik/internal/transfer"
)

// makeCold makes the cache for cold segments, if the node has an object store.
func (s *session) makeCold() {
	if s.bucket == nil {
		return
	}
	s.cold = cold.New(cold.Options{
		Bytes: int64(s.cfg.ObjectStore.CacheBytes), Cluster: s.ownFolder, Segments: s.segmentsOf, Log: s.log,
		Usable:  func() error { return s.tiers.Usable() }, // s.tiers and s.clones are made later
		Copying: func(g ident.GroupID, i segment.Info) bool { return s.clones.Copying(g, i) },
		Yield:   transfer.NewCalmYield(s.b.traffic.Waits(), int64(s.cfg.Snapshot.YieldBytesPerSecond)).Wait,
	})
}

// coldStore returns partition.Opener.Store for a replica.
func (s *session) coldStore(spec raftgroup.Spec) func(wake func()) segment.Store {
	if s.cold == nil {
		return nil
	}
	return func(wake func()) segment.Store { return s.cold.Stream(spec.Group, spec.Name, wake) }
}

// ownFolder returns the cluster's folder in the object store. Replicas open before a new node knows its cluster.
func (s *session) ownFolder() (*archive.Cluster, error) {
	id := s.store.ClusterID()
	if id == "" {
		return nil, errors.New("the node does not know its cluster yet")
	}
	return archive.New(s.bucket).Cluster(id)
}

func (s *session) segmentsOf(g ident.GroupID) []segment.Info {
	if p := s.registry.Partitions.Get(g); p != nil {
		return p.Segments()
	}
	return nil
}
