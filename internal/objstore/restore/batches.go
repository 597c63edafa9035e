package restore

import (
	"cmp"
	"context"
	"time"

	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// badBatches describes the corruption in the records of a state that can be opened.
type badBatches struct {
	// cause is the first error. It is nil if all batches are intact.
	cause error
	// lost has the offsets that readers cannot get.
	lost []segment.Offsets
}

// findBadBatches checks the records of a partition.
func findBadBatches(ctx context.Context, l *salvage.Loaded) (badBatches, error) {
	p, ok := l.SM.(*partition.StateMachine)
	if !ok {
		return badBatches{}, nil
	}
	bad := badBatches{cause: cmp.Or(p.CorruptionAtOpen(), p.Verify(ctx))}
	if bad.cause == nil {
		return bad, nil
	}
	found, err := p.Repair(ctx, segment.RepairOptions{DryRun: true})
	start, _ := p.Offsets()
	for _, o := range found.Unreadable {
		if o.To > start {
			bad.lost = append(bad.lost, segment.Offsets{From: max(o.From, start), To: o.To})
		}
	}
	return bad, err
}

// keepCorruption reports the corruption of a state that is kept.
func (b *builder) keepCorruption(g *RaftGroup, bad badBatches) {
	if bad.cause != nil {
		g.note("kept with corruption: %v", bad.cause)
	}
	for _, o := range bad.lost {
		b.agreement.reach[g.id] = time.Time{} // rule P12: they may be the output of any offset
		b.rep.Losses = append(b.rep.Losses, Loss{
			RaftGroup: g.RaftGroup, FromOffset: o.From, NextOffset: o.To,
			Cause: "they are corrupt; readers stop there, and the partition gets no further replicas and no backups " +
				"until they are deleted",
		})
	}
}
