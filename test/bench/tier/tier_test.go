// Package tier measures the goals of tiered storage with real nodes. 'make tier' prints one line for each goal. All
// sizes follow from CHRONIK_TEST_BYTES. A run may need six times as much room in the directory for temporary files.
package tier

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/bench"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/harness"
)

const (
	partitions  = 12
	recordBytes = 16 << 10
	// A request to the distant store takes this long, and the time for its bytes at this rate. Those of S3 do, too.
	distantLatency, distantRate = 30 * time.Millisecond, 80e6
)

// size returns the bytes that the store shall get.
func size(t *testing.T) int64 {
	if os.Getenv("CHRONIK_TEST_BENCH") == "" {
		t.Skip("make tier runs it")
	}
	n, err := config.ParseSize(os.Getenv("CHRONIK_TEST_BYTES"))
	if err != nil || n < 200e6 {
		t.Fatalf("CHRONIK_TEST_BYTES: want a size of at least 200MB: %v", err)
	}
	return int64(n)
}

// report prints a result and its goal.
func report(what, goal string, met bool, format string, args ...any) {
	verdict := map[bool]string{true: "met", false: "MISSED"}[met]
	fmt.Printf("| %s | %s | %s | %s |\n", what, fmt.Sprintf(format, args...), goal, verdict)
}

// start runs three nodes whose store is a directory.
func start(t *testing.T) *harness.Cluster {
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

func TestRemoteRead(t *testing.T) {
	bytes := size(t)
	objects := testkit.Must(bucket.Open("file://"+t.TempDir(), bucket.Options{}))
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
		report("cold read from "+store[0], "70 %", r.Ratio >= 0.7, "%.0f MB/s, plain requests %.0f MB/s: %.0f %%",
			r.Cold/1e6, r.Plain/1e6, 100*r.Ratio)
	}
}

func TestLocalDiskAndNewReplica(t *testing.T) {
	bytes := size(t)
	c := start(t)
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
		if err == nil && r.SizeBytes < stored.DiskBytes {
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

func TestRemoteReadersAndClone(t *testing.T) {
	bytes := size(t) * 100 / 64
	c := start(t)
	topic := bench.TieredTopic{Name: "wide", Partitions: partitions, SegmentBytes: segmentBytes(bytes)}
	topic.LocalBytes = topic.SegmentBytes
	local := fill(c, topic, bytes)
	t.Run("readers", func(t *testing.T) { besideRemoteReaders(t, c, topic.Name, local) })
	t.Run("clone", func(t *testing.T) {
		cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond))
		began := time.Now()
		run(c, "topic", "clone", topic.Name, "copy")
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

func run(c *harness.Cluster, args ...string) {
	if out, err := c.CLI(args...); err != nil {
		c.TB.Fatal(err, out)
	}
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
