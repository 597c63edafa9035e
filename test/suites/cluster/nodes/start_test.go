//go:build long

package nodes

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// standalone is a node without peers, which starts again and again on one directory.
type standalone struct {
	*harness.Process
	t *testing.T
}

func newStandalone(t *testing.T) *standalone {
	t.Helper()
	return &standalone{harness.Run(t, harness.NewNode(t, harness.Binary(t), filepath.Join(t.TempDir(), "data"))), t}
}

func (n *standalone) client(opts ...kgo.Opt) *kgo.Client {
	n.t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(n.Kafka), kgo.DefaultProduceTopic("first"), kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond }),
		kgo.MetadataMinAge(10 * time.Millisecond), kgo.UnknownTopicRetries(-1),
	}, opts...)...)
	if err != nil {
		n.t.Fatal(err)
	}
	return cl
}

// firstAck returns how long after the exec a record was acknowledged. The port is open already, because the client
// would wait longer after a failed connection.
func (n *standalone) firstAck() time.Duration {
	n.t.Helper()
	cl := n.client()
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := cl.ProduceSync(ctx, kgo.StringRecord("first")).FirstErr(); err != nil {
		n.t.Fatal(err)
	}
	return time.Since(n.Began)
}

func reportStarts(t *testing.T, what string, took []time.Duration, limit time.Duration) {
	t.Helper()
	slices.Sort(took)
	t.Logf("%s: median %v of %v", what, took[len(took)/2], took)
	harness.AtMost(t, "median, "+what, took[len(took)/2], limit)
}

// starts returns how often a time is measured. Once would do where nobody judges it.
func starts() int {
	if testkit.JudgesTimes {
		return 10
	}
	return 3
}

// TestFirstRecordOfAnEmptyNode allows 300 ms from exec, including the creation of the topic.
func TestFirstRecordOfAnEmptyNode(t *testing.T) {
	var took []time.Duration
	for range starts() {
		n := newStandalone(t)
		took = append(took, n.firstAck())
		n.Kill()
	}
	reportStarts(t, "exec to first acknowledged record, empty", took, 300*time.Millisecond)
}

// TestFirstRecordAfterKill allows 2 s after kill -9, with data. CHRONIK_TEST_BYTES sets the
// amount of data; make stress WHAT=start uses 5 GB.
func TestFirstRecordAfterKill(t *testing.T) {
	size := int64(64 << 20)
	if s := os.Getenv("CHRONIK_TEST_BYTES"); s != "" {
		var err error
		if size, err = strconv.ParseInt(s, 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	n := newStandalone(t)
	n.firstAck()
	n.fill(size)
	var took []time.Duration
	for range starts() {
		n.Kill()
		n.Process = harness.Run(t, n.Node)
		took = append(took, n.firstAck())
		n.fill(16 << 20) // a restart right after a restart has nothing to replay
	}
	reportStarts(t, fmt.Sprintf("exec to first acknowledged record after kill -9 with %d MB", size/1e6), took,
		2*time.Second)
}

// fill produces size bytes of incompressible records.
func (n *standalone) fill(size int64) {
	n.t.Helper()
	cl := n.client(kgo.MaxBufferedBytes(64<<20), kgo.ProducerLinger(5*time.Millisecond))
	defer cl.Close()
	value := make([]byte, 64<<10)
	_, _ = rand.Read(value)
	for sent := int64(0); sent < size; sent += int64(len(value)) {
		cl.Produce(context.Background(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				n.t.Errorf("fill: %v", err)
			}
		})
	}
	if err := cl.Flush(context.Background()); err != nil {
		n.t.Fatal(err)
	}
}
