package broker

import (
	"chronik/internal/clone"
	"chronik/internal/ident"
)

// makeClones makes the part that copies topics within the object store.
func (s *session) makeClones() {
	s.clones = clone.New(clone.Options{
		Node: s.node, Log: s.log, Wall: s.b.opt.Wall, Bucket: s.bucket, Metadata: s.meta, Leaders: s.leaders,
		Serving: s.registry, Peers: s.peers, Cluster: cluster{s}, Tiers: s.tiers, Rights: s.kafka, Audit: s.audit,
		Upload: s.backup.UploadNow, Swept: s.upkeep.Swept, Settings: s.settingsOf,
		Replication: int16(s.cfg.Cluster.ReplicationFactor), Life: s.life,
	})
}

// hasOrigin reports whether a partition begins with the snapshot of another one.
func (s *session) hasOrigin(g ident.GroupID) bool {
	img := s.meta.Image()
	p := img.Partition(g)
	if p == nil {
		return false
	}
	t := img.TopicByID(p.TopicID)
	return t != nil && t.Origin.Snapshot(p.Partition) != nil
}
