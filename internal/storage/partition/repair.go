package partition

import (
	"context"

	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// Repair overwrites corrupt batches with intact copies. It sets the Check of o.
func (s *StateMachine) Repair(ctx context.Context, o segment.RepairOptions) (done segment.Repaired, err error) {
	o.Check = func(b record.Batch) error {
		v := s.view.Load()
		if b.NextOffset() > v.next {
			return nil // it is being applied
		}
		return v.epochs.checkBatch(b)
	}
	err = s.read(func(v *view) error {
		done, err = v.log.Repair(ctx, o)
		return err
	})
	return done, err
}

// ReadFile is that of the log. It serves the repair of another replica.
func (s *StateMachine) ReadFile(name string, p []byte, off int64) (int, error) {
	return s.view.Load().log.ReadFile(name, p, off)
}

// ClearForeign is that of the log. It serves the snapshots of other replicas.
func (s *StateMachine) ClearForeign(name string, p []byte, off int64) error {
	return s.view.Load().log.ClearForeign(name, p, off)
}

// EncodeIndex is that of the log. It serves the reads of an incomplete leader.
func (s *StateMachine) EncodeIndex(name string) ([]byte, error) {
	return s.view.Load().log.EncodeIndex(name)
}

// CorruptionAtOpen implements raftgroup.CorruptionReporter.
func (s *StateMachine) CorruptionAtOpen() error {
	return fromSegment(s.view.Load().log.CorruptionAtOpen())
}
