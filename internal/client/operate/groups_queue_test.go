package operate

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

func withQueues(positions ...groupPosition) *adminapi.GroupDetail {
	g, at := &adminapi.GroupDetail{Kind: adminapi.KindShare}, groupOffsets{}
	for i, p := range positions {
		at[topicPartition{"work", int32(i)}] = p
	}
	addPartitions(g, at, nil, nil, nil)
	addQueues(g, at)
	return g
}

func TestUnknownQueueHasItsReason(t *testing.T) {
	known := groupPosition{detail: testkit.Must(json.Marshal(api.Queue{Waiting: 3}))}
	for reason, p := range map[string]groupPosition{
		"older release":      {},
		"malformed":          {detail: []byte(`{"waiting":0,"in_work":"x"}`)},
		"LEADER_NOT_AVAILAB": {offset: -1, err: kerr.LeaderNotAvailable},
	} {
		g := withQueues(known, p)
		row := g.Partitions[1]
		if *g.Queue != api.UnknownQueue() || *row.Queue != *g.Queue || !strings.Contains(row.QueueUnknown, reason) {
			t.Errorf("%s: %+v, %+v", reason, g.Queue, row)
		}
	}
	if g := withQueues(known, groupPosition{offset: -1}); g.Queue.Waiting != 3 || g.Partitions[1].Queue != nil {
		t.Errorf("a partition without a start offset: %+v", g)
	}
}

func TestListOfLocksIsCut(t *testing.T) {
	q := api.PartitionQueue{Queue: api.Queue{InFlight: 2*maxLocks + 7}}
	for i := range int64(maxLocks) {
		q.Locks = append(q.Locks, api.Lock{FirstOffset: 2 * i, LastOffset: 2*i + 1, HeldSeconds: float64(i)})
	}
	p := groupPosition{detail: testkit.Must(json.Marshal(q))}
	g := withQueues(p, p)
	if len(g.Locks) != maxLocks || g.Locks[maxLocks-1].HeldSeconds != maxLocks/2 || g.UnlistedJobs != 2*maxLocks+14 {
		t.Errorf("%d locks, %d unlisted jobs", len(g.Locks), g.UnlistedJobs)
	}
}
