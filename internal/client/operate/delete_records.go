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
