package partition

import "chronik/internal/raft/raftgroup"

// FreeBefore removes segments before offset, which must be a log start that the Raft group has committed. A replica may
// do so before it applies the entry with the log start, to make room for the entries before it. The result is the same:
//
//   - A committed log start holds on every later leader, and never goes back.
//   - The replica serves no client before it has applied all entries of earlier leaders (correctness rule 25).
//   - Only whole segments go, and not the active one, so later segments are the same as on other replicas.
//
// The exception is a log with segment.MaxSegments segments, whose number decides where the last one ends: its files may
// be divided differently. FreeBefore runs on the apply worker. It returns false if there is nothing to remove.
//
// It removes nothing from a compacted topic. An entry of compaction may come before the log start, and may name the
// segments. Without them it would have no effect here, but on the other replicas.
func (s *StateMachine) FreeBefore(offset int64) bool {
	if s.compacts() || len(s.marks) > 0 || !s.log.DropSealed(offset) {
		return false
	}
	s.epochs = s.epochs.from(s.log.StartOffset())
	s.publish()
	return true
}

// FreeAhead implements raftgroup.SpaceFreer. An entry with a log start beyond the current end may be refused when its
// turn comes, so it frees nothing ahead. Neither does one in a mirror.
func (s *StateMachine) FreeAhead(e raftgroup.Entry) bool {
	d, err := decodeEntry(e.Data)
	if err == nil && d.kind == KindOffloaded {
		i, err := decodeOffloaded(d.payload)
		return err == nil && s.OffloadAhead(i)
	}
	if err != nil || d.kind != KindLogStart || s.origin == mirroring {
		return false
	}
	offset, err := decodeOffset(d.payload)
	return err == nil && offset <= s.log.NextOffset() && s.FreeBefore(offset)
}

// HasRemoved reports whether files of removed segments wait for the next checkpoint, which allows their deletion
// (correctness rule 12). Without new records, none would be due. Any goroutine may call it.
func (s *StateMachine) HasRemoved() bool { return s.view.Load().log.HasDropped() }
