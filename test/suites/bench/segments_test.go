//go:build bench

package bench

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

var (
	segmentCount = flag.Int("segments", 20_000, "segments: those of the partition with small ones")
	smallBytes   = flag.Int("segment-bytes", 100_000, "segments: the size of a small one")
)

// TestSegments measures the rejoin of a wiped node with the same bytes in 10 segments and in many. Each node may open
// 256 files, and a producer writes 10 MB/s to another topic.
func TestSegments(t *testing.T) {
	table, few := "| segments | bytes | until the node has all bytes | ÷ 10 segments |\n|---:|---:|---:|---:|\n", 0.0
	for _, segments := range []int{10, *segmentCount} {
		t.Run(fmt.Sprint(segments), func(t *testing.T) {
			took := measureSegments(t, segments).Seconds()
			if few == 0 {
				few = took
			}
			megabytes := *segmentCount * *smallBytes / 1e6
			table += fmt.Sprintf("| %d | %d MB | %.1f s | %.1f |\n", segments, megabytes, took, took/few)
		})
	}
	fmt.Print(table)
}

func measureSegments(t *testing.T, segments int) time.Duration {
	c := harness.Start(t, harness.Options{Exe: *exe})
	limited := filepath.Join(t.TempDir(), "limited")
	script := fmt.Sprintf("#!/bin/sh\nulimit -n 256 && exec '%s' \"$@\"\n", c.Exe)
	testkit.NoErr(t, os.WriteFile(limited, []byte(script), 0o755))
	for _, n := range c.Nodes() {
		c.Stop(n.ID)
		c.Swap(n.ID, limited)
		c.Restart(n.ID)
	}
	c.Must("health", "--wait", "1m")

	// Each batch has one record, and a small segment has room for one batch.
	room := *segmentCount / segments * (*smallBytes + 100)
	c.CreateTopic("old", 1, fmt.Sprint("segment.bytes=", room))
	c.CreateTopic("load", 1, "retention.bytes=100000000", "segment.bytes=50000000")
	cl := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(100),
		kgo.ProducerBatchMaxBytes(int32(*smallBytes+500)))
	value := testkit.Noise(1, *smallBytes)
	for range *segmentCount {
		cl.Produce(t.Context(), &kgo.Record{Topic: "old", Value: value}, nil)
	}
	testkit.NoErr(t, cl.Flush(t.Context()))
	c.Must("health", "--wait", "5m")

	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() {
		tick := time.NewTicker(time.Duration(*smallBytes) * time.Second / 10e6)
		defer tick.Stop()
		for ; ctx.Err() == nil; <-tick.C {
			cl.Produce(ctx, &kgo.Record{Topic: "load", Value: value}, nil)
		}
	})

	c.Kill(3)
	c.Wipe(3)
	began := time.Now()
	c.Restart(3)
	c.Eventually(20*time.Minute, "node 3 has all bytes", func() error {
		if r, err := c.Replica(3, "old-0"); err != nil || r.SnapshotsInstalled == 0 || r.Incomplete {
			return fmt.Errorf("%+v: %w", r, err)
		}
		return nil
	})
	took := time.Since(began)
	if size := testkit.Must(c.Replica(3, "old-0")).SizeBytes; size < int64(*segmentCount**smallBytes) {
		t.Errorf("node 3 has only %d bytes", size)
	}
	return took
}
