//go:build bench

package bench

import (
	"encoding/binary"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

const (
	topicBytes       = 200e6
	searchPartitions = 6
	// Each search has this many pairs of windows: one without it, and one with it. The table has the median of their
	// p99, so that one stall of the disk does not decide.
	pairs        = 3
	searchWindow = time.Second
	// searchInterval is the time between two records of the producer.
	searchInterval = time.Millisecond
)

// searches find nothing, so they read each record.
var searches = []struct{ name, topic, order, where string }{
	{"text", "json", "newest", "customer-none"},
	{"field of JSON", "json", "newest", "total = -1"},
	{"field of Avro", "avro", "newest", "total = -1"},
	{"two fields of Avro", "avro", "newest", "total < 0 or customer = none"},
	{"field of Avro, oldest first", "avro", "oldest", "total = -1"},
	{"regular expression with a text", "json", "newest", `value matches '\w+-none-\d+'`},
	{"the same in any case", "json", "newest", `value matches '(?i)error \d+'`},
	{"regular expression without a text", "json", "newest", `value matches '\d{12}'`},
}

const schema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},
	{"name":"customer","type":"string"},{"name":"items","type":{"type":"array","items":"string"}},
	{"name":"total","type":"long"}]}`

// The values have about 1 KB, and the wanted field is their last one.
var items = slices.Repeat([]string{strings.Repeat("a long name of an item ", 2)}, 20)

func inJSON(id int64) []byte {
	return fmt.Appendf(nil, `{"id":%d,"customer":"customer-%d","items":["%s"],"total":%d}`, id, id,
		strings.Join(items, `","`), id)
}

func inAvro(id int64) []byte {
	text := func(b []byte, s string) []byte { return append(binary.AppendVarint(b, int64(len(s))), s...) }
	b := text(binary.AppendVarint([]byte{0, 0, 0, 0, 1}, id), fmt.Sprint("customer-", id))
	b = binary.AppendVarint(b, int64(len(items)))
	for _, item := range items {
		b = text(b, item)
	}
	return binary.AppendVarint(append(b, 0), id)
}

// TestSearch measures the search for records of the web console: how fast it reads from the page cache, and how much it
// delays a producer.
func TestSearch(t *testing.T) {
	c := harness.Start(t, harness.Options{})
	file := filepath.Join(t.TempDir(), "order.avsc")
	if err := os.WriteFile(file, []byte(schema), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := c.CLI("schema", "register", "avro-value", file, "--registry", "http://"+c.Node(1).Registry)
	if err != nil {
		t.Fatal(err, out)
	}
	fillSearched(c, "json", inJSON)
	fillSearched(c, "avro", inAvro)
	c.CreateTopic("load", searchPartitions)
	cl := c.Client(kgo.DefaultProduceTopic("load"), kgo.ProducerLinger(0))
	idle := func() { time.Sleep(searchWindow) }
	syscall.Sync()         // the disk would still write the topics
	latencies(t, cl, idle) // the connections are new

	fmt.Println("| search | alone | beside the producer | its p99 before | during the search |")
	fmt.Println("|---|---:|---:|---:|---:|")
	for _, s := range searches {
		var alone, beside, without, with []float64
		measure := func(speeds *[]float64) {
			began := time.Now()
			bytes := search(c, s.topic, url.Values{"where": {s.where}, "order": {s.order}})
			*speeds = append(*speeds, float64(bytes)/1e6/time.Since(began).Seconds())
		}
		for range pairs {
			measure(&alone)
			without = append(without, p99(latencies(t, cl, idle)))
			with = append(with, p99(latencies(t, cl, func() { measure(&beside) })))
		}
		fmt.Printf("| %s | %.0f MB/s | %.0f MB/s | %.1f ms | %.1f ms |\n", s.name, median(alone), median(beside),
			median(without), median(with))
	}
}

func fillSearched(c *harness.Cluster, topic string, value func(int64) []byte) {
	c.CreateTopic(topic, searchPartitions)
	cl := c.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(64<<10))
	for id, bytes := int64(0), 0; bytes < topicBytes; id++ {
		r := &kgo.Record{Key: fmt.Append(nil, id), Value: value(id)}
		bytes += len(r.Value)
		cl.Produce(c.TB.Context(), r, func(_ *kgo.Record, err error) {
			if err != nil {
				c.TB.Error(err)
			}
		})
	}
	if err := cl.Flush(c.TB.Context()); err != nil || c.TB.Failed() {
		c.TB.Fatal(err)
	}
}

// search asks node 1 as the console does, for at least one window. After the end of the topic it begins again. It
// returns the bytes of the keys and values that were read.
func search(c *harness.Cluster, topic string, query url.Values) (bytes int64) {
	for began := time.Now(); time.Since(began) < searchWindow; {
		var page struct {
			ScannedBytes     int64 `json:"scanned_bytes"`
			Next             string
			End, Schemas     bool
			Errors, Warnings []any
		}
		err := c.Get(1, "/v1/topics/"+topic+"/records?"+query.Encode(), &page)
		if err != nil || len(page.Errors)+len(page.Warnings) > 0 || page.Schemas != (topic == "avro") {
			c.TB.Fatalf("%+v, %v", page, err)
		}
		bytes += page.ScannedBytes
		query.Set("next", page.Next)
		if page.End {
			query.Del("next")
		}
	}
	return bytes
}

// latencies sends records at a fixed rate while during runs, and returns the time to the acknowledgement of each.
func latencies(t *testing.T, cl *kgo.Client, during func()) []time.Duration {
	return latenciesOf(t, cl, inJSON(0), during)
}

func latenciesOf(t *testing.T, cl *kgo.Client, value []byte, during func()) []time.Duration {
	var all []time.Duration
	done := make(chan struct{})
	var sender, waiting sync.WaitGroup
	sender.Go(func() {
		for due := time.Now(); ; due = due.Add(searchInterval) {
			select {
			case <-done:
				return
			case <-t.Context().Done():
				return
			case <-time.After(time.Until(due)):
			}
			sent := due // a late start counts as well
			waiting.Add(1)
			cl.Produce(t.Context(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
				defer waiting.Done()
				if err != nil {
					t.Error(err)
				}
				all = append(all, time.Since(sent)) // the client calls these functions one after the other
			})
		}
	})
	during()
	close(done)
	sender.Wait()
	waiting.Wait()
	return all
}
