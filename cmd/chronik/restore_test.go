package main

import (
	"testing"
	"time"
)

func TestRestorePointOfAt(t *testing.T) {
	now := time.Date(2026, 12, 22, 15, 0, 0, 0, time.FixedZone("", 3600))
	want := time.Date(2026, 12, 22, 13, 29, 0, 0, time.UTC)
	for _, text := range []string{"2026-12-22 14:29", "2026-12-22T14:29:00", restorePointText(want), "31m", "14:29"} {
		if got, err := restorePointOfAt(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	if got, err := restorePointOfAt("15:01:30", now); err != nil || now.Sub(got) != 24*time.Hour-90*time.Second {
		t.Errorf("a later time of day is that of yesterday: %v, %v", got, err)
	}
	for _, text := range []string{"", "latest", "1429", "24:29", "-5m"} {
		if got, err := restorePointOfAt(text, now); err == nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}
