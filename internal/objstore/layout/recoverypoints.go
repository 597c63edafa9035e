package layout

import (
	"context"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

const (
	// SpareTime is how much longer everything stays than a restore offers it (rule W3).
	SpareTime = 24 * time.Hour
	// MaxLate is the time after its recovery point within which a capture must be taken to belong to it.
	MaxLate = 5 * time.Second
)

// NextMultiple returns the first time after t that is a multiple of step, counted from 1970.
func NextMultiple(t time.Time, step time.Duration) time.Time {
	ms := step.Milliseconds()
	return time.UnixMilli((t.UnixMilli()/ms + 1) * ms).UTC()
}

// IsRetained reports whether the recovery point t is one of those that stay at the time now (rule P2): each one of the
// last hour, then each quarter of an hour, and after a day each full hour, up to keep. A recovery point after now is
// offered.
func IsRetained(t, now time.Time, keep time.Duration) bool {
	age := now.Sub(t)
	return age <= keep && t.UnixMilli()%GridStep(age).Milliseconds() == 0
}

// GridStep returns the least distance of the offered recovery points of that age.
func GridStep(age time.Duration) time.Duration {
	switch {
	case age <= time.Hour:
		return time.Millisecond
	case age <= 24*time.Hour:
		return 15 * time.Minute
	}
	return time.Hour
}

// RecoveryPoint is a time at which the nodes captured their groups.
type RecoveryPoint struct {
	At time.Time
	// Step is the distance to the next recovery point, if none is missing.
	Step time.Duration
	// Missing is the number of groups that no note counts. ReadRecoveryPoint finds their ids.
	Missing int

	notes []listedNote
	// age is the difference between the dates of its first note and of the newest note in the store.
	age time.Duration
}

// RecoveryPoints is a list of recovery points, the oldest first.
type RecoveryPoints []RecoveryPoint

// RecoveryPoints returns the offered recovery points, also those in which groups are missing. Ages count from the
// newest note, by the dates of the store (rule W1), so a cluster that has ended still offers its past.
func (c *Cluster) RecoveryPoints(ctx context.Context) (RecoveryPoints, error) {
	all, keep, err := c.ListRecoveryPoints(ctx)
	return all.retained(keep), err
}

func (ms RecoveryPoints) retained(keep time.Duration) RecoveryPoints {
	return slices.DeleteFunc(ms, func(m RecoveryPoint) bool { return !IsRetained(m.At, m.At.Add(m.age), keep) })
}

// ListRecoveryPoints returns all recovery points that have a note with the right time (rule P13), and the value of
// object_store.keep in the newest note.
func (c *Cluster) ListRecoveryPoints(ctx context.Context) (all RecoveryPoints, keep time.Duration, err error) {
	notes, err := c.listNotes(ctx)
	if err == nil {
		err = c.markMisdated(ctx, notes)
	}
	if err != nil {
		return nil, 0, err
	}
	all, keep = recoveryPointsOf(notes)
	return slices.DeleteFunc(all, func(m RecoveryPoint) bool { return m.notes[0].clock != clockRight }), keep, nil
}

func (c *Cluster) listNotes(ctx context.Context) (notes []listedNote, err error) {
	err = c.b.List(ctx, c.recoveryPointsDir(), func(o bucket.Object) error {
		if n, ok := parseNoteName(o); ok {
			notes = append(notes, n)
		}
		return nil
	})
	return notes, err
}

// recoveryPointsOf sorts notes into recovery points. Those of a wrong clock form their own, even at the same time.
func recoveryPointsOf(notes []listedNote) (all RecoveryPoints, keep time.Duration) {
	type point struct {
		at    int64
		clock clockError
	}
	byPoint := map[point][]listedNote{}
	var newest listedNote
	for _, n := range notes {
		p := point{n.At.UnixMilli(), n.clock}
		byPoint[p] = append(byPoint[p], n)
		if n.clock != clockAhead && !n.Modified.Before(newest.Modified) {
			newest = n
		}
	}

	for _, ns := range byPoint {
		all = append(all, recoveryPointOf(ns, newest.Modified))
	}
	slices.SortFunc(all, func(a, b RecoveryPoint) int { return a.notes[0].taken().Compare(b.notes[0].taken()) })
	return all, newest.Keep
}

// recoveryPointOf sums up the notes of one recovery point. now is a date of the store.
func recoveryPointOf(notes []listedNote, now time.Time) RecoveryPoint {
	m := RecoveryPoint{At: notes[0].At, notes: notes}
	byNode := map[ident.NodeID]int{}
	for _, n := range notes {
		byNode[n.Node] = max(byNode[n.Node], n.groups)
		m.Missing, m.Step = max(m.Missing, n.Total), max(m.Step, n.Every)
		m.age = max(m.age, now.Sub(n.Modified))
	}
	for _, groups := range byNode {
		m.Missing = max(m.Missing-groups, 0)
	}
	m.Step = max(m.Step, GridStep(m.age))
	return m
}

// Range is a series of recovery points at equal distances.
type Range struct {
	From, To time.Time
	// Every is the distance. It is 0 if the range has one recovery point.
	Every time.Duration
	// Missing is the highest number of groups that one of the recovery points lacks. If it is not 0, each of them lacks
	// some.
	Missing int
}

// Ranges joins the recovery points into series. Recovery points with missing groups have series of their own.
func (ms RecoveryPoints) Ranges() []Range {
	var out []Range
	for i, m := range ms {
		if i > 0 {
			r := &out[len(out)-1]
			gap := m.At.Sub(r.To)
			regular := gap == ms[i-1].Step && (r.Every == 0 || r.Every == gap)
			if regular && (r.Missing == 0) == (m.Missing == 0) {
				r.To, r.Every = m.At, gap
				r.Missing = max(r.Missing, m.Missing)
				continue
			}
		}
		out = append(out, Range{From: m.At, To: m.At, Missing: m.Missing})
	}
	return out
}

// noteSlack is the time for which a note stays after its recovery point is no longer offered. A command may be reading
// it.
const noteSlack = 10 * time.Minute

// RemoveOldRecoveryPoints removes the notes of recovery points that are no longer offered. One node of the cluster calls
// it, about once an hour.
func (c *Cluster) RemoveOldRecoveryPoints(ctx context.Context, keep time.Duration) error {
	notes, err := c.listNotes(ctx)
	if err == nil {
		err = c.markMisdated(ctx, notes)
	}
	if err != nil {
		return err
	}
	all, _ := recoveryPointsOf(notes)
	for _, m := range all {
		if IsRetained(m.At, m.At.Add(m.age-noteSlack), keep) {
			continue
		}
		for _, n := range m.notes {
			if err := c.b.Delete(ctx, n.Name); err != nil {
				return err
			}
		}
	}
	return nil
}
