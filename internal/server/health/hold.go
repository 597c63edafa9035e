package health

import (
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// withHold adds the note about held topics. It is no warning, because nothing is at risk. But the hold lets the disks
// fill, so the problems about disks name it.
func (v *View) withHold(problems []api.Problem) []api.Problem {
	held, origin := v.Cluster.RestoredTopics, "restored from the backup"
	if r := v.Cluster.RestoreInfo; r != nil {
		held, origin = slices.Concat(r.Held, held), "recovered from cluster "+r.From
		if r.From == v.Cluster.ClusterID {
			origin = "put back from a snapshot of the disks"
		}
		if !r.BackupAt.IsZero() {
			origin = fmt.Sprintf("restored from cluster %s as of %s", r.From, r.BackupAt.Format(time.RFC3339))
		}
		if len(held) > len(r.Held) {
			origin += ", or restored later"
		}
	}
	if len(held) == 0 {
		return problems
	}
	for i := range problems {
		if p := &problems[i]; finding.DiskFull.Is(*p) || finding.DiskNearlyFull.Is(*p) {
			if p.Advice != "" {
				p.Advice += ". "
			}
			p.Advice += fmt.Sprintf("Retention is paused for %s: 'chronik cluster resume-retention --dry-run' shows the space "+
				"that resuming it frees. A retention.bytes or retention.ms that you lower on a "+
				"topic applies at once", count(len(held), "topic"))
		}
	}
	return append(problems,
		finding.Held.Textf("retention is paused for %s, %s: %s", count(len(held), "topic"), origin, names(held)))
}
