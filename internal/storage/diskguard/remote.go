package diskguard

import (
	"context"

	"chronik/internal/base/ident"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// methodRemoteSegments asks a peer for remote segments. The request has the first local offset of each partition of the
// asking node, and the answer the oldest remote segments from there on.
const methodRemoteSegments transport.Method[map[ident.RaftGroupID]int64, []remoteSegment] = "partition.cold_segments"

// mostRemoteSegments bounds the segments of one partition in an answer. The next request asks for further ones.
const mostRemoteSegments = 64

// remoteSegment has the fields of a segment.Info that the entry which made it remote has.
type remoteSegment struct {
	RaftGroup   ident.RaftGroupID `json:"group"`
	BaseOffset  int64             `json:"base_offset"`
	Size        int64             `json:"size"`
	Term        int64             `json:"term"`
	Count       int64             `json:"count"`
	FolderTerm  int64             `json:"folder_term"`
	FolderCount int64             `json:"folder_count"`
	Written     int64             `json:"written"`
}

func (c remoteSegment) info() segment.Info {
	return segment.Info{
		BaseOffset: c.BaseOffset, Size: c.Size, Term: c.Term, Count: c.Count,
		Folder: segment.Folder{Term: c.FolderTerm, Count: c.FolderCount}, Written: c.Written,
	}
}

// remoteSegments answers methodRemoteSegments.
func (s *Space) remoteSegments(
	_ context.Context, _ transport.PeerInfo, starts map[ident.RaftGroupID]int64,
) (all []remoteSegment, _ error) {
	for group, start := range starts {
		p := s.Partitions.Get(group)
		if p == nil || p.LocalStartOffset() <= max(start, p.LogStartOffset()) {
			continue
		}
		most := len(all) + mostRemoteSegments
		for _, i := range p.Segments() {
			if i.IsRemote() && i.NextOffset > start && len(all) < most {
				all = append(all, remoteSegment{
					group, i.BaseOffset, i.Size, i.Term, i.Count, i.Folder.Term, i.Folder.Count, i.Written,
				})
			}
		}
	}
	return all, nil
}

// freeOffloadedBy removes the files of the segments that are remote on a peer (rule S29). A node with a tight disk
// takes no entries from leaders, so it may never get those that made them remote.
func (s *Space) freeOffloadedBy(ctx context.Context, peer ident.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, freeEvery)
	defer cancel()
	starts := map[ident.RaftGroupID]int64{}
	for group, p := range s.Partitions.All() {
		if p.Size() > 0 {
			starts[group] = p.LocalStartOffset()
		}
	}
	all, err := methodRemoteSegments.Call(ctx, s.Transport, peer, starts)
	if err != nil {
		return
	}
	byGroup := map[ident.RaftGroupID][]segment.Info{}
	for _, c := range all {
		byGroup[c.RaftGroup] = append(byGroup[c.RaftGroup], c.info())
	}
	for group, remote := range byGroup {
		s.freeInPartition(group, "removed remote segments early: the disk has no free space",
			func(sm *partition.StateMachine) bool { return sm.OffloadAhead(remote...) })
	}
}
