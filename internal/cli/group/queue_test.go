package group

import (
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

func TestQueueTellsWhatIsUnknownOrCut(t *testing.T) {
	lost := api.UnknownQueue()
	lost.Failed, lost.UnwrittenDeadLetters = 4, 0
	g := &adminapi.GroupDetail{Kind: adminapi.KindShare, Queue: &lost, UnlistedJobs: 100}
	g.Partitions = []adminapi.Committed{
		{Topic: "work", Committed: 7, End: -1, Lag: -1, Queue: &lost, QueueUnknown: "the partition has no leader"},
		{Topic: "work", Partition: 1, Committed: -1, Lag: -1},
	}
	for range shownLocks + 3 {
		g.Locks = append(g.Locks, adminapi.GroupLock{Lock: api.Lock{LastOffset: 1}})
	}
	for name, format := range map[string]*ui.Listing{"table": {}, "wide": {Output: "wide"}} {
		var out strings.Builder
		testkit.NoErr(t, describeGroup(&out, format, g))
		testkit.Golden(t, name, out.String())
	}

	var out strings.Builder
	testkit.NoErr(t, describeGroup(&out, &ui.Listing{Output: "json"}, g))
	for _, field := range []string{
		`"unlisted_jobs": 100`, `"waiting": -1`, `"queue_unknown": "the partition has no leader"`,
	} {
		if !strings.Contains(out.String(), field) {
			t.Errorf("%q is missing:\n%s", field, &out)
		}
	}
}

func TestQueueTellsOfDueRecordsBehindTheirKey(t *testing.T) {
	for name, q := range map[string]api.Queue{
		"none is due": {Delayed: 14},
		"two are due": {Delayed: 14, DueBehindKey: 2, OldestSeconds: 921},
	} {
		g := &adminapi.GroupDetail{Kind: adminapi.KindShare, Queue: &q, Partitions: []adminapi.Committed{{Queue: &q}}}
		var out strings.Builder
		testkit.NoErr(t, describeGroup(&out, &ui.Listing{}, g))
		testkit.Golden(t, name, out.String())
	}
}
