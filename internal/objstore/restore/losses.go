package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/layout"
)

// ErrLoss refuses a restore or recovery whose report has Losses.
var ErrLoss = errors.New("the new cluster would have the losses of the report, so it was not made")

// Loss is a part of a Raft group that the new cluster is known to lack, or cannot read.
type Loss struct {
	RaftGroup string `json:"group"`
	// The offsets from FromOffset to before NextOffset are lost. Each of the two is -1 if it is unknown.
	FromOffset int64 `json:"from_offset"`
	NextOffset int64 `json:"next_offset"`
	// After is the time from which on changes are lost. It is zero if that is unknown.
	After time.Time `json:"after,omitzero"`
	Cause string    `json:"cause"`
}

// String describes the loss in a sentence.
func (l Loss) String() string {
	text := l.RaftGroup
	switch {
	case l.NextOffset > l.FromOffset && l.FromOffset >= 0:
		text += fmt.Sprintf(" lacks the records at the offsets %d to %d (%d in all)", l.FromOffset, l.NextOffset-1,
			l.NextOffset-l.FromOffset)
	case l.FromOffset >= 0:
		text += fmt.Sprintf(" lacks any records from offset %d on", l.FromOffset)
	case !l.After.IsZero():
		text += " lacks any changes"
	}
	if !l.After.IsZero() {
		text += ", written after " + layout.LocalText(l.After)
	}
	return text + ": " + l.Cause
}

// Ahead names the groups whose offsets may be newer than the records of some partitions.
type Ahead struct {
	Groups     []string `json:"groups"`
	Partitions []string `json:"partitions"`
	// Momentary: the only uncertainty is about the moment in which one recovery point was captured.
	Momentary bool `json:"momentary,omitempty"`
}

// String names all groups, and the first partitions.
func (a *Ahead) String() string {
	return fmt.Sprintf("the offsets of these groups may be ahead of their output: %s; if their applications write to "+
		"%s, set the groups back with 'chronik group reset', or they skip records", strings.Join(a.Groups, ", "),
		firstOf(a.Partitions))
}

// Split names the partitions that lack a transaction which other partitions may have.
type Split struct {
	Producer   int64    `json:"producer_id"`
	Partitions []string `json:"partitions"`
}

// String describes the split in a sentence.
func (s Split) String() string {
	return fmt.Sprintf("a transaction of producer %d may be split: it is missing in %s", s.Producer,
		firstOf(s.Partitions))
}

func firstOf(names []string) string {
	const shown = 20
	if more := len(names) - shown; more > 0 {
		return fmt.Sprintf("%s and %d more, which --json lists", strings.Join(names[:shown], ", "), more)
	}
	return strings.Join(names, ", ")
}

// harm adds a loss whose offsets are unknown.
func (r *Report) harm(g *RaftGroup, cause string) {
	r.Losses = append(r.Losses, Loss{RaftGroup: g.RaftGroup, FromOffset: -1, NextOffset: -1, Cause: cause})
}

// findLosses dates the restore, and compares each group with the state that it should have.
func (r *restorer) findLosses() {
	for i := range r.rep.RaftGroups {
		g := &r.rep.RaftGroups[i]
		if !g.At.IsZero() && (r.rep.BackupAt.IsZero() || g.At.Before(r.rep.BackupAt)) {
			r.rep.BackupAt = g.At
		}
		loss := Loss{RaftGroup: g.RaftGroup, FromOffset: -1, NextOffset: -1, After: g.At}
		due := r.dueIndex(g.id)
		g.DueIndex = uint64(due)
		isPartition := r.img.Partition(g.id).Kind == ident.KindPartition
		if isPartition {
			if _, corrupt := r.agreement.reach[g.id]; !corrupt {
				r.agreement.reach[g.id] = cmp.Or(g.At, r.reach(g.id, nil))
			}
			loss.FromOffset = g.BackupEnd
			if last := r.last[g.id]; last.Index == due && due > 0 {
				loss.NextOffset = last.NextOffset
			}
		}
		lacks := ident.Index(g.ToIndex) < due && (loss.NextOffset < 0 || loss.NextOffset > loss.FromOffset)
		switch {
		case g.Outcome == Lost:
			loss.Cause = "the store has no backup of it"
		case g.Outcome == Corrupt:
			loss.Cause = "no backup of it can be used"
		case lacks && !g.HeldBack:
			loss.Cause = "its later backups are corrupt or missing"
		case lacks && isPartition:
			loss.Cause = "their transactions are newer than the recovery point; --newest restores them"
		case slices.Contains(r.rep.Behind, g.RaftGroup) && isPartition,
			r.recoveryPoint != nil && !r.recoveryPoint.Covers(g.id):
			loss.Cause = "it has missed a recovery point"
		default:
			continue
		}
		r.rep.Losses = append(r.rep.Losses, loss)
	}
}

// dueIndex returns the index of the last backup that a group is known to have had, up to Options.At.
func (r *restorer) dueIndex(g ident.RaftGroupID) ident.Index {
	due := r.last[g].Index
	for _, point := range r.recent {
		due = max(due, point.RaftGroups[g])
	}
	return due
}

// findLoss adds the loss of a recovered group. Any other voter may have had more records, and no date says since when.
func (r *recoverer) findLoss(g *RaftGroup, withoutLog bool) {
	loss := Loss{RaftGroup: g.RaftGroup, FromOffset: g.NextOffset, NextOffset: -1}
	switch {
	case g.Outcome != Kept:
		loss.Cause = "this disk has no replica of it that can be used"
	case withoutLog || g.cut:
		loss.Cause = "the end of its Raft log is corrupt or missing"
	}
	if loss.Cause != "" {
		r.rep.Losses = append(r.rep.Losses, loss)
	}
	if r.img.Partition(g.id).Kind == ident.KindPartition && (loss.Cause != "" || len(g.Others) > 0) {
		r.agreement.reach[g.id] = time.Time{}
	}
}
