//go:build integration

package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/snapshot"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
)

func TestStatusFailsUnlessTheBackupIsCompleteAndItsLastDrillGood(t *testing.T) {
	now := time.Now()
	early := now.Add(-time.Hour)
	for _, c := range []struct {
		state         string
		drills        api.Drills
		text, verdict string
	}{
		{api.BackupNone, api.Drills{}, "no backup", "the cluster has no backup"},
		{api.BackupAtRisk, api.Drills{}, "no good drill yet", "the backup is not complete"},
		{
			api.BackupComplete,
			api.Drills{LastGood: now, LastFailed: early},
			"last good drill: " + layout.LocalText(now), "<nil>",
		},
		{
			api.BackupComplete,
			api.Drills{LastGood: early, LastFailed: now, Problem: "damage"},
			"has failed: damage", "the last drill has failed",
		},
	} {
		s := status{BackupState: api.BackupState{State: c.state, CompleteUpTo: now, Drills: c.drills}}
		if !strings.Contains(s.text(now), c.text) || fmt.Sprint(s.verdict()) != c.verdict {
			t.Errorf("got %q and %v, want %q and %s", s.text(now), s.verdict(), c.text, c.verdict)
		}
	}
}

func TestVerifySumsUpATopic(t *testing.T) {
	orders, rest := verifiedTopic{Topic: "orders"}, verifiedTopic{}
	orders.add([]snapshot.Verified{
		{RaftGroupID: 5, Bytes: 1, RemoteBytes: 2},
		{RaftGroupID: 5, Bytes: 100, Errors: []string{"damage"}},
		{RaftGroupID: 6, Bytes: 4},
	})
	if orders.Good || orders.Bytes != 7 || fmt.Sprint(orders.Errors) != "[at an earlier recovery point: damage]" {
		t.Errorf("got %+v", orders)
	}
	rest.add([]snapshot.Verified{{RaftGroupID: 2}})
	if rest.Good {
		t.Error("a backup without the metadata is good")
	}
}

func TestARestoreNamesLostPartitions(t *testing.T) {
	var out strings.Builder
	printRestoredTopics(&out, nil, &restore.Report{RaftGroups: []restore.RaftGroup{
		{Topic: "orders", Outcome: restore.Kept, LogStart: 2, NextOffset: 9},
		{Topic: "orders", Partition: 1, Outcome: restore.Damaged, Notes: []string{"damage"}},
	}})
	const want = "orders 2 7 LOST: 1 partition without a backup orders, partition 1: damage"
	if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("got %s", &out)
	}
}

func TestTimesInMessagesAreLocal(t *testing.T) {
	want := "from " + layout.LocalText(time.Date(2026, 12, 22, 13, 29, 0, 0, time.UTC)) + `, not "2026-12-22T13:29:00Z"`
	if got := localTimes(`from 2026-12-22T13:29:00Z, not "2026-12-22T13:29:00Z"`); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
