package operate

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// removal says which records removeRecords removes.
type removal struct {
	// action names the step in errors.
	action     string
	partitions []int32 // empty: all
	// newStart returns the offset of the first record that stays.
	newStart func(partition int32, size api.PartitionSize) (int64, error)
}

// allRecords is the removal of EmptyTopic.
var allRecords = removal{
	action:   "empty",
	newStart: func(_ int32, size api.PartitionSize) (int64, error) { return size.End, nil },
}

// chosen returns the partitions of the topic that the removal concerns.
func (r *removal) chosen(t kadm.TopicDetail) ([]int32, error) {
	for _, p := range r.partitions {
		if _, ok := t.Partitions[p]; !ok {
			return nil, hint.With(api.Errorf(api.ErrInput, "topic %s has no partition %d: it has %d", t.Topic, p,
				len(t.Partitions)), "'chronik topic describe "+t.Topic+"' shows them")
		}
	}
	if len(r.partitions) == 0 {
		return slices.Sorted(maps.Keys(t.Partitions)), nil
	}
	return slices.Compact(slices.Sorted(slices.Values(r.partitions))), nil
}

const deleteRecordsAction = "delete records of"

// PlanDeleteRecords is the dry run of a deletion of the records before a position. Without partitions, it concerns all.
func (c *Cluster) PlanDeleteRecords(
	ctx context.Context, topic string, partitions []int32, before param.Position,
) (*adminapi.Emptied, error) {
	var since kadm.ListedOffsets
	if !before.Time.IsZero() {
		since, _ = c.adm.ListOffsetsAfterMilli(ctx, before.Millis(), topic) // only the chosen partitions count
	}
	newStart := func(p int32, size api.PartitionSize) (int64, error) {
		name := api.PartitionName(topic, p)
		first, found := since.Lookup(topic, p)
		if !before.Time.IsZero() && (!found || first.Err != nil || first.Offset < 0) {
			return 0, fmt.Errorf("nothing was deleted: the offset of %s at this time is unknown", name)
		}
		offset, inside := before.In(size.Start, first.Offset, size.End)
		if !inside {
			return 0, hint.With(api.Errorf(api.ErrInput, "nothing was deleted: offset %d is beyond the end of %s, "+
				"which is %d", offset, name, size.End), "--before latest deletes all records")
		}
		return min(offset, size.End), nil
	}
	return c.removeRecords(ctx, topic, removal{deleteRecordsAction, partitions, newStart}, true)
}

// DeleteRecords carries out a plan of PlanDeleteRecords. Records that were produced since then stay.
func (c *Cluster) DeleteRecords(ctx context.Context, plan *adminapi.Emptied) (*adminapi.Emptied, error) {
	if c.TopicID(ctx, plan.Topic) != plan.TopicID {
		return nil, api.Errorf(api.ErrConflict, "nothing was deleted: topic %s is not the one of the preview", plan.Topic)
	}

	planned := newStarts(plan)
	newStart := func(p int32, size api.PartitionSize) (int64, error) { return max(size.Start, planned[p]), nil }
	partitions := slices.Collect(maps.Keys(planned))
	return c.removeRecords(ctx, plan.Topic, removal{deleteRecordsAction, partitions, newStart}, false)
}

func newStarts(plan *adminapi.Emptied) map[int32]int64 {
	starts := map[int32]int64{}
	for _, p := range plan.Partitions {
		starts[p.Partition] = p.After
	}
	return starts
}

// unreadWarnings names the groups that have not consumed records that a dry run would remove. It knows only the groups
// that the user may describe. A failure causes a warning, because the removal may be the remedy for it.
func (c *Cluster) unreadWarnings(ctx context.Context, plan *adminapi.Emptied) (warnings []string) {
	if plan.Records == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	groups, failed := c.Groups(ctx, false)
	positions, err := c.detailsOf(ctx, groups, plan.Topic)
	if failed == nil {
		failed = err
	}

	removed := map[int32]adminapi.EmptiedPartition{}
	for _, p := range plan.Partitions {
		removed[p.Partition] = p
	}
	for _, g := range groups {
		var unread int64
		for _, at := range positions[g.Group].Partitions {
			if p := removed[at.Partition]; at.State != api.LagUnassigned {
				unread += max(0, p.After-max(p.Before, at.Committed))
			}
		}
		switch {
		case unread == 0:
		case g.Kind == adminapi.KindShare: // it may have finished records beyond its start offset
			warnings = append(warnings, fmt.Sprintf("share group %q has not finished up to %d of these records", g.Group,
				unread))
		default:
			warnings = append(warnings, fmt.Sprintf("consumer group %q has not consumed %d of these records; it "+
				"continues as its auto.offset.reset says", g.Group, unread))
		}
	}
	warnings = limitWarnings(warnings)
	if failed != nil {
		warnings = append(warnings, "not all groups could be checked for unconsumed records: "+kafkaerr.Text(failed))
	}
	return warnings
}
