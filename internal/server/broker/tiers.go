package broker

import (
	"errors"
	"math"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/clone"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/tiering/remotecache"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/segment"
)

// makeRemote makes the cache for remote segments, if the node has an object store.
func (s *session) makeRemote() {
	if s.bucket == nil {
		return
	}
	s.remote = remotecache.New(remotecache.Options{
		Bytes: int64(s.cfg.ObjectStore.CacheBytes), Cluster: s.ownFolder, Segments: s.segmentsOf, Log: s.log,
		Usable:  func() error { return s.tiers.Usable() }, // s.tiers and s.clones are made later
		Cloning: func(g ident.RaftGroupID, i segment.Info) bool { return s.clones.Copying(g, i) },
		Yield:   snapshot.NewCalmYield(s.b.traffic.Waits(), int64(s.cfg.Snapshot.YieldBytesPerSecond)).Wait,
	})
}

// ownFolder returns the cluster's folder in the object store. Replicas open before a new node knows its cluster.
func (s *session) ownFolder() (*layout.Cluster, error) {
	id := s.dataDir.ClusterID()
	if id == "" {
		return nil, errors.New("the node does not know its cluster yet")
	}
	return layout.New(s.bucket).Cluster(id)
}

func (s *session) segmentsOf(g ident.RaftGroupID) []segment.Info {
	if p := s.served.partitions.Get(g); p != nil {
		return p.Segments()
	}
	return nil
}

// makeClones makes the part that copies topics within the object store.
func (s *session) makeClones() {
	s.clones = clone.New(clone.Options{
		Self: s.self, Bucket: s.bucket, Partitions: &s.served.partitions, Coordinators: &s.served.coordinators,
		Tiers: s.tiers, Rights: s.kafka, Audit: s.audit, Upload: s.backup.UploadNow, Swept: s.upkeep.Swept,
		WriteFailure: s.backup.WriteFailure, Room: s.diskRoom,
		Yield: snapshot.NewYield(s.b.traffic.Waits(), int64(s.cfg.Snapshot.YieldBytesPerSecond)).Wait,
	})
}

// diskRoom returns how many more bytes the data directory can take before the node is short of space.
func (s *session) diskRoom() int64 {
	_, free := s.disk.Size()
	if free < 0 {
		return math.MaxInt64
	}
	return max(0, free-2*s.disk.Reserve())
}
