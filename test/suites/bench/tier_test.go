//go:build bench

package bench

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/bench"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/stores"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
)

const (
	partitions  = 12
	recordBytes = 16 << 10
	// A request to the distant store takes this long, and the time for its bytes at this rate. Those of S3 do, too.
	distantLatency, distantRate = 30 * time.Millisecond, 80e6
)

var storeSize = flag.String("bytes", "6400MB", "tier: the data in the object store; the disk needs six times the room")

// tierBytes returns the bytes that the store shall get. All other sizes follow from it.
func tierBytes(t *testing.T) int64 {
	n, err := config.ParseSize(*storeSize)
	if err != nil || n < 200e6 {
		t.Fatalf("-bytes: want a size of at least 200MB: %v", err)
	}
	return int64(n)
}

// report prints a result and its goal.
func report(what, goal string, met bool, format string, args ...any) {
	verdict := map[bool]string{true: "met", false: "MISSED"}[met]
	fmt.Printf("| %s | %s | %s | %s |\n", what, fmt.Sprintf(format, args...), goal, verdict)
}

// startTiered runs three nodes whose store is a directory.
func startTiered(t *testing.T) *harness.Cluster {
	url := "object_store.url=file://" + t.TempDir()
	// Uploads of snapshots would fall into only some of the measurements.
	return harness.Start(t, harness.Options{Set: []string{url, "object_store.upload_interval=1h"}})
}

// fill creates a topic, writes so many bytes, and waits until they are remote. It returns the first local offsets.
func fill(c *harness.Cluster, topic bench.TieredTopic, bytes int64) map[int32]int64 {
	topic.Brokers, topic.Replicas, topic.RecordBytes = c.Bootstrap(), 3, recordBytes
	testkit.NoErr(c.TB, topic.Fill(c.TB.Context(), bytes))
	local, err := topic.AwaitRemote(c.TB.Context())
	testkit.NoErr(c.TB, err)
	return local
}

// segmentBytes returns the size of segments with which a partition has about 16.
func segmentBytes(bytes int64) int64 { return min(max(bytes/partitions/16, 1<<20), 64<<20) }

// distant makes the answers of a server take as long as those of S3.
type distant struct{ http.ResponseWriter }

func (w distant) Write(p []byte) (int, error) {
	time.Sleep(distantLatency + time.Duration(float64(len(p))/distantRate*float64(time.Second)))
	return w.ResponseWriter.Write(p)
}

func TestTierRemoteRead(t *testing.T) {
	bytes := tierBytes(t)
	objects := testkit.Must(stores.Open("file://"+t.TempDir(), stores.Options{}))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		buckettest.S3{Objects: objects}.ServeHTTP(distant{w}, r)
	}))
	defer server.Close()
	stores := [][2]string{{"a directory", ""}, {"a distant S3 server", "s3://store?endpoint=" + server.URL}}
	for _, store := range stores {
		cmd := exec.CommandContext(t.Context(), harness.Binary(t), "bench", "tier", "--json", "--store", store[1],
			"--dir", t.TempDir(), "--bytes", fmt.Sprint(bytes), "--segment-bytes", fmt.Sprint(segmentBytes(bytes)))
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		testkit.NoErr(t, err)
		var r bench.TierResult
		testkit.NoErr(t, json.Unmarshal(out, &r))
		report("remote read from "+store[0], "70 %", r.Ratio >= 0.7, "%.0f MB/s, plain requests %.0f MB/s: %.0f %%",
			r.Cold/1e6, r.Plain/1e6, 100*r.Ratio)
	}
}

func TestTierLocalDiskAndNewReplica(t *testing.T) {
	bytes := tierBytes(t)
	c := startTiered(t)
	topic := bench.TieredTopic{
		Name: "long", Partitions: 1, LocalBytes: bytes / 100,
		SegmentBytes: max(bytes/400, 1<<20),
	}
	fill(c, topic, bytes)
	time.Sleep(5 * time.Second) // the files go after a checkpoint
	var most, log int64
	for _, n := range c.Nodes() {
		most = max(most, sizeOf(t, filepath.Join(n.Dir, "replicas")))
		log = max(log, sizeOf(t, filepath.Join(n.Dir, "raftlog")))
	}
	limit, stored := topic.LocalBytes+2*topic.SegmentBytes, storageOf(c, topic.Name)
	report("local disk", fmt.Sprintf("%.1f MB and the raftlog", float64(limit)/1e6), most <= limit,
		"%.1f MB and %.0f MB of raftlog, with %.0f MB in the store", float64(most)/1e6, float64(log)/1e6,
		float64(stored.RemoteBytes)/1e6)

	leader, _, err := c.Leader("long-0")
	testkit.NoErr(t, err)
	empty := leader%3 + 1
	c.Kill(empty)
	c.Wipe(empty)
	c.Restart(empty)
	c.Eventually(10*time.Minute, "the replica has its files", func() error {
		r, err := c.Replica(empty, "long-0")
		if err == nil && (r.SizeBytes < stored.DiskBytes || r.Incomplete) {
			err = fmt.Errorf("it has %d of %d bytes", r.SizeBytes, stored.DiskBytes)
		}
		return err
	})
	received := sumOf(c, empty, "chronik_snapshot_received_from_bytes_total") +
		sumOf(c, empty, "chronik_transport_received_bytes_total")
	ratio := received / float64(stored.DiskBytes)
	if ratio < 0.9 {
		t.Fatalf("the metrics count only %.0f of %d bytes", received, stored.DiskBytes)
	}
	report("a replica with an empty disk", "101 %", ratio <= 1.01,
		"its node receives %.1f MB: %.1f %% of the local part", received/1e6, 100*ratio)
}

func TestTierRemoteReadersAndClone(t *testing.T) {
	bytes := tierBytes(t) * 100 / 64
	c := startTiered(t)
	topic := bench.TieredTopic{Name: "wide", Partitions: partitions, SegmentBytes: segmentBytes(bytes)}
	topic.LocalBytes = topic.SegmentBytes
	local := fill(c, topic, bytes)
	t.Run("readers", func(t *testing.T) { besideRemoteReaders(t, c, topic.Name, local) })
	t.Run("clone", func(t *testing.T) {
		cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond))
		began := time.Now()
		c.Must("topic", "clone", topic.Name, "copy")
		produceToAll(t, cl, "copy")
		writable := time.Since(began)
		c.Eventually(10*time.Minute, "the clone is copied", func() error {
			if s := storageOf(c, "copy"); s.Origin != nil {
				return fmt.Errorf("%d bytes are left", s.CloneLeftBytes)
			}
			return nil
		})
		copied := time.Since(began)
		report(fmt.Sprintf("clone of %.1f GB", float64(bytes)/1e9), "2 s and 10 s",
			writable <= 2*time.Second && copied <= 10*time.Second, "takes records after %.1f s, copied after %.1f s",
			writable.Seconds(), copied.Seconds())
	})
}

func storageOf(c *harness.Cluster, topic string) (s api.TopicStorage) {
	testkit.NoErr(c.TB, c.Get(1, "/v1/topics/"+topic+"/storage", &s))
	return s
}

// sizeOf returns the bytes of the files below a directory.
func sizeOf(t *testing.T, dir string) (bytes int64) {
	testkit.NoErr(t, filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if info, gone := d.Info(); gone == nil {
			bytes += info.Size()
		}
		return nil
	}))
	return bytes
}

// sumOf returns the sum of all series of a metric on a node.
func sumOf(c *harness.Cluster, node int, metric string) (sum float64) {
	text, err := c.GetText(node, "/metrics")
	testkit.NoErr(c.TB, err)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, metric) {
			fields := strings.Fields(line) // a label may have spaces
			sum += testkit.Must(strconv.ParseFloat(fields[len(fields)-1], 64))
		}
	}
	return sum
}

const (
	remoteReaders = 50
	// A measurement has so many windows, and takes the median of their p99. So one stall of the disk does not decide.
	windows = 7
	window  = 2 * time.Second
	// interval is the time between two records of the producer.
	interval = time.Millisecond
)

// besideRemoteReaders compares the delays of new records without remote readers and with them.
func besideRemoteReaders(t *testing.T, c *harness.Cluster, topic string, local map[int32]int64) {
	c.CreateTopic("new", 6)
	syscall.Sync() // the disk would still write the topic
	var acked, arrived delays
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	producer := c.Client(kgo.DefaultProduceTopic("new"), kgo.ProducerLinger(0))
	consumer := c.Client(kgo.ConsumeTopics("new"))
	clients.Go(func() { produce(ctx, t, producer, &acked) })
	clients.Go(func() {
		for ctx.Err() == nil {
			consumer.PollFetches(ctx).EachRecord(arrived.add)
		}
	})
	before := medianP99(&acked, &arrived)

	details, err := kadm.NewClient(producer).ListTopics(ctx, topic)
	testkit.NoErr(t, err)
	read := make([]atomic.Int64, remoteReaders)
	reading, endReading := context.WithCancel(ctx)
	defer endReading()
	for n := range remoteReaders {
		p := int32(n % partitions)
		r := remoteReader{
			leader: c.Client().Broker(int(details[topic].Partitions[p].Leader)), topic: details[topic], partition: p,
			end: local[p], bytes: &read[n],
		}
		clients.Go(func() { r.run(reading, t, r.end*int64(n)/remoteReaders) })
	}
	began := time.Now()
	during := medianP99(&acked, &arrived)
	all, least := int64(0), read[0].Load()
	for n := range read {
		all, least = all+read[n].Load(), min(least, read[n].Load())
	}
	seconds := time.Since(began).Seconds()
	// Work that is left from filling the topic may slow down the first measurement, which would flatter the ratio.
	endReading()
	for k, after := range medianP99(&acked, &arrived) {
		before[k] = min(before[k], after)
	}
	for k, who := range []string{"producers", "readers of new records"} {
		report("p99 of "+who+" beside 50 remote readers", "1.5 times", during[k] <= 1.5*before[k],
			"%.1f ms, without them %.1f ms: %.2f times", during[k], before[k], during[k]/before[k])
	}
	report("these remote readers", "each one gets records", least > 0, "%.0f MB/s, the slowest one %.1f MB/s",
		float64(all)/1e6/seconds, float64(least)/1e6/seconds)
}

// delays collects the ages of records, which have the time at which they were due.
type delays struct {
	mu     sync.Mutex
	millis []float64
}

func (d *delays) add(r *kgo.Record) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.millis = append(d.millis, float64(time.Now().UnixNano()-int64(binary.BigEndian.Uint64(r.Value)))/1e6)
}

// p99 returns that of the records since the last call. Without any, they all wait for longer than a window.
func (d *delays) p99() float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := append(d.millis, float64(window.Milliseconds()))
	d.millis = nil
	slices.Sort(all)
	return all[(len(all)-1)*99/100]
}

// medianP99 measures for each kind of delays. The first window does not count.
func medianP99(kinds ...*delays) (medians []float64) {
	each := make([][]float64, len(kinds))
	for range 1 + windows {
		time.Sleep(window)
		for k, d := range kinds {
			each[k] = append(each[k], d.p99())
		}
	}
	for _, all := range each {
		medians = append(medians, slices.Sorted(slices.Values(all[1:]))[windows/2])
	}
	return medians
}

// produce sends records at a fixed rate until ctx ends. A late start counts as a delay.
func produce(ctx context.Context, t *testing.T, cl *kgo.Client, acked *delays) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for due := time.Now(); task.Sleep(ctx, time.Until(due)) && ctx.Err() == nil; due = due.Add(interval) {
		value := make([]byte, 1024)
		binary.BigEndian.PutUint64(value, uint64(due.UnixNano()))
		waiting.Add(1)
		cl.Produce(t.Context(), &kgo.Record{Key: value[:8], Value: value}, func(r *kgo.Record, err error) {
			defer waiting.Done()
			acked.add(r)
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// produceToAll returns when each partition of a topic has taken a record.
func produceToAll(t *testing.T, cl *kgo.Client, topic string) {
	var all []*kgo.Record
	for p := range int32(partitions) {
		all = append(all, &kgo.Record{Topic: topic, Partition: p})
	}
	testkit.NoErr(t, cl.ProduceSync(t.Context(), all...).FirstErr())
}

// remoteReader reads the remote records of a partition again and again. It does not decode them, because it shares the
// processors with the nodes.
type remoteReader struct {
	leader    *kgo.Broker
	topic     kadm.TopicDetail
	partition int32
	end       int64
	bytes     *atomic.Int64
}

func (r remoteReader) run(ctx context.Context, t *testing.T, offset int64) {
	for {
		req, ask := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		req.MinBytes, req.MaxWaitMillis, req.SessionEpoch = 1, 500, -1
		ask.Partition, ask.FetchOffset, ask.PartitionMaxBytes = r.partition, offset, 1<<20
		req.Topics = []kmsg.FetchRequestTopic{
			{Topic: r.topic.Topic, TopicID: r.topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{ask}},
		}
		resp, err := req.RequestWith(ctx, r.leader)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		if err != nil {
			t.Error(err)
			return
		}
		batches := resp.Topics[0].Partitions[0].RecordBatches
		r.bytes.Add(int64(len(batches)))
		for h, err := record.Header(batches); err == nil; h, err = record.Header(batches) {
			offset, batches = h.NextOffset(), batches[h.Size():]
		}
		if offset >= r.end {
			offset = 0
		}
	}
}
