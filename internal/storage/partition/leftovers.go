package partition

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/storage/segment"
)

// Leftovers returns the paths of the replica's files that may have records, and that its state does not need. It looks
// at the disk, so it also finds a file whose removal has failed. A file that is being added may be among them.
func (s *StateMachine) Leftovers() (paths []string, _ error) {
	v := s.view.Load()
	base := s.fs.PathDir(v.dir)
	dirs, err := vfs.List(s.fs, base)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	segments := v.log.Segments()
	missing, _ := v.log.Missing()
	isNeeded := func(dir string, file segment.Info, suffix string) bool {
		live, _ := segmentAt(segments, file.BaseOffset)
		lacked, isMissing := segmentAt(missing, file.BaseOffset)
		switch dir {
		case v.dir:
			return live.Size > 0 && live.Name() == file.Name() && !live.IsRemote()
		case checkpoint.PreparedDir(base):
			return !useless(file, segments, v.start)
		case checkpoint.BackfillDir(base): // a head was an active segment, and may have a tail
			return isMissing && lacked.Name() == file.Name() && suffix == checkpoint.PartSuffix
		}
		return false
	}
	for _, name := range dirs {
		dir := s.fs.PathJoin(base, name)
		if st, err := s.fs.Stat(dir); err != nil || !st.IsDir() {
			continue
		}
		names, err := vfs.List(s.fs, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, name := range names {
			stem, suffix, _ := strings.Cut(name, ".seg")
			if file, ok := segment.ParseName(stem + ".seg"); ok && !isNeeded(dir, file, suffix) {
				paths = append(paths, s.fs.PathJoin(dir, name))
			}
		}
	}
	slices.Sort(paths)
	return paths, nil
}

// Tails is that of the log.
func (s *StateMachine) Tails() (segment.Tails, error) { return s.view.Load().log.Tails() }

// HasTails is that of the log.
func (s *StateMachine) HasTails(t segment.Tails) (bool, error) { return s.view.Load().log.HasTails(t) }

// ClearTails is that of the log. The caller holds raftgroup.Replica.WithoutPlaces.
func (s *StateMachine) ClearTails(t segment.Tails) error { return s.log.ClearTails(t) }
