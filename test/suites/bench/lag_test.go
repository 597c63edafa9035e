//go:build bench

package bench

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const (
	lagGroups, lagPartitions = 1000, 100
	// mostLagPercent is the part of a core that the lag may cost a node.
	mostLagPercent = 2
)

// TestLag measures the CPU time that groups add to the nodes. All groups lag in all partitions, each at its own offset.
// These are older than the groups, so the coordinators must first ask for the timestamp of each.
func TestLag(t *testing.T) {
	c := harness.Start(t, harness.Options{Exe: *exe})
	c.Must("topic", "create", idleTopic, "--partitions", fmt.Sprint(lagPartitions), "--replication-factor", "3")
	awaitLeaders(c, lagPartitions, 1, 2, 3)
	cl := c.Client(kgo.DefaultProduceTopic(idleTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	produce := func(each int) {
		records := make([]*kgo.Record, each*lagPartitions)
		for i := range records {
			records[i] = &kgo.Record{Partition: int32(i % lagPartitions), Value: make([]byte, 100)}
		}
		testkit.NoErr(t, cl.ProduceSync(t.Context(), records...).FirstErr())
	}
	measure := func() []float64 {
		return cpuOfNodes(c, func() {
			for range max(1, time.Duration(*seconds)*time.Second/api.HistoryStep) {
				began := time.Now()
				produce(1)
				time.Sleep(api.HistoryStep - time.Since(began))
			}
		})
	}
	produce(lagGroups)
	without := measure()

	for g := range int64(lagGroups) {
		offsets := kadm.Offsets{}
		for p := range int32(lagPartitions) {
			offsets.AddOffset(idleTopic, p, g, -1)
		}
		testkit.NoErr(t, kadm.NewClient(cl).CommitAllOffsets(t.Context(), fmt.Sprint("group", g), offsets))
	}
	began := time.Now()
	first := measure()
	for known := 0; known < lagGroups; known = knownLags(c) {
		if time.Since(began) > 10*time.Minute {
			t.Fatalf("%d of %d groups have a lag in seconds", known, lagGroups)
		}
		time.Sleep(api.HistoryStep / 2)
	}
	took := time.Since(began)
	later := measure()

	fmt.Printf("%d groups on %d partitions. All have a lag in seconds after %.0f s.\n\n", lagGroups, lagPartitions,
		took.Seconds())
	fmt.Println("| % of a core | nodes | added to the busiest node | added to all three |\n|---|---|---|---|")
	fmt.Printf("| without groups | %.2f | | |\n", without)
	reportLag("while the timestamps are read", first, without)
	if added := reportLag("afterwards", later, without); added > mostLagPercent {
		t.Errorf("the lag costs a node %.2f %% of a core, want at most %d %%", added, mostLagPercent)
	}
}

// reportLag prints a row, and returns the most that the groups add to a node.
func reportLag(name string, with, without []float64) float64 {
	added, sum := make([]float64, len(with)), 0.0
	for i := range with {
		added[i] = with[i] - without[i]
		sum += added[i]
	}
	fmt.Printf("| %s | %.2f | %.2f | %.2f |\n", name, with, slices.Max(added), sum)
	return slices.Max(added)
}

// knownLags counts the series of the lag in seconds.
func knownLags(c *harness.Cluster) (n int) {
	for _, node := range c.Nodes() {
		page := testkit.Must(c.GetText(node.ID, "/metrics?partitions=false"))
		n += strings.Count(string(page), "\nchronik_group_consumer_lag_seconds{")
	}
	return n
}
