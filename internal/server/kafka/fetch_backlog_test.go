package kafka

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The request reads 40 records of partition 0, and is at the end of partition 1.
func TestReadersOfABacklogGiveWay(t *testing.T) {
	const grows, free = 100 * time.Millisecond, 300 * time.Millisecond
	for name, c := range map[string]struct {
		backlog bool
		yield   time.Duration
		added   [2]int // records that each partition gets after a while
		took    time.Duration
	}{
		"new records":                       {false, free, [2]int{}, 0},
		"a backlog":                         {true, free, [2]int{}, free},
		"not for ever":                      {true, time.Hour, [2]int{}, maxGiveWay},
		"the partition grows slowly":        {true, free, [2]int{10, 0}, free},
		"the reader would not catch up":     {true, free, [2]int{11, 0}, grows},
		"another partition has new records": {true, free, [2]int{0, 1}, grows},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster(t)
				asked := 0
				h := handlerOver(f, Options{Yield: func(ctx context.Context, n int) error {
					asked = n
					select {
					case <-time.After(c.yield):
					case <-ctx.Done():
					}
					return ctx.Err()
				}})
				parts := f.topic("orders", 2, nil)
				appendRecords(t, parts[0], make([]int64, 40)...)
				parts[0].backlog = c.backlog
				defer time.AfterFunc(grows, func() {
					for i, n := range c.added {
						for range n {
							appendRecords(t, parts[i], 1)
						}
					}
				}).Stop()
				req, began := waiting(0), time.Now()
				req.Topics = append(req.Topics, fetchOf("orders", 1, 0).Topics...)
				got := roundTrip[*kmsg.FetchResponse](t, h, req).Topics[0].Partitions[0].RecordBatches
				if len(values(t, got)) != 40 || time.Since(began) != c.took {
					t.Errorf("%d bytes after %v, want %v", len(got), time.Since(began), c.took)
				}
				if c.backlog && asked != len(got) || len(parts[0].watchers)+len(parts[1].watchers) != 0 {
					t.Errorf("it asked for %d of %d bytes, or a watcher is left", asked, len(got))
				}
			})
		})
	}
}
