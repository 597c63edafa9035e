package repair

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/hint"
	"chronik/internal/base/replicastate"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

// This file tells the operator why records are not fetched, and what to do.

// explainRepair returns the error for corrupt batches that no copy has delivered.
func explainRepair(copies []*fetch.Copy, unreadable []segment.Offsets) error {
	var silent []string
	var mayHave string
	isGone := false
	for _, c := range copies {
		st := c.Standing()
		isGone = isGone || (st.Lacks && c.Node != 0)
		if st.Silent {
			silent = append(silent, c.String())
		} else if st.Err != nil {
			mayHave = cmp.Or(mayHave, fmt.Sprintf("%s: %s", c, st.Err))
		}
	}

	err := fmt.Errorf("%w of %s", replicastate.ErrNoIntactCopy, offsetsText(unreadable))
	if len(silent) > 0 {
		err = fmt.Errorf("%w (%w %s)", err, replicastate.ErrSilentSource, strings.Join(slices.Compact(silent), ", "))
	}
	if mayHave != "" {
		err = fmt.Errorf("%w (%w %s)", err, replicastate.ErrPossibleCopy, mayHave)
	}
	if isGone {
		return raftgroup.GoneError{Err: err}
	}
	return err
}

// shownRanges is how many ranges of offsets an error names.
const shownRanges = 5

func offsetsText(all []segment.Offsets) string {
	var parts []string
	for _, o := range all[:min(len(all), shownRanges)] {
		if o.To-o.From == 1 {
			parts = append(parts, fmt.Sprintf("offset %d", o.From))
		} else {
			parts = append(parts, fmt.Sprintf("offsets %d to %d", o.From, o.To-1))
		}
	}
	if len(all) > shownRanges {
		parts = append(parts, fmt.Sprintf("and more up to offset %d", all[len(all)-1].To-1))
	}
	return strings.Join(parts, ", ")
}

// offsetsOf returns the offsets of segments from start on, with one range for adjacent ones.
func offsetsOf(newestFirst []segment.Info, start int64) (all []segment.Offsets) {
	for _, i := range slices.Backward(newestFirst) {
		if n := len(all); n > 0 && all[n-1].To == i.BaseOffset {
			all[n-1].To = i.NextOffset
		} else {
			all = append(all, segment.Offsets{From: i.BaseOffset, To: i.NextOffset})
		}
	}
	if start < all[0].To {
		all[0].From = max(all[0].From, start)
	}
	return all
}

// explainBackfill returns the error for offsets that no copy has delivered. It keeps only the texts of their errors,
// because this replica is not corrupt. p is nil if the partition is deleted.
func explainBackfill(copies []*fetch.Copy, p *metadata.Partition, lacking []segment.Offsets) error {
	var reasons []string
	for _, c := range copies {
		if st := c.Standing(); st.Err != nil {
			reasons = append(reasons, fmt.Sprintf("%s: %s", c, st.Err))
		} else if st.Lacks {
			reasons = append(reasons, c.String()+" lacks them")
		}
	}
	err := fmt.Errorf("%w at %s (%s)", segment.ErrNoSource, offsetsText(lacking),
		strings.Join(slices.Compact(reasons), "; "))
	if p == nil {
		return err
	}
	return hint.With(err, advice(copies, p, lacking[len(lacking)-1].To))
}

// advice tells the operator how to end the wait for records before an offset. It names each place that may still have
// them. It names a deletion only if all sources are sure that they lack the records (rule V11).
func advice(copies []*fetch.Copy, p *metadata.Partition, before int64) string {
	const runbook = "docs/operate/runbooks.md#no-replica-is-complete"
	const keep = "keep all disks, because 'chronik cluster recover' may read what a node cannot send (see " +
		runbook + ")"

	var places []string
	for _, c := range copies {
		failure := c.Standing().Err
		if isComplete(p, c.Node) && !errors.Is(failure, fetch.ErrNotConnected) {
			return c.Name + " has a complete replica: remove the cause of its failure, which its log may name; " + keep
		}
		if failure != nil {
			places = append(places, c.String())
		}
	}
	if len(places) > 0 {
		return fmt.Sprintf("%s may still have these records, so remove the cause that the error names; %s",
			strings.Join(slices.Compact(places), " or "), keep)
	}

	// Only the operator knows what has become of a disk that is not in the cluster.
	for _, r := range p.Replicas {
		if r.Lost {
			places = append(places, fmt.Sprintf("the former disk of node %d", r.Node))
		}
	}
	command := fmt.Sprintf("'chronik topic delete-records %s --partition %d --before %d' ends the wait, and also "+
		"deletes all readable records before that offset (read %s first)", p.Topic, p.Partition, before, runbook)
	if len(places) == 0 {
		return "no replica and no backup has these records; " + command
	}
	return fmt.Sprintf("%s may still have these records, so bring that copy back; only if it is gone for good, %s",
		strings.Join(slices.Compact(places), " or "), command)
}
