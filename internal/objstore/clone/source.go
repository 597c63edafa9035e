package clone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/objstore/layout"
)

// source is a topic as the object store has it at one time.
type source struct {
	folder *layout.Cluster
	at     time.Time
	// img is the metadata of that time. It may lack the topic if the topic has existed only for a short time.
	img   *metadata.Image
	topic *metadata.Topic
	// backups has the backup of each partition, nil for an empty one.
	backups []*layout.Manifest
	groups  []group.ClonedGroup
	// deletion and oldOffsets belong to the last state of a topic. oldOffsets: groups may have committed later ones.
	deletion   layout.Deletion
	oldOffsets bool
	// newestEnds has the next offsets of the newest backups by partition, also of those whose objects are missing.
	newestEnds map[int]int64
	// current: the topic was uploaded for this request.
	current bool
}

// topicOf returns the topic with a name or an id, or nil.
func topicOf(img *metadata.Image, name string) *metadata.Topic {
	var id metadata.TopicID
	if t := img.Topic(name); t != nil || id.UnmarshalText([]byte(name)) != nil {
		return t
	}
	return img.TopicByID(id)
}

// finder returns the backup of a group, nil if the group is empty.
type finder func(context.Context, ident.RaftGroupID) (*layout.Manifest, error)

// readPartitions finds the backups of the partitions.
func (s *source) readPartitions(ctx context.Context, find finder) error {
	s.backups = make([]*layout.Manifest, len(s.topic.Partitions))
	return task.Each(len(s.backups), atOnce, func(i int) (err error) {
		if s.backups[i], err = find(ctx, s.topic.Partitions[i].RaftGroup); err != nil {
			return &groupError{fmt.Sprintf("%s-%d", s.topic.Name, i), err}
		}
		return nil
	})
}

// readGroups reads the offsets of the topic in each shard.
func (s *source) readGroups(read func(shard ident.RaftGroupID) ([]group.ClonedGroup, error)) error {
	all := make([][]group.ClonedGroup, len(s.img.Coordinators))
	err := task.Each(len(all), atOnce, func(i int) (err error) {
		if all[i], err = read(s.img.Coordinators[i].RaftGroup); err != nil {
			return &groupError{s.img.Coordinators[i].Name(), err}
		}
		return nil
	})
	s.groups = slices.Concat(all...)
	return err
}

// offsetsIn returns the offsets of the topic in the backup of a shard, which may be nil.
func (s *source) offsetsIn(ctx context.Context, m *layout.Manifest) ([]group.ClonedGroup, error) {
	if m == nil {
		return nil, nil
	}
	blob, err := s.folder.State(ctx, m)
	if err != nil {
		return nil, err
	}
	byTopic, err := group.ReadClonedGroups(blob, s.img, s.topic)
	return byTopic[s.topic.Name], err
}

// read finds the backups of the partitions and reads the offsets.
func (s *source) read(ctx context.Context, find finder) error {
	if err := s.readPartitions(ctx, find); err != nil {
		return err
	}
	return s.readGroups(func(shard ident.RaftGroupID) ([]group.ClonedGroup, error) {
		m, err := find(ctx, shard)
		if err != nil {
			return nil, err
		}
		return s.offsetsIn(ctx, m)
	})
}

// present uploads a topic of this cluster and the offsets of all groups.
func (o *Options) present(ctx context.Context, folder *layout.Cluster, name string) (*source, error) {
	img := o.Metadata.Image()
	s := &source{folder: folder, img: img, topic: topicOf(img, name)}
	switch {
	case s.topic == nil:
		return nil, hint.With(api.Errorf(api.ErrNotFound, "topic %s does not exist", name),
			"'chronik backup restore' brings back a deleted topic")
	case s.topic.Origin != nil:
		return nil, stillCopied(s.topic.Name)
	}
	refs := map[ident.RaftGroupID]layout.Ref{}
	for _, groups := range [][]*metadata.Partition{img.Coordinators, s.topic.Partitions} { // in this order (rule P12)
		uploaded, err := o.Upload(ctx, metadata.RaftGroupsOf(groups))
		if err != nil {
			return nil, fmt.Errorf("upload %s and the offsets of its groups: %w", s.topic.Name, err)
		}
		maps.Copy(refs, uploaded)
	}
	s.current = true
	err := s.read(ctx, func(ctx context.Context, g ident.RaftGroupID) (*layout.Manifest, error) {
		if refs[g].Index == 0 {
			return nil, nil
		}
		return folder.BackupOf(ctx, g, refs[g].Index)
	})
	s.at = o.Wall()
	return s, err
}

// atRecoveryPoint finds a topic at the recovery point that belongs to a time.
func atRecoveryPoint(ctx context.Context, folder *layout.Cluster, name string, at time.Time) (*source, error) {
	// ChooseRecoveryPoint succeeds only right after a call that finds nothing missing, so s is that of the chosen
	// recovery point.
	s := &source{folder: folder}
	_, err := folder.ChooseRecoveryPoint(ctx, at, func(ctx context.Context, cv *layout.Cover) ([]string, error) {
		return s.readRecoveryPoint(ctx, cv, name)
	})
	e, uncovered := errors.AsType[*layout.UncoveredError](err)
	switch {
	case uncovered && slices.Equal(e.Missing, []string{noTopic}):
		return nil, hint.With(api.Errorf(api.ErrNotFound, "topic %s did not exist at %s", name,
			layout.RecoveryPointText(e.Cover.At)), "--at last takes the newest backups of a deleted topic")
	case uncovered || errors.Is(err, layout.ErrNoRecoveryPoints):
		return nil, hint.With(api.Errorf(api.ErrRefused, "%v", err),
			cmp.Or(folder.EarlierFolder(ctx, at),
				"'chronik backup list' shows the recovery points; --at last takes the newest backups of the topic"))
	}
	return s, err
}

// noTopic is the missing part of a recovery point at which the topic did not exist. No group has this name.
const noTopic = ""

// readRecoveryPoint fills s from a recovery point. It returns the names of the groups that the recovery point lacks.
func (s *source) readRecoveryPoint(ctx context.Context, cv *layout.Cover, name string) (missing []string, err error) {
	m, err := cv.Backup(ctx, ident.MetaRaftGroup)
	if err == nil && m != nil {
		s.img, err = s.folder.Image(ctx, m)
	}
	if layout.IsLoss(err) || (err == nil && m == nil) {
		return []string{metadata.MetaTopic}, nil
	}
	if err != nil {
		return nil, err
	}
	s.at, s.topic = cv.At, topicOf(s.img, name)
	if s.topic == nil {
		return []string{noTopic}, nil
	}
	for _, p := range slices.Concat(s.topic.Partitions, s.img.Coordinators) {
		if !cv.Covers(p.RaftGroup) {
			missing = append(missing, p.Name())
		}
	}
	if len(missing) > 0 {
		return missing, nil
	}
	err = s.read(ctx, cv.Backup)
	if e, ok := errors.AsType[*groupError](err); ok && layout.IsLoss(err) {
		return []string{e.name}, nil
	}
	return nil, err
}

// groupError is an error with the backup of a Raft group.
type groupError struct {
	name string
	err  error
}

func (e *groupError) Error() string { return e.name + ": " + e.err.Error() }
func (e *groupError) Unwrap() error { return e.err }

func stillCopied(topic string) error {
	return hint.With(api.Errorf(api.ErrRefused, "the older records of %s are still being copied to it", topic),
		"try again when 'chronik status' shows no copy any more, and with --at choose a time after that")
}
