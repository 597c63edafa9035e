package metadata

import (
	"cmp"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// WithNewest returns the Image of an earlier moment with the parts that must not go back (rule P4): the users, ACLs,
// quotas and revoked certificates of the newest Image, its settings for the groups in tokens, its counters for ids, its
// erasures, and the id of the object store.
// nextGroup lies above all groups that are known from other sources, because even the newest Image may be older than a
// topic.
func (i *Image) WithNewest(newest *Image, nextGroup ident.RaftGroupID) *Image {
	img := *i
	img.security = newest.security
	img.NextRaftGroup = max(i.NextRaftGroup, newest.NextRaftGroup, nextGroup)
	img.NextReplica = max(i.NextReplica, newest.NextReplica)
	img.NextProducerID = max(i.NextProducerID, newest.NextProducerID)
	if i.ClusterVersion.Version.Supports(feature.SchemaIDFloor) {
		img.SchemaIDFloor = max(i.SchemaIDFloor, newest.SchemaIDFloor)
	}
	img.Erasures = newest.Erasures
	if img.Erasures != nil && !i.ClusterVersion.Version.Supports(feature.Erasure) {
		img.ClusterVersion = newest.ClusterVersion
	}
	img.Tiers.StoreID = cmp.Or(newest.Tiers.StoreID, i.Tiers.StoreID)
	if old := i.stored; old.Index != 0 {
		img.stored = storing(old.Index, old.Values.WithTokenGroupsOf(newest.stored.Values))
	}
	return &img
}
