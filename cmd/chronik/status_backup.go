package main

import (
	"time"

	"chronik/internal/base/api"
)

// backupLine describes the backup in one line. Its time is in the zone of now, and has the date unless that is today.
func backupLine(b api.BackupState, now time.Time) string {
	at, layout := b.CompleteUpTo.In(now.Location()), "15:04"
	if at.Format(time.DateOnly) != now.Format(time.DateOnly) {
		layout = "2006-01-02 15:04"
	}
	switch {
	case b.State == api.BackupNone:
		return "backup: none, because object_store.url is not set"
	case b.State == api.BackupComplete:
		return "backup: complete up to " + at.Format(layout)
	case b.State == api.BackupPending:
		return "backup: the first uploads are under way"
	case b.State != api.BackupAtRisk:
		return "backup: not known, because the leaders of some partitions do not report it"
	case at.IsZero():
		return "backup: not complete"
	}
	return "backup: at risk, and complete only up to " + at.Format(layout)
}
