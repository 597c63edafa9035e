package layout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/param"
)

// ErrNoRecoveryPoints reports that a cluster's folder has no note of a recovery point.
var ErrNoRecoveryPoints = errors.New("no recovery points")

// RecoveryPointText returns a time in a form that --at reads.
func RecoveryPointText(t time.Time) string { return param.TimeText(t) }

// LocalText returns a time in the zone of this machine, in a form that --at reads. It has seconds only if they are not
// zero. An unknown time is a dash.
func LocalText(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return strings.TrimSuffix(t.Local().Format(time.DateTime), ":00")
}

// UncoveredError reports that the store does not have the wanted groups as they were at a time.
type UncoveredError struct {
	Asked time.Time
	// Cover is the recovery point that belongs to Asked, and Missing has the names of the groups that it lacks. Cover is
	// nil if there is no such recovery point.
	Cover   *Cover
	Missing []string
	// Before and After are the nearest recovery points that have all wanted groups; zero if none was found.
	Before, After time.Time
	// First and Last are the ends of the offered past.
	First, Last time.Time
}

// maxNamed limits the groups that an UncoveredError names.
const maxNamed = 10

// Error implements error.
func (e *UncoveredError) Error() string {
	text := fmt.Sprintf("the object store has no backup of %s: its recovery points are from %s to %s",
		RecoveryPointText(e.Asked),
		RecoveryPointText(e.First), RecoveryPointText(e.Last))
	if e.Cover != nil {
		text = fmt.Sprintf("the object store lacks the state of %s for %s", RecoveryPointText(e.Cover.At),
			strings.Join(e.Missing[:min(len(e.Missing), maxNamed)], ", "))
	}
	if more := len(e.Missing) - maxNamed; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	switch {
	case e.Before.IsZero() && e.After.IsZero():
		return text + "; no complete recovery point was found"
	case e.After.IsZero():
		return text + "; the nearest complete recovery point is " + RecoveryPointText(e.Before)
	case e.Before.IsZero():
		return text + "; the nearest complete recovery point is " + RecoveryPointText(e.After)
	}
	return text + "; the nearest complete recovery points are " + RecoveryPointText(e.Before) + " and " +
		RecoveryPointText(e.After)
}

// Lacks returns the names of the wanted groups that a recovery point does not cover.
type Lacks func(context.Context, *Cover) ([]string, error)

// ChooseRecoveryPoint returns the offered recovery point at the time at, or the one before if at lies between two
// neighbours. It returns an *UncoveredError if there is none, or if lacks finds missing groups. It never skips a gap,
// because the caller would get a state that is much older than it has asked for.
func (c *Cluster) ChooseRecoveryPoint(ctx context.Context, at time.Time, lacks Lacks) (*Cover, error) {
	ms, err := c.RecoveryPoints(ctx)
	if err != nil {
		return nil, err
	}
	if len(ms) == 0 {
		return nil, fmt.Errorf("object store %s: cluster %s has %w: it is too new, or runs a release before 0.6",
			c.b, c.id, ErrNoRecoveryPoints)
	}
	n := 0 // the recovery points that are not after at
	for n < len(ms) && !ms[n].At.After(at) {
		n++
	}
	e := &UncoveredError{Asked: at, First: ms[0].At, Last: ms[len(ms)-1].At}
	before := ms[:n]
	if n > 0 && at.Sub(ms[n-1].At) < ms[n-1].Step && !at.After(time.Now()) {
		if e.Cover, err = c.ReadRecoveryPoint(ctx, ms[n-1]); err != nil {
			return nil, err
		}
		if e.Missing, err = lacks(ctx, e.Cover); err != nil {
			return nil, err
		}
		if len(e.Missing) == 0 {
			return e.Cover, nil
		}
		before = ms[:n-1]
	}
	slices.Reverse(before)
	if e.Before, err = c.firstCovered(ctx, before, lacks); err != nil {
		return nil, err
	}
	if e.After, err = c.firstCovered(ctx, ms[n:], lacks); err != nil {
		return nil, err
	}
	return nil, e
}

// maxTries limits the recovery points that firstCovered reads: as many with missing groups, and as many without.
const maxTries = 20

// firstCovered returns the first of the recovery points in which lacks finds all groups, or the zero time.
func (c *Cluster) firstCovered(ctx context.Context, ms RecoveryPoints, lacks Lacks) (time.Time, error) {
	tries := map[bool]int{}
	for _, m := range ms {
		whole := m.Missing == 0
		if tries[whole] == maxTries {
			continue
		}
		tries[whole]++
		cv, err := c.ReadRecoveryPoint(ctx, m)
		if err != nil {
			return time.Time{}, err
		}
		if missing, err := lacks(ctx, cv); err != nil || len(missing) == 0 {
			return m.At, err
		}
	}
	return time.Time{}, nil
}
