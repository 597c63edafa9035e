//go:build integration

package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/snapshot"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/server/health"
)

func TestStatusFailsUnlessTheBackupIsCompleteAndItsLastDrillGood(t *testing.T) {
	now := time.Date(2026, 12, 22, 14, 29, 30, 0, time.Local)
	early := now.Add(-time.Hour)
	for name, c := range map[string]struct {
		state  string
		drills api.Drills
		good   bool
	}{
		"no backup":      {api.BackupNone, api.Drills{}, false},
		"at risk":        {api.BackupAtRisk, api.Drills{}, false},
		"a good drill":   {api.BackupComplete, api.Drills{LastGood: now, LastFailed: early}, true},
		"a failed drill": {api.BackupComplete, api.Drills{LastGood: early, LastFailed: now, Problem: "corruption"}, false},
	} {
		s := status{BackupState: api.BackupState{State: c.state, CompleteUpTo: now, Drills: c.drills}}
		if err := s.verdict(); (err == nil) != c.good {
			t.Errorf("%s: the verdict is %v", name, err)
		}
		testkit.Golden(t, name, fmt.Sprintf("%s\nverdict: %v", s.text(now), s.verdict()),
			testkit.MaskValue(layout.LocalText(now), "<now>"), testkit.MaskValue(layout.LocalText(early), "<early>"))
	}
}

func TestVerifySumsUpATopic(t *testing.T) {
	orders, rest := verifiedTopic{Topic: "orders"}, verifiedTopic{}
	orders.add([]snapshot.Verified{
		{RaftGroupID: 5, Bytes: 1, RemoteBytes: 2},
		{RaftGroupID: 5, Bytes: 100, Errors: []string{"corruption"}},
		{RaftGroupID: 6, Bytes: 4},
	})
	if orders.Good || orders.Bytes != 7 || len(orders.Errors) != 1 {
		t.Errorf("got %+v", orders)
	}
	testkit.Golden(t, "errors", strings.Join(orders.Errors, "\n"))
	rest.add([]snapshot.Verified{{RaftGroupID: 2}})
	if rest.Good {
		t.Error("a backup without the metadata is good")
	}
}

func TestARestoreNamesLostPartitions(t *testing.T) {
	var out strings.Builder
	printRestoredTopics(&out, nil, &restore.Report{RaftGroups: []restore.RaftGroup{
		{Topic: "orders", Outcome: restore.Kept, LogStart: 2, NextOffset: 9},
		{Topic: "orders", Partition: 1, Outcome: restore.Corrupt, Notes: []string{"corruption"}},
	}})
	testkit.Golden(t, "output", out.String())
}

func TestTimesInMessagesAreLocal(t *testing.T) {
	want := "from " + layout.LocalText(time.Date(2026, 12, 22, 13, 29, 0, 0, time.UTC)) + `, not "2026-12-22T13:29:00Z"`
	if got := localTimes(`from 2026-12-22T13:29:00Z, not "2026-12-22T13:29:00Z"`); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestStatusSaysWhyAnUnconfirmedClusterHasNoBackup: the verdict then has no other problem about the backup.
func TestStatusSaysWhyAnUnconfirmedClusterHasNoBackup(t *testing.T) {
	v := &health.View{Cluster: &api.Cluster{Unconfirmed: true}}
	v.Backup.State = api.BackupAtRisk
	v.Problems = []api.Problem{finding.Moving.Text("it moves"), finding.Unconfirmed.Text("it has no backups")}

	if got := statusOf(v).Problems; len(got) != 1 || !finding.Unconfirmed.Is(got[0]) {
		t.Errorf("%+v", got)
	}
}
