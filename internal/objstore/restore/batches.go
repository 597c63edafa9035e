package restore

import (
	"cmp"
	"context"
	"path"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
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

// loadOptions are those for a replica on the old disk. A partition keeps all that its corrupt segments do not hide.
func (r *recoverer) loadOptions(spec raftgroup.Spec) salvage.LoadOptions {
	o := r.target.options(spec)
	if spec.Kind != ident.KindPartition {
		return o
	}

	o.Bring = func(from, to string, size int64, open bool) error {
		if err := r.target.bring(from, to, size, open); err != nil {
			return err
		}
		// Only the index leads past a corrupt header. An intact segment does not need it.
		if index, ok := segment.IndexOf(from); ok {
			if st, err := r.o.FS.Stat(index); err == nil {
				_ = r.target.bring(index, path.Join(path.Dir(to), path.Base(index)), st.Size(), false)
			}
		}
		return nil
	}
	o.Open = partition.Opener{Handles: r.target.openers.handles}.OpenLastCopy
	return o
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
