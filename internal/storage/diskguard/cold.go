package diskguard

import (
	"context"

	"chronik/internal/base/ident"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// methodColdSegments asks a peer for cold segments. The request has the first local offset of each partition of the
// asking node, and the answer the oldest cold segments from there on.
const methodColdSegments transport.Method[map[ident.GroupID]int64, []coldSegment] = "partition.cold_segments"

// mostColdSegments bounds the segments of one partition in an answer. The next request asks for further ones.
const mostColdSegments = 64

// coldSegment has the fields of a segment.Info that the entry which made it cold has.
type coldSegment struct {
	Group       ident.GroupID `json:"group"`
	BaseOffset  int64         `json:"base_offset"`
	Size        int64         `json:"size"`
	Term        int64         `json:"term"`
	Count       int64         `json:"count"`
	FolderTerm  int64         `json:"folder_term"`
	FolderCount int64         `json:"folder_count"`
	Written     int64         `json:"written"`
}

func (c coldSegment) info() segment.Info {
	return segment.Info{
		BaseOffset: c.BaseOffset, Size: c.Size, Term: c.Term, Count: c.Count,
		Folder: segment.Folder{Term: c.FolderTerm, Count: c.FolderCount}, Written: c.Written,
	}
}

// coldSegments answers methodColdSegments.
func (s *Space) coldSegments(
	_ context.Context, _ transport.PeerInfo, starts map[ident.GroupID]int64,
) (all []coldSegment, _ error) {
	for group, start := range starts {
		p := s.Partitions.Get(group)
		if p == nil || p.LocalStartOffset() <= max(start, p.LogStartOffset()) {
			continue
		}
		most := len(all) + mostColdSegments
		for _, i := range p.Segments() {
			if i.IsCold() && i.NextOffset > start && len(all) < most {
				all = append(all, coldSegment{
					group, i.BaseOffset, i.Size, i.Term, i.Count, i.Folder.Term, i.Folder.Count, i.Written,
				})
			}
		}
	}
	return all, nil
}

// freeOffloadedBy removes the files of the segments that are cold on a peer (rule S29). A node with a tight disk takes
// no entries from leaders, so it may never get those that made them cold. Old releases do not know the method.
func (s *Space) freeOffloadedBy(ctx context.Context, peer ident.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, freeEvery)
	defer cancel()
	starts := map[ident.GroupID]int64{}
	for group, p := range s.Partitions.All() {
		if p.Size() > 0 {
			starts[group] = p.LocalStartOffset()
		}
	}
	all, err := methodColdSegments.Call(ctx, s.Transport, peer, starts)
	if err != nil {
		return
	}
	byGroup := map[ident.GroupID][]segment.Info{}
	for _, c := range all {
		byGroup[c.Group] = append(byGroup[c.Group], c.info())
	}
	for group, cold := range byGroup {
		s.freeInPartition(group, "removed cold segments ahead of their turn: the disk has no room",
			func(sm *partition.StateMachine) bool { return sm.OffloadAhead(cold...) })
	}
}
