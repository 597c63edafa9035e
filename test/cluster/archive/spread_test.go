package archive

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

var (
	spreadPartitions = flag.Int("spread.partitions", 3000, "the partitions of TestNightlyManyCaptures")
	spreadInterval   = flag.Duration("spread.interval", time.Minute, "the distance of its moments")
)

// TestNightlyManyCaptures measures a restore point on a node that leads many busy partitions: the time until the last
// capture, and the latency of producers, without and with an object store. The goals are 10 ms, and a p99 that is at
// most 5 % higher. The figures are in its log (go test -v).
func TestNightlyManyCaptures(t *testing.T) {
	harness.Nightly(t)
	var p99 [2]time.Duration
	for i, url := range []string{"", "file://" + filepath.Join(t.TempDir(), "store")} {
		c := harness.Start(t, harness.Options{Nodes: 1, Set: []string{
			"object_store.url=" + url, fmt.Sprint("object_store.upload_interval=", *spreadInterval),
		}})
		c.CreateTopic("orders", *spreadPartitions)
		cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
		latencies(t, cl, *spreadInterval*3/2) // the first uploads of a leader cost more
		all := latencies(t, cl, 2**spreadInterval)
		p99[i] = all[len(all)*99/100]
		if url != "" {
			metric := func(name string) float64 {
				return testkit.Must(harness.Metric(c.Node(1).Admin, "chronik_archive_"+name))
			}
			t.Logf("%d partitions: the last capture came %.1f ms after its moment; %.0f uploads, %.0f missed captures",
				*spreadPartitions, 1000*metric("capture_spread_seconds"), metric("uploads_total"),
				metric("missed_captures_total"))
			if metric("uploads_total") < float64(*spreadPartitions) || metric("failures_total") > 0 {
				t.Errorf("uploads are missing, %.0f have failed", metric("failures_total"))
			}
		}
		cl.Close()
		c.Kill(1)
	}
	t.Logf("p99 of producers: %v without a store, %v with it (%+.0f %%)", p99[0], p99[1],
		100*(float64(p99[1])/float64(p99[0])-1))
}

// latencies writes 1,000 records a second to the partitions in turn, and returns their sorted latencies.
func latencies(t *testing.T, cl *kgo.Client, d time.Duration) (all []time.Duration) {
	var mu sync.Mutex
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for n, end := 0, time.Now().Add(d); (<-tick.C).Before(end); n++ {
		r := &kgo.Record{Topic: "orders", Partition: int32(n % *spreadPartitions), Value: make([]byte, 100)}
		began := time.Now()
		cl.Produce(t.Context(), r, func(_ *kgo.Record, err error) {
			mu.Lock()
			defer mu.Unlock()
			all = append(all, time.Since(began))
			if err != nil {
				t.Error(err)
			}
		})
	}
	testkit.NoErr(t, cl.Flush(t.Context()))
	mu.Lock()
	defer mu.Unlock()
	slices.Sort(all)
	return all
}
