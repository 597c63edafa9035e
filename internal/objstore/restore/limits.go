package restore

import (
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/raft/raftgroup/salvage"
)

// limitOffsets lowers the offsets in a shard of groups to the ends of the recovered partitions, whose rows are in the
// report by now. Otherwise a group would skip the new records that get the offsets of lost ones.
func (r *recoverer) limitOffsets(g *RaftGroup, l *salvage.Loaded) {
	sm, ok := l.SM.(*group.StateMachine)
	if !ok {
		return
	}
	ends := map[ident.RaftGroupID]int64{}
	for i := range r.rep.RaftGroups {
		row := &r.rep.RaftGroups[i]
		if p := r.img.Partition(row.id); limitsOffsets(r.img, p, row.NextOffset) {
			ends[p.RaftGroup] = row.NextOffset
		}
	}
	lowered, deleted := sm.Limit(r.img, ends)
	if lowered > 0 {
		g.note("offsets that were beyond the end of their partition and are lowered to it: %d", lowered)
	}
	if deleted > 0 {
		g.note("offsets that are deleted, because their partition does not exist: %d", deleted)
	}
}

// limitsOffsets reports whether the end of a group limits offsets. That of an empty partition does not if it will begin
// with the offsets of a mirror's source or of its origin.
func limitsOffsets(img *metadata.Image, p *metadata.Partition, next int64) bool {
	t := img.TopicByID(p.TopicID)
	return t != nil && (next > 0 || (!t.Mirroring.Live() && t.Origin.Backup(p.Partition) == nil))
}
