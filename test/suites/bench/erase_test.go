//go:build bench

package bench

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

var erasedGB = flag.Float64("gb", 10, "erase: the size of the topic")

const erasedPartitions, erasedKeys, loadRecordBytes = 6, 1000, 10_000

// TestErase measures erasures beside a producer of 10 MB/s.
func TestErase(t *testing.T) {
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("people", erasedPartitions, "segment.bytes=134217728")
	c.CreateTopic("load", erasedPartitions, "retention.ms=60000", "segment.bytes=134217728")
	records, value := int(*erasedGB*1e6), testkit.Noise(1, 1000)
	cl := c.Client(kgo.DefaultProduceTopic("people"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for id := range records {
		cl.Produce(t.Context(), &kgo.Record{Key: fmt.Append(nil, id), Value: value}, nil)
	}
	testkit.NoErr(t, cl.Flush(t.Context()))
	c.Must("snapshot", "create")
	syscall.Sync()

	load := c.Client(kgo.DefaultProduceTopic("load"), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	fmt.Println("| step | time | p99 of the producer |\n|---|---:|---:|")
	measure := func(name string, step func()) {
		began := time.Now()
		all := latenciesOf(t, load, testkit.Noise(2, loadRecordBytes), step)
		fmt.Printf("| %s | %.1f s | %.0f ms |\n", name, time.Since(began).Seconds(), p99(all))
	}
	erase := func(first, keys int) func() {
		return func() {
			args := []string{"topic", "erase", "people", "--wait"}
			for k := range keys {
				args = append(args, "--key", fmt.Sprint(first+k*(records/keys)))
			}
			var e api.Erasure
			if c.MustJSON(&e, args...); e.Records != int64(keys) {
				t.Fatalf("%+v", e)
			}
		}
	}

	before := written(c)
	erase(0, 1)()
	defer fmt.Printf("\nWithout the producer, a node has written %.0f MB for one key.\n", (written(c)-before)/1e6)

	measure("nothing", func() { time.Sleep(10 * time.Second) })
	measure("a consumer reads the topic", func() {
		reader := c.Client(kgo.ConsumeTopics("people"))
		defer reader.Close()
		for left := records - 1; left > 0; {
			fetches := reader.PollFetches(t.Context())
			testkit.NoErr(t, fetches.Err())
			left -= fetches.NumRecords()
		}
	})
	measure("erase one key", erase(1, 1))
	measure("erase 1,000 keys, which are in all segments", erase(2, erasedKeys))
}

// written returns the bytes that a node has written to its disk, on average.
func written(c *harness.Cluster) (bytes float64) {
	for _, n := range c.Nodes() {
		_, rest, _ := strings.Cut(procFile(n, "io"), "\nwrite_bytes: ")
		bytes += testkit.Must(strconv.ParseFloat(strings.Fields(rest)[0], 64))
	}
	return bytes / float64(len(c.Nodes()))
}
