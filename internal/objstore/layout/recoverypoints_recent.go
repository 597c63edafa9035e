package layout

import (
	"context"
	"path"
	"slices"
	"strconv"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

// A backup on request leaves a note with the name <cluster id>/requested/<Unix milliseconds>. It names all groups. It
// is no offered recovery point, because only the newest such note stays.
const requestedDir = "/requested/"

// NoteRequested stores the note of a backup on request, and removes the earlier ones. The shards of the offsets must
// have been captured before the time at, and all other groups after it (rule P12).
//
// No note before the time from is looked for, unless that is zero. The result is the from of the next call.
func (c *Cluster) NoteRequested(
	ctx context.Context, at, from time.Time, groups map[ident.RaftGroupID]ident.Index,
) (oldest time.Time, _ error) {
	dir := c.id + requestedDir
	if !from.IsZero() && !from.After(at) {
		dir = bucket.From(dir, strconv.FormatInt(from.UnixMilli()-1, 10))
	}
	earlier, err := c.requestedNotes(ctx, dir)
	if err != nil {
		return from, err
	}
	name := c.id + requestedDir + strconv.FormatInt(at.UnixMilli(), 10)
	if err := c.b.Put(ctx, name, encodeNote(groups)); err != nil {
		return from, err
	}

	oldest = at
	for _, n := range earlier {
		isGone := n.Name != name && c.isSuperseded(ctx, n, at, groups) && c.b.Delete(ctx, n.Name) == nil
		if !isGone && n.At.Before(oldest) {
			oldest = n.At // the next call tries again
		}
	}
	return oldest, nil
}

// isSuperseded reports whether the note of a backup on request is older than one of these groups at that time. The
// indexes decide if they can.
func (c *Cluster) isSuperseded(
	ctx context.Context, n listedNote, at time.Time, groups map[ident.RaftGroupID]ident.Index,
) bool {
	noted, _ := c.readNote(ctx, n)
	if older := hasOlder(noted, groups); older != hasOlder(groups, noted) {
		return older
	}
	return n.At.Before(at)
}

func (c *Cluster) requestedNotes(ctx context.Context, from string) (notes []listedNote, err error) {
	err = c.b.List(ctx, from, func(o bucket.Object) error {
		if ms, err := strconv.ParseInt(path.Base(o.Name), 10, 64); err == nil {
			notes = append(notes, listedNote{Note: Note{At: time.UnixMilli(ms).UTC()}, Object: o})
		}
		return nil
	})
	return notes, err
}

// Recent is one of the last recovery points, or the last backup on request.
type Recent struct {
	*Cover
	// Complete: the notes name as many groups as the cluster had.
	Complete, Requested bool

	taken time.Time
}

// recentNotes returns the retained recovery points, the newest first, and the notes of backups on request. Those of a
// clock that was ahead are left out. Those of a clock that was behind may have the newest state, and so they count.
func (c *Cluster) recentNotes(ctx context.Context) (points RecoveryPoints, requested []listedNote, err error) {
	notes, err := c.listNotes(ctx)
	if err != nil {
		return nil, nil, err
	}
	if requested, err = c.requestedNotes(ctx, c.id+requestedDir); err != nil {
		return nil, nil, err
	}
	all := slices.Concat(notes, requested)
	if err := c.markMisdated(ctx, all); err != nil {
		return nil, nil, err
	}

	points, keep := recoveryPointsOf(all[:len(notes)])
	points = slices.DeleteFunc(points.retained(keep), func(m RecoveryPoint) bool {
		clock := m.notes[0].clock
		return clock == clockAhead || (clock == clockBehind && m.Missing > 0)
	})
	slices.Reverse(points)
	return points, slices.DeleteFunc(all[len(notes):], func(n listedNote) bool { return n.clock == clockAhead }), nil
}

// RecentRecoveryPoints reads the newest recovery points, until it has that many complete ones, and the last backup on
// request. The newest comes first, whatever its time says (rule P13). Of a long series of incomplete ones, it reads
// only the end.
func (c *Cluster) RecentRecoveryPoints(ctx context.Context, complete int) ([]Recent, error) {
	points, requested, err := c.recentNotes(ctx)
	if err != nil {
		return nil, err
	}
	var all []Recent
	for _, n := range requested {
		if len(points) > 0 && points[0].notes[0].taken().Sub(n.taken()) > SpareTime {
			continue // cleaning may have removed its backups
		}
		cv, err := c.ReadRecoveryPoint(ctx, RecoveryPoint{At: n.At, notes: []listedNote{n}})
		if err != nil {
			return nil, err
		}
		if len(cv.RaftGroups) > 0 {
			all = append(all, Recent{Cover: cv, Complete: true, Requested: true, taken: n.taken()})
		}
	}
	for i, m := range points {
		if complete == 0 || (m.Missing > 0 && i >= maxTries) {
			continue
		}
		cv, err := c.ReadRecoveryPoint(ctx, m)
		if err != nil {
			return nil, err
		}
		lacks := slices.ContainsFunc(m.notes, func(n listedNote) bool { return len(cv.RaftGroups) < max(n.Total, 1) })
		all = append(all, Recent{Cover: cv, Complete: !lacks, taken: m.notes[0].taken()})
		if !lacks {
			complete--
		}
	}
	slices.SortStableFunc(all, func(a, b Recent) int { return b.taken.Compare(a.taken) })
	return all, nil
}
