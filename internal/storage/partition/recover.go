package partition

import (
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
)

// DropMissing moves the log start to the end of the last missing segment, so that the state is complete. It is for a
// recovery, in which no other copy is left. No replica may run with the state machine yet.
//
// Earlier segments go too, also remote ones. With a gap, consumers would skip records unnoticed, and would get records
// whose abort marker or tombstone was in it. For transactions, epochs and compaction, the result is that of
// DeleteRecords. Unlike that, it also works in a mirror.
func (s *StateMachine) DropMissing() {
	missing, _ := s.Missing()
	if len(missing) == 0 {
		return
	}

	start := missing[len(missing)-1].NextOffset
	s.log.DropBefore(start)
	s.epochs = s.epochs.from(start)
	s.publish()
}

// OpenLastCopy is Open for a recovery. No repair follows, so an active segment that would wait for one is sealed.
func (o Opener) OpenLastCopy(
	fs vfs.FS, dir string, blob []byte, files []raftgroup.CaptureFile,
) (raftgroup.StateMachine, error) {
	o.Repairs, o.AwaitsRepair = true, true
	opened, err := o.Open(fs, dir, blob, files)
	if err != nil {
		return nil, err
	}

	s := opened.(*StateMachine)
	s.log.SealUnindexed(s.lastStable())
	s.publish()
	return s, nil
}
