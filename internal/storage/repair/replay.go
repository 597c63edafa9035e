package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"syscall"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// A former replica is one that applies no more entries: it is halted or quarantined, or belongs to an earlier identity
// of the data directory. Behind its checkpoint, only its Raft log says which bytes are records. A replay gets them as
// 'chronik cluster recover' does:
//
//  1. The sealed files of the checkpoint are linked into a new directory, and the last one is copied.
//  2. The entries up to the replica's commit index are applied there.
//  3. The later entries are applied one by one. Their bytes count only if a running replica confirms them (rule V8).
//  4. Backfills and repairs read that directory. It is removed when they have stopped reading.
//
// A replay changes neither the files nor the log of the replica. None of its steps is durable: a start removes the
// directory unread.

// replayed is the result of a replay.
type replayed struct {
	// committed has the bytes that may be sent. possible also has those that nobody has confirmed or refuted.
	committed, possible fileSizes
	// next is the offset after the last record.
	next int64
	// cut: the later entries of the log cannot be read.
	cut bool
}

// replayInto does the steps 1 to 3. The result is empty if a recovery could not use the replica either.
func (s *Service) replayInto(ctx context.Context, dir string, m *salvage.Remains) (replayed, error) {
	var out replayed
	witnesses := s.otherReplicas(ctx, m.Spec.Group)
	step := func(l *salvage.Loaded) error {
		out.note(l.SM.(*partition.StateMachine), l.Index <= m.Commit, witnesses)
		return ctx.Err()
	}

	l, err := m.Load(salvage.LoadOptions{
		FS: s.opt.FS, Dir: dir, Bring: s.bring, Step: step,
		Open: partition.Opener{
			Repairs: true, Crowded: func() bool { return s.checkRoom(dir, 0) != nil }, Erasures: s.opt.Erasures(m.Spec.Group),
		}.Open,
		Rebuild: func(f *raftgroup.MissingFile) (bool, error) {
			err := s.rebuild(ctx, f)
			if errors.Is(err, partition.ErrNotRebuilt) || errors.Is(err, partition.ErrMissing) || isUnusable(err) {
				return false, nil
			}
			return err == nil, err
		},
	})
	if err == nil {
		err = errors.Join(step(l), l.Cut, l.Close())
	}
	if isUnusable(err) {
		s.opt.Log.Warn("a former replica is not readable to its end", "replica", uint64(m.Spec.Replica), "err", err)
		out.cut = true
		return out, nil
	}
	return out, err
}

// note takes the files of the state after an entry. known: the replica itself knew that the entry is committed.
func (r *replayed) note(sm *partition.StateMachine, known bool, witnesses []replicaState) {
	own := sm.History()
	confirmed := known || (own.Next == r.next && r.possible == nil) // the entry has added no record
	refuted := false
	for _, w := range witnesses {
		same, sure := w.History.Continues(own)
		confirmed, refuted = confirmed || same, refuted || (sure && !same)
	}

	switch {
	case confirmed:
		r.committed, r.possible, r.next = r.committed.with(sm.HeldFiles()), nil, own.Next
	case !refuted:
		r.possible, r.next = r.possible.with(sm.HeldFiles()), own.Next
	}
}

// isUnusable reports whether an error means that data is corrupt or gone, so that another attempt would not help.
func isUnusable(err error) bool {
	return isCorruptLog(err) || errors.Is(err, raftgroup.ErrCorrupt) || errors.Is(err, partition.ErrCorrupt) ||
		errors.Is(err, segment.ErrCorrupt) || errors.Is(err, checkpoint.ErrCorrupt) ||
		errors.Is(err, checkpoint.ErrNoCheckpoint) || errors.Is(err, fs.ErrNotExist)
}

// bring is that of salvage.LoadOptions.
func (s *Service) bring(from, to string, size int64, open bool) error {
	if !open {
		return s.opt.FS.Link(from, to)
	}
	if err := s.checkRoom(path.Dir(to), size); err != nil {
		return err
	}

	src, err := s.opt.FS.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = src.Close() }() // read only

	dst, err := s.opt.FS.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, io.NewSectionReader(&aroundBadBlocks{f: src}, 0, size))
	vfs.StartWriteBack(dst, 0, size)
	return errors.Join(err, dst.Close())
}

// aroundBadBlocks reads zeros in the place of unreadable blocks. The checks of the batches find these.
type aroundBadBlocks struct {
	f   vfs.File
	bad vfs.BadBlocks
}

// ReadAt implements io.ReaderAt.
func (r *aroundBadBlocks) ReadAt(p []byte, off int64) (int, error) {
	n, _, err := r.bad.ReadAround(r.f, p, off)
	return n, err
}

// checkRoom returns an error if so many more bytes would take the reserve of the raftlog.
func (s *Service) checkRoom(dir string, bytes int64) error {
	usage, err := s.opt.FS.GetDiskUsage(dir)
	if need := bytes + s.opt.DiskReserve; err == nil && usage.AvailBytes < uint64(need) {
		return fmt.Errorf("it needs %d free bytes: %w", need, syscall.ENOSPC)
	}
	return nil
}
