package segment

import (
	"context"
	"iter"
	"slices"
)

// This file repairs an interval whose batches contradict the sum in the index. Either of them may be the misdirected
// write, so the copies decide.

// mendForeign handles the part of an interval from at on, and returns the boundary at which the walk goes on.
func (m *mender) mendForeign(ctx context.Context, v interval, at boundary) (boundary, error) {
	end := v.to
	if end.pos > m.to.pos {
		end = m.to
	}
	ownSum, _ := v.sumIn(m.sums.r, false)

	confirmed := false
	for c, isOwn := range m.allCopies() {
		sum, ok := v.sumIn(c.File(m.s.name), false)
		confirmed = confirmed || (ok && sum == ownSum && !isOwn)
		for ok && sum == v.after {
			b, intact := m.batchOf(c, at)
			if !intact {
				break
			}
			var err error
			if at, err = m.take(at, b); err != nil || at.pos >= end.pos {
				return at, err
			}
		}
	}

	if confirmed {
		m.sums = sumCheck{}
		m.s.wrongSums.Store(true)
		m.s.indexed.Store(0)
		m.wrongIndex = true
		return at, m.syncNames()
	}
	return m.giveUp(ctx, at, end)
}

// allCopies yields the copies in the order in which they are asked, and whether each is on this node.
func (m *mender) allCopies() iter.Seq2[Copy, bool] {
	return func(yield func(Copy, bool) bool) {
		if m.DryRun || slices.ContainsFunc(m.own, func(c Copy) bool { return !yield(c, true) }) {
			return
		}
		for c := range m.Copies {
			if !yield(c, false) {
				return
			}
		}
	}
}
