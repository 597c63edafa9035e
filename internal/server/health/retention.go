package health

import (
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// retentionNotes reports partitions whose retention waits for a record with a future time.
func (v *View) retentionNotes() []api.Problem {
	var latest int64
	groups, _ := v.ledWith(func(r *api.Replica) (string, bool) {
		latest = max(latest, r.FutureRecordMs)
		return "", r.FutureRecordMs != 0
	})
	return ifAny(finding.FutureRecord.In(groups...).Textf(
		"retention.ms removes nothing from %s, because records there have future times, up to %s",
		partitionNames(groups), time.UnixMilli(latest).UTC().Format(time.RFC3339)))
}
