package health

import (
	"fmt"
	"slices"

	"chronik/internal/base/api"
)

// failedPasses is the number of failures in a row from which compaction is reported. A single one is usual when a
// leader changes or a follower restarts.
const failedPasses = 3

// compactionProblems reports partitions whose compaction fails again and again. They grow.
func (v *View) compactionProblems() []api.Problem {
	var groups []string
	reasons := map[string]string{}
	for _, r := range v.leaders {
		if c := r.Compaction; c != nil && c.State == api.CompactionFailed && c.Failures >= failedPasses {
			groups = append(groups, r.RaftGroup)
			reasons[r.RaftGroup] = c.Reason
		}
	}
	if len(groups) == 0 {
		return nil
	}
	slices.Sort(groups)
	return []api.Problem{{
		Kind: CompactionFails, Level: api.LevelWarning, RaftGroups: groups,
		Text:   fmt.Sprintf("the compaction of %s fails repeatedly: %s", partitionNames(groups), reasons[groups[0]]),
		Advice: "these partitions grow until a pass succeeds; 'chronik topic describe' shows the next attempt",
	}}
}
