package operate

import (
	"testing"

	"chronik/internal/client/adminapi"
)

func TestUnknownLagSecondsAreNotZero(t *testing.T) {
	const sample = `{"t":{"offsets":[5,5],"seconds":[60,-1]}}`
	for name, tc := range map[string]struct {
		detail string
		row    adminapi.Committed
		want   int64 // -1: unknown
	}{
		"sampled":               {sample, adminapi.Committed{Committed: 6, Lag: 1}, 60},
		"caught up since":       {sample, adminapi.Committed{Committed: 7}, 0},
		"reset since":           {sample, adminapi.Committed{Committed: 4, Lag: 3}, -1},
		"unknown in the sample": {sample, adminapi.Committed{Partition: 1, Committed: 5, Lag: 3}, -1},
		"a new partition":       {sample, adminapi.Committed{Partition: 2, Committed: 5, Lag: 3}, -1},
		"an older coordinator":  {"", adminapi.Committed{Committed: 5, Lag: 3}, -1},
		"a malformed field":     {`{"t":{"seconds":[60]}}`, adminapi.Committed{Committed: 5, Lag: 3}, -1},
	} {
		tc.row.Topic = "t"
		g := &adminapi.GroupDetail{Partitions: []adminapi.Committed{tc.row, {Topic: "idle"}}}
		addLagSeconds(g, topicLags([]byte(tc.detail)))
		got := int64(-1)
		if g.LagSeconds != nil {
			got = *g.LagSeconds
		}
		if got != tc.want {
			t.Errorf("%s: %d, want %d", name, got, tc.want)
		}
	}
}
