package clone

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/objstore/layout"
)

// This file finds the last state of a topic. It needs no notes of recovery points, because deleted topics stay longer
// than these. The partitions come from their newest backups. The offsets went with the topic, so they come from the
// note of its deletion. Without one, they come from the last backups before the deletion.

// atLast finds the last state of a topic, which is usually a deleted one. here is the present metadata.
func atLast(ctx context.Context, folder *layout.Cluster, name string, here *metadata.Image) (*source, error) {
	topics, err := folder.Topics(ctx)
	if err != nil {
		return nil, err
	}
	stored, err := layout.ChooseTopic(topics, name, func(id string) bool { return topicOf(here, id) != nil })
	if err != nil {
		return nil, hint.With(api.Errorf(api.ErrRefused, "%v", err), hint.Of(err))
	}
	return lastOf(ctx, folder, stored)
}

func lastOf(ctx context.Context, folder *layout.Cluster, stored layout.StoredTopic) (_ *source, err error) {
	s := &source{folder: folder, at: stored.Newest(), newestEnds: map[int]int64{}}
	for _, p := range stored.Parts {
		s.newestEnds[int(p.Partition)] = p.NextOffset
	}
	if s.topic, err = described(stored); err != nil {
		return nil, err
	}
	err = s.readPartitions(ctx, func(ctx context.Context, g ident.RaftGroupID) (*layout.Manifest, error) {
		if g == noGroup {
			return nil, nil
		}
		return folder.NewestComplete(ctx, g)
	})
	if err != nil {
		return nil, err
	}
	end, err := findEnd(ctx, folder, stored.Parts[0].RaftGroup)
	if err != nil {
		return nil, err
	}
	s.img = end.img
	if known := s.img.TopicByID(s.topic.ID); known != nil {
		s.topic.Configs, s.topic.Internal, s.topic.Origin = known.Configs, known.Internal, known.Origin
		added := s.topic.Partitions[min(len(known.Partitions), len(s.backups)):]
		s.topic.Partitions = slices.Concat(known.Partitions, added)
		s.backups = append(s.backups, make([]*layout.Manifest, len(s.topic.Partitions)-len(s.backups))...)
	}
	return s, s.readDeletion(ctx, end)
}

// readDeletion reads the note of the deletion, and the offsets. A corrupt note is like a missing one.
func (s *source) readDeletion(ctx context.Context, end ending) (err error) {
	if first := s.topic.Partitions[0].RaftGroup; first != noGroup {
		if s.deletion, err = s.folder.ReadDeletion(ctx, first); err != nil && !layout.IsLoss(err) {
			return err
		}
	}
	noted := s.notedOffsets()
	s.oldOffsets = s.deletion.At.IsZero() || slices.ContainsFunc(s.img.Coordinators, func(p *metadata.Partition) bool {
		return noted[p.RaftGroup] == nil
	})
	err = s.readGroups(func(shard ident.RaftGroupID) ([]group.ClonedGroup, error) {
		// If the metadata lacks the topic, the offsets under its name may be those of an earlier one.
		if noted[shard] != nil || s.img.TopicByID(s.topic.ID) == nil {
			return nil, nil
		}
		return s.lastOffsets(ctx, shard, end)
	})
	for _, shard := range slices.Sorted(maps.Keys(noted)) {
		s.groups = append(s.groups, noted[shard]...)
	}
	return err
}

// notedOffsets returns the offsets from the note of the deletion, by shard. It may have shards that img lacks.
func (s *source) notedOffsets() map[ident.RaftGroupID][]group.ClonedGroup {
	all := map[ident.RaftGroupID][]group.ClonedGroup{}
	for shard, text := range s.deletion.Offsets {
		var groups []group.ClonedGroup
		if codec.UnmarshalJSON(text, &groups) != nil {
			continue
		}
		for i := range groups {
			groups[i].Offsets = slices.DeleteFunc(groups[i].Offsets, func(o group.ClonedOffset) bool {
				return o.Partition < 0 || int(o.Partition) >= len(s.backups)
			})
		}
		all[shard] = groups
	}
	return all
}

// noGroup stands for the Raft group of a partition that has no backup.
const noGroup = ^ident.RaftGroupID(0)

// described returns the topic as far as the object store describes it.
func described(stored layout.StoredTopic) (*metadata.Topic, error) {
	t := &metadata.Topic{Name: stored.Name, Configs: stored.Configs}
	if stored.Partitions > metadata.MaxPartitions {
		return nil, api.Errorf(api.ErrRefused, "the object store describes %s with %d partitions", stored.Name,
			stored.Partitions)
	}
	for range stored.Partitions {
		t.Partitions = append(t.Partitions, &metadata.Partition{RaftGroup: noGroup})
	}
	for _, p := range stored.Parts {
		t.Partitions[p.Partition].RaftGroup = p.RaftGroup
	}
	return t, t.ID.UnmarshalText([]byte(stored.ID))
}

// ending is the time in which a topic was deleted.
type ending struct {
	// img is the newest metadata from before the deletion, and before is its date. It is empty if there is none.
	img    *metadata.Image
	before time.Time
	// after is the date of the oldest metadata that shows the deletion. It is far in the future if there is none.
	after time.Time
}

// findEnd bisects the backups of the metadata for the deletion of a Raft group.
func findEnd(ctx context.Context, folder *layout.Cluster, g ident.RaftGroupID) (ending, error) {
	end := ending{img: metadata.NewCache().Image(), after: time.UnixMilli(1 << 60)}
	refs, err := folder.Backups(ctx, ident.MetaRaftGroup)
	for err == nil && len(refs) > 0 {
		mid := len(refs) / 2
		var m *layout.Manifest
		var img *metadata.Image
		if m, err = folder.Manifest(ctx, refs[mid]); err == nil {
			img, err = folder.Image(ctx, m)
		}
		switch {
		case layout.IsLoss(err):
			refs, err = slices.Delete(refs, mid, mid+1), nil
		case err != nil:
		case img.Deleted(g):
			end.after, refs = m.CreatedAt, refs[mid+1:]
		default:
			end.img, end.before, refs = img, m.CreatedAt, refs[:mid]
		}
	}
	return end, err
}

// uploadedSoon is the time within which the object store learns of a deletion.
const uploadedSoon = 5 * time.Second

// lastOffsets returns the offsets of the topic in the last backup of a shard that is from before the deletion. A
// backup from just before end.after may have lost them already. Then the one before it counts.
func (s *source) lastOffsets(ctx context.Context, shard ident.RaftGroupID, end ending) ([]group.ClonedGroup, error) {
	for before := end.after; ; {
		m, err := s.folder.BackupAt(ctx, shard, before.Add(-time.Millisecond))
		if errors.Is(err, layout.ErrNoBackup) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		groups, err := s.offsetsIn(ctx, m)
		isNearTheEnd := m.CreatedAt.After(end.before) && end.after.Sub(m.CreatedAt) < uploadedSoon
		if err != nil || len(groups) > 0 || !isNearTheEnd {
			return groups, err
		}
		before = m.CreatedAt
	}
}
