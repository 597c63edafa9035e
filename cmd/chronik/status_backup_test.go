package main

import (
	"testing"
	"time"

	"chronik/internal/base/api"
)

func TestBackupLine(t *testing.T) {
	now := time.Date(2026, 12, 22, 14, 29, 30, 0, time.FixedZone("", 3600))
	for want, b := range map[string]api.BackupState{
		"complete up to 14:29":                      {State: api.BackupComplete, CompleteUpTo: now.UTC()},
		"none, because object_store.url is not set": {State: api.BackupNone},
		"not complete":                              {State: api.BackupAtRisk},
		"at risk, and complete only up to 2026-12-21 14:29": {
			State: api.BackupAtRisk, CompleteUpTo: now.AddDate(0, 0, -1),
		},
	} {
		if got := backupLine(b, now); got != "backup: "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
