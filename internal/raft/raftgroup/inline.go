package raftgroup

import (
	"errors"
	"fmt"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
)

// The first snapshot of a replica is inline if it has no data files: its checkpoint is a part of the install record,
// and costs no file, directory or sync of its own. The replica stays in its first generation, and has no checkpoint.
// So it is like a founder, except that its log begins at this state instead of the empty one: it trims nothing and
// offers nothing before it has written a checkpoint. From then on, that file counts.

// inlineBytes bounds an inline checkpoint, because the raftlog keeps it in memory and relocates it.
const inlineBytes = 1 << 10

// mayInline reports whether the replica installs a snapshot inline.
func (r *raftCore) mayInline(s *snapshot.Small) bool {
	return r.last == 0 && len(s.Files) == 0 && len(s.Checkpoint) <= inlineBytes
}

// installRecord returns the record that makes a snapshot the replica's state.
func installRecord(snap *snaprecv.Snapshot) *raftlog.Install {
	in := &raftlog.Install{Index: snap.Index, Term: snap.Term, Generation: snap.Generation, Info: snap.Inline}
	if !snap.IsInline() {
		in.Info = snap.Membership.ConfBytes()
	}
	return in
}

// StoredState is the state to which a replica applies its log at a start.
type StoredState struct {
	checkpoint.State
	// Inline: it is from the install record, and the replica has no checkpoint yet.
	Inline bool
}

// LiveGeneration returns the generation that the raftlog names for a replica.
func LiveGeneration(log *raftlog.View) uint64 {
	if in := log.Install(); in != nil {
		return in.Generation
	}
	return checkpoint.FirstGeneration
}

// ReadState reads the state of a replica. dir is that of its live generation. The state is nil for a replica that
// begins with the empty one.
func ReadState(fs vfs.FS, dir string, log *raftlog.View) (*StoredState, error) {
	s, err := checkpoint.Load(fs, dir)
	if err == nil {
		return &StoredState{State: s}, nil
	}
	if !errors.Is(err, checkpoint.ErrNoCheckpoint) || LiveGeneration(log) != checkpoint.FirstGeneration {
		return nil, err
	}

	in := log.Install()
	if in == nil {
		return nil, nil
	}
	if s.Checkpoint, s.Blob, err = checkpoint.Decode(in.Info); err != nil {
		return nil, fmt.Errorf("the install record at index %d: %w", in.Index, err)
	}
	return &StoredState{State: s, Inline: true}, nil
}
