package health

import (
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
)

// retentionNotes reports partitions whose retention waits for a record with a future time.
func (v *View) retentionNotes() []api.Problem {
	var groups []string
	var latest time.Time
	for group, l := range v.leaders {
		if l.FutureRecordMs == 0 {
			continue
		}
		groups = append(groups, group)
		if at := time.UnixMilli(l.FutureRecordMs); at.After(latest) {
			latest = at
		}
	}
	if len(groups) == 0 {
		return nil
	}
	slices.Sort(groups)
	return []api.Problem{{
		Kind: FutureRecord, Level: api.LevelNote, RaftGroups: groups,
		Text: fmt.Sprintf("retention.ms removes nothing from %s, because records there have future times, up to %s",
			partitionNames(groups), latest.UTC().Format(time.RFC3339)),
		Advice: "correct the producer's clock; retention.bytes and 'chronik topic delete-records' still remove records",
	}}
}
