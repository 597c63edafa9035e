//go:build bench

package bench

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/bench/pagecache"
	"chronik/test/lib/harness"
)

var logSizes = flag.String("logs", "512MiB,1GiB,4GiB", "replay: values of raftlog.max_bytes")

const (
	replayTopic = "replay"
	// replayPartitions are so many that none reaches its own threshold for a checkpoint.
	replayPartitions = 300
	// replayShare is the part of raftlog.max_bytes that is filled. At half, the log asks for checkpoints.
	replayShare = 0.42
)

// TestReplay measures the start of a single node after kill -9, when it must apply its whole Raft log again.
func TestReplay(t *testing.T) {
	table := "| `raftlog.max_bytes` | batches | replayed | until all partitions take writes | CPU time | RSS |\n" +
		"|---|---|---:|---:|---:|---:|\n"
	for size := range strings.SplitSeq(*logSizes, ",") {
		for _, batch := range []int{1_000, 100_000} {
			t.Run(fmt.Sprint(size, "/", batch), func(t *testing.T) { table += measureReplay(t, size, batch) })
		}
	}
	fmt.Print(table)
}

// measureReplay returns a row of the table.
func measureReplay(t *testing.T, size string, batch int) string {
	c := harness.Start(t, harness.Options{
		Nodes: 1, Exe: *exe, Set: []string{"raftlog.max_bytes=" + size, "raftlog.file_bytes=64MiB"},
	})
	c.Must("topic", "create", replayTopic, "--partitions", fmt.Sprint(replayPartitions))
	awaitLeaders(c, replayPartitions, 1)

	// A batch takes about 250 bytes more in the log than its record.
	fill := replayShare * float64(testkit.Must(config.ParseSize(size)))
	writeEach(c, batch, int(fill/replayPartitions/float64(batch+250)))

	before := metricsOf(c, 1)
	if n := before["chronik_snapshot_create_seconds_count"]; n > replayPartitions/10 {
		t.Fatalf("%.0f checkpoints shorten the replay", n)
	}

	c.Kill(1)
	testkit.Must(pagecache.Drop(c.Dir))
	began := time.Now()
	c.Restart(1)
	writeEach(c, 1, 1)
	took, after := time.Since(began), metricsOf(c, 1)

	return fmt.Sprintf("| %s | %d KB | %.0f MB | %.1f s | %.1f s | %.0f MB |\n", size, batch/1000,
		before["chronik_raftlog_live_bytes"]/1e6, took.Seconds(), after["process_cpu_seconds_total"],
		after["process_resident_memory_bytes"]/1e6)
}

// writeEach writes batches of one record to each partition. It waits for each round, so that no batches merge.
func writeEach(c *harness.Cluster, bytes, batches int) {
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()

	value := testkit.Noise(1, bytes)
	for range batches {
		round := make([]*kgo.Record, replayPartitions)
		for i := range round {
			round[i] = &kgo.Record{Topic: replayTopic, Partition: int32(i), Value: value}
		}
		testkit.NoErr(c.TB, cl.ProduceSync(c.TB.Context(), round...).FirstErr())
	}
}
