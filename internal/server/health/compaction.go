package health

import (
	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// failedPasses is the number of failures in a row from which compaction is reported. A single one is usual when a
// leader changes or a follower restarts.
const failedPasses = 3

// compactionProblems reports partitions whose compaction fails again and again. They grow.
func (v *View) compactionProblems() []api.Problem {
	groups, reason := v.ledWith(func(r *api.Replica) (string, bool) {
		if c := r.Compaction; c != nil {
			return c.Reason, c.State == api.CompactionFailed && c.Failures >= failedPasses
		}
		return "", false
	})
	return ifAny(finding.CompactionFails.In(groups...).
		Textf("the compaction of %s fails repeatedly: %s", partitionNames(groups), reason))
}
