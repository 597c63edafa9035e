package kafka

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// watcherCounts returns the number of watchers of each partition.
func watcherCounts(parts []*fakePartition) (counts []int) {
	for _, p := range parts {
		p.mu.Lock()
		counts = append(counts, len(p.watchers))
		p.mu.Unlock()
	}
	return counts
}

// A connection watches a partition once for all its waits, and only while it waits for that partition.
func TestWatchesOutlastARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		parts := f.topic("orders", 3, nil)
		p := servePipes(t, h, 1<<30)
		c, req := p.dial(), fetchOfAll("orders", 3)
		// deliver appends a record to a partition, after the request has waited for a while.
		deliver := func(n int, wait time.Duration) {
			t.Helper()
			receive, began := p.askOn(c, req), time.Now()
			time.Sleep(wait)
			appendRecords(t, parts[n], 1)
			got := receive().(*kmsg.FetchResponse).Topics[0].Partitions[n].RecordBatches
			if len(got) == 0 || time.Since(began) != wait {
				t.Fatalf("%d bytes after %v", len(got), time.Since(began))
			}
			req.Topics[0].Partitions[n].FetchOffset++
		}
		want := func(counts ...int) {
			t.Helper()
			synctest.Wait()
			if got := watcherCounts(parts); !slices.Equal(got, counts) {
				t.Fatalf("the partitions have %v watchers, want %v", got, counts)
			}
		}

		for i := range 6 {
			deliver(i%3, time.Duration(i)*keepWatches)
		}
		if n := parts[0].watches.Load(); n != 1 {
			t.Errorf("%d watches for six waits", n)
		}
		want(1, 1, 1)

		req.Topics[0].Partitions[2] = req.Topics[0].Partitions[1]
		deliver(0, 0)
		want(1, 1, 0)
		time.Sleep(keepWatches)
		want(0, 0, 0)
		deliver(0, 0)
		want(1, 1, 0)
	})
}

// The request must read again after it has begun to watch a partition, also if that is another replica of the same one.
func TestWatchReportsNewReplicas(t *testing.T) {
	_, f := newHandler(t)
	replicas := f.topic("orders", 2, nil)
	mp, w := f.Image().Topic("orders").Partitions[0], newFetchWatch()
	defer w.end(false)
	var added []bool
	for _, p := range []*fakePartition{replicas[0], replicas[0], replicas[1]} {
		added = append(added, w.begin([]fetchPart{{mp: mp, p: p}}))
		w.expire() // a late timer
	}
	if got := watcherCounts(replicas); !slices.Equal(added, []bool{true, false, true}) || !slices.Equal(got, []int{0, 1}) {
		t.Errorf("added: %v, watchers: %v", added, got)
	}
}
