package partition

import (
	"context"
	"errors"
	"math"

	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// plan names the segments that a pass compacts, and the records that it reads first.
type plan struct {
	// segments are sealed, and older than min.compaction.lag.ms. All their transactions have ended.
	segments []segment.Info
	// from and to are the range of records that some of the segments do not know yet.
	from, to int64
	// obstacle is that of the next sealed segment.
	obstacle Obstacle
}

// newPlan returns the plan for the segments of a log, without the active one. start is the log start.
func newPlan(sealed []segment.Info, start int64, obstacle func(segment.Info) Obstacle) plan {
	p := plan{from: math.MaxInt64}
	for _, i := range sealed {
		p.obstacle = obstacle(i)
		if p.obstacle != NoObstacle {
			break // the later ones wait, too, because a pass takes the oldest first (rule S9)
		}
		p.segments = append(p.segments, i)
		p.from, p.to = min(p.from, cleanOffset(i)), i.NextOffset
	}
	p.from = min(max(p.from, start), p.to)
	return p
}

// dirtyBytes returns the size of the records that no pass has covered, and that of all.
func (p *plan) dirtyBytes() (dirty, total int64) {
	for _, i := range p.segments {
		total += i.Size
		span := i.NextOffset - i.BaseOffset
		if i.NextOffset > p.from {
			part := float64(i.NextOffset-max(p.from, i.BaseOffset)) / float64(span)
			dirty += int64(part * float64(i.Size))
		}
	}
	return dirty, total
}

// splitInputs divides segments into neighbours that fit into one output of at most maxBytes, whose records span at most
// maxMs.
func splitInputs(segments []segment.Info, maxBytes, maxMs int64) [][]segment.Info {
	var all [][]segment.Info
	first, size := 0, int64(0)
	for k, i := range segments {
		base := segments[first]
		span := i.MaxTimestamp - base.FirstTimestamp // of two times that producers chose: it may overflow
		late := i.MaxTimestamp > base.FirstTimestamp && (span > maxMs || span < 0)
		if k > first && (size+i.Size > maxBytes || i.NextOffset-base.BaseOffset > math.MaxInt32 || late) {
			all = append(all, segments[first:k])
			first, size = k, 0
		}
		size += i.Size
	}
	if len(segments) > 0 {
		all = append(all, segments[first:])
	}
	return all
}

// worthJoining reports whether inputs from which nothing is removed are written again, so that the log has fewer
// segments. A large segment is not copied for a few small ones.
func worthJoining(inputs []segment.Info) bool {
	var sum, largest int64
	for _, i := range inputs {
		sum, largest = sum+i.Size, max(largest, i.Size)
	}
	return len(inputs) > 1 && (sum-largest >= largest || len(inputs) >= 16)
}

// decision decides about each record of a pass.
type decision struct {
	*survey
	// tombstones below this offset may go (rule S7).
	tombstones int64
	// last is the offset of a record that stays, and whole the base offset of a batch that stays as it is; -1 if there
	// is none (rule S12).
	last, whole int64
}

// keep reports whether a record with a key stays.
func (d *decision) keep(r record.Record) bool {
	return r.Offset == d.last || (!d.keys.supersedes(r.Key, r.Offset) && (r.Value != nil || r.Offset >= d.tombstones))
}

var errFound = errors.New("found")

// findsRemoval reads a range of offsets, and reports whether a pass removes something there. Transactions count: below
// the clean offset there are none.
func (d *decision) findsRemoval(
	ctx context.Context, pin *segment.Pin, from, to int64, limit segment.Limit,
) (bool, error) {
	if from >= to {
		return false, nil
	}
	err := pin.EachBatch(ctx, from, to, limit,
		func(b record.Batch, committed bool) error {
			switch {
			case b.BaseOffset() == d.whole:
				return nil
			case !committed || b.IsTransactional():
				return errFound
			}
			err := b.ForEachPlain(func(r record.Record) error {
				if r.Key != nil && !d.keep(r) {
					return errFound
				}
				return nil
			})
			if errors.Is(err, errFound) {
				return err
			}
			return nil // batches that cannot be read stay whole
		})
	if errors.Is(err, errFound) {
		return true, nil
	}
	return false, err
}
