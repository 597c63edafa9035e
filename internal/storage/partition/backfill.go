package partition

import (
	"context"
	"slices"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

// A replica may install a snapshot without the sealed segments that it lacks (decision 58). They are missing until the
// backfill has fetched them. That is a fact of this replica: the replicated state lists them as always.

// ErrMissing means that a read needs records which this replica has not backfilled yet. Readers get it together with
// ErrStorage, which clients retry.
var ErrMissing = segment.ErrMissing

var _ raftgroup.Backfilled = (*StateMachine)(nil)

func namesOf(segments []segment.Info) (names []string) {
	for _, i := range segments {
		names = append(names, i.Name())
	}
	return names
}

// omittedIn returns the names of the files of a state that may be absent from dir.
func omittedIn(fs vfs.FS, dir string, st *state) (names []string, _ error) {
	if len(st.segments) == 0 {
		return nil, nil
	}
	files, err := checkpoint.ReadMissing(fs, dir)
	if checkpoint.IsCorrupt(err) { // it excuses no file, and a replica that has them all does not need it
		return nil, nil
	}
	for _, f := range files {
		names = append(names, f.Name)
	}
	return names, err
}

// listMissing makes sure that the durable list of dir has these segments. A witness adds to it, and it may be corrupt.
func listMissing(fs vfs.FS, dir string, missing []segment.Info) error {
	if len(missing) == 0 {
		return nil
	}
	files := make([]checkpoint.DataFile, len(missing))
	for k, i := range missing {
		files[k] = checkpoint.DataFile{Name: i.Name(), Size: i.Size}
	}

	if listed, err := checkpoint.ReadMissing(fs, dir); err == nil && slices.Equal(listed, files) {
		return vfs.SyncDir(fs, dir) // an earlier call may have failed after the rename
	}
	return checkpoint.WriteMissing(fs, dir, files)
}

// DropFiles implements raftgroup.Backfilled.
func (s *StateMachine) DropFiles(files []raftgroup.CaptureFile) bool {
	sizes := make(map[string]int64, len(files))
	for _, f := range files {
		sizes[f.Name] = f.Size
	}
	dropped := s.log.DropFiles(sizes)
	s.omitted = s.omitted || dropped
	return dropped
}

// HasOldBytes reports whether the disk has bytes of sealed segments, which a witness may drop.
func (s *StateMachine) HasOldBytes() bool {
	log := s.view.Load().log
	sealed, _ := log.LocalSizes()
	return sealed > 0 || log.HasParts()
}

// DropParts removes the beginnings of the missing segments. The caller holds raftgroup.Replica.Backfill.
func (s *StateMachine) DropParts() error { return s.view.Load().log.DropParts() }

// IsIncomplete implements raftgroup.Backfilled.
func (s *StateMachine) IsIncomplete() bool { return s.view.Load().log.IsIncomplete() }

// MissingFiles implements raftgroup.Backfilled.
func (s *StateMachine) MissingFiles() []string {
	segments, _ := s.Missing()
	return namesOf(segments)
}

// Missing returns the missing segments, oldest first, and the number of their bytes that are still to be fetched.
func (s *StateMachine) Missing() (segments []segment.Info, bytes int64) {
	return s.view.Load().log.Missing()
}

// Backfill is that of the log. The caller holds raftgroup.Replica.Backfill, so no install replaces it.
func (s *StateMachine) Backfill(ctx context.Context, segments []segment.Info, sources []segment.Source) []error {
	defer s.watchers.notify() // reads wait for the segment

	v := s.view.Load()
	return v.log.Backfill(ctx, segments, segment.BackfillOptions{Sources: sources, Check: v.epochs.checkBatch})
}

// RemoveParts removes the bytes that Backfill has fetched of segments which are no longer missing.
func (s *StateMachine) RemoveParts() error { return s.view.Load().log.RemoveParts() }

// sealedShare is the part of a size from which an active segment is worth a seal.
const sealedShare = 16

// SealForBackfill proposes to seal the active segment if the log has more than above bytes, so that another replica can
// omit it. It does not wait: entries that the same goroutine proposes afterwards follow the seal. done is called only
// when the seal is applied, and must not block.
func (p *Partition) SealForBackfill(above int64, done func()) {
	log := p.sm.view.Load().log
	local, sealed := log.Tiers().LocalSegments()
	if sealed || len(local) == 0 || log.Size() <= above || local[len(local)-1].Size <= above/sealedShare {
		return
	}
	p.sealSoon(done)
}

// SealForWitness proposes to seal the active segment if it has at least least bytes, and a sixteenth of the log. A
// witness keeps that segment, so this bounds its share.
func (p *Partition) SealForWitness(least int64) {
	log := p.sm.view.Load().log
	if _, active := log.LocalSizes(); active >= least && active >= log.Size()/sealedShare {
		p.sealSoon(func() {})
	}
}

func (p *Partition) sealSoon(done func()) {
	if p.sm.view.Load().log.Tiers().Count() < segment.MaxSegments/2 { // as in Overdue
		p.propose(context.Background(), KindSealed, nil, func(_ raftgroup.Result, err error) {
			if err == nil {
				done()
			}
		})
	}
}
