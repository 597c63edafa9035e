package layout

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
)

// The time of a recovery point is from the clock of a node. This file finds the notes of a clock that was wrong (rule
// P13).
//
// The store's date of a note only raises a suspicion: the store's clock may be the wrong one, and a copy of the store has
// new dates. The Raft indexes decide, because they need no clock.

const (
	// ClockTolerance is the difference from which a clock counts as ahead.
	ClockTolerance = 10 * time.Second
	// marksAge is the longest time for which a cluster writes notes, and none of its marks.
	marksAge = 10 * time.Minute
	// maxNeighbors is the number of recovery points with which a note is compared. The nearest may lack its groups.
	maxNeighbors = 3
)

// clockError is the direction in which a clock was wrong.
type clockError int8

const (
	clockRight clockError = iota
	clockAhead
	clockBehind
)

// taken returns the place of a note in the cluster's past. That of a clock that was behind is its date in the store.
func (n listedNote) taken() time.Time {
	if n.clock == clockBehind {
		return n.Modified
	}
	return n.At
}

// suspicion is the reason to check the time of a note.
type suspicion struct {
	clockError
	// written is the date of the note in the store. It is zero if that is suspect, too.
	written time.Time
}

// suspicionAbout compares a note with the dates of the store. A directory has those of its machine, whose clock may have
// been wrong as well. But the marks are overwritten, so that the newest one shows the time of the last writes.
func suspicionAbout(n listedNote, lastMark time.Time) suspicion {
	switch late := n.Modified.Sub(n.At); {
	case !lastMark.IsZero() && n.Modified.Sub(lastMark) > marksAge && n.At.Sub(lastMark) > marksAge:
		return suspicion{clockError: clockAhead}
	case late < -ClockTolerance:
		return suspicion{clockAhead, n.Modified}
	case late > max(n.Every, time.Minute):
		return suspicion{clockBehind, n.Modified}
	}
	return suspicion{}
}

// span is a part of a list of times.
type span struct{ from, to int }

// neighbors returns those of the sorted times that are nearest to the time of a note, on the side of its date in the
// store. There are none unless one lies between the two.
func (d suspicion) neighbors(at int64, times []int64) (_ span, found bool) {
	i, has := slices.BinarySearch(times, at)
	if has && d.clockError == clockBehind {
		i++
	}
	switch {
	case d.clockError == clockAhead && i > 0:
		return span{max(i-maxNeighbors, 0), i}, times[i-1] >= d.written.UnixMilli()
	case d.clockError == clockBehind && i < len(times):
		return span{i, min(i+maxNeighbors, len(times))}, times[i] <= d.written.UnixMilli()
	}
	return span{}, false
}

// markMisdated sets the field clock of each suspect note whose indexes contradict its time. It compares them with
// those of recovery points that are not suspect. Usually there is no such note, and nothing is read.
func (c *Cluster) markMisdated(ctx context.Context, notes []listedNote) error {
	marks, err := c.MarkDates(ctx)
	if err != nil {
		return err
	}
	var lastMark time.Time
	for _, date := range marks {
		if date.After(lastMark) {
			lastMark = date
		}
	}

	trusted := map[int64][]listedNote{}
	for _, n := range notes {
		if suspicionAbout(n, lastMark).clockError == clockRight {
			trusted[n.At.UnixMilli()] = append(trusted[n.At.UnixMilli()], n)
		}
	}
	times := slices.Sorted(maps.Keys(trusted))
	suspects := map[span][]*listedNote{}
	for i, n := range notes {
		if s, found := suspicionAbout(n, lastMark).neighbors(n.At.UnixMilli(), times); found {
			suspects[s] = append(suspects[s], &notes[i])
		}
	}

	inOrder := func(a, b span) int { return cmp.Or(a.from-b.from, a.to-b.to) }
	for _, s := range slices.SortedFunc(maps.Keys(suspects), inOrder) {
		neighbors := RecoveryPoint{At: time.UnixMilli(times[s.from])}
		for _, at := range times[s.from:s.to] {
			neighbors.notes = append(neighbors.notes, trusted[at]...)
		}
		if err := c.confront(ctx, suspects[s], neighbors); err != nil {
			return err
		}
	}
	return nil
}

// confront marks the notes that are dated after the neighbors and have an older state, and the other way round.
func (c *Cluster) confront(ctx context.Context, suspects []*listedNote, neighbors RecoveryPoint) error {
	known, err := c.ReadRecoveryPoint(ctx, neighbors)
	if err != nil {
		return err
	}
	return task.Each(len(suspects), lossReaders, func(i int) error {
		n := suspects[i]
		groups, err := c.readNote(ctx, *n)
		switch {
		case n.At.After(known.At) && hasOlder(groups, known.RaftGroups):
			n.clock = clockAhead
		case n.At.Before(known.At) && hasOlder(known.RaftGroups, groups):
			n.clock = clockBehind
		}
		return err
	})
}

// hasOlder reports whether a has an older state than b of some group.
func hasOlder(a, b map[ident.RaftGroupID]ident.Index) bool {
	for g, index := range a {
		if index < b[g] {
			return true
		}
	}
	return false
}
