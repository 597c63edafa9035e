//go:build long

package alerts

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// fillingDisks fills a disk that has the data of one cluster, and the Raft log of another one.
func fillingDisks(t *testing.T) *prometheus {
	const smallFiles = "raftlog.file_bytes=1MiB" // a disk is full if it has no room for two
	testkit.NoErr(t, harness.DisksMissing())
	c := harness.Start(t, harness.Options{Nodes: 1, DiskBytes: 512 << 20, Set: []string{smallFiles}})
	dir := filepath.Join(filepath.Dir(c.Node(1).Dir), "raftlog")
	testkit.NoErr(t, os.Mkdir(dir, 0o700))
	other := harness.Start(t, harness.Options{
		Nodes: 1, SetFor: func(int) []string { return []string{smallFiles, "raftlog.dir=" + dir} },
	})
	p := watch(t, c.Nodes(), other.Nodes())

	c.FillDisk(1, 40<<20)
	p.awaitOnly("DiskNearlyFull", "RaftlogDiskNearlyFull")

	c.FillDisk(1, 3<<19)
	p.awaitOnly("DiskFull", "DiskFull")
	return p
}

// segmentOf writes a record with the topic's name to a single node, and returns the file that has it.
func segmentOf(t *testing.T, c *harness.Cluster, topic string) (file string) {
	value := []byte("a record of " + topic)
	cl := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: value, Value: value}).FirstErr())

	c.Eventually(time.Minute, "a segment has the record", func() error {
		for _, file = range testkit.Must(filepath.Glob(filepath.Join(c.Node(1).Dir, "replicas", "*", "g*", "*.seg"))) {
			if b, err := os.ReadFile(file); err == nil && bytes.Contains(b, value) {
				return nil
			}
		}
		return fmt.Errorf("none has %q", value)
	})
	return file
}

// corruptFiles has only one node, so nothing can be repaired.
func corruptFiles(t *testing.T) *prometheus {
	c := harness.Start(t, harness.Options{Nodes: 1, Threshold: 1, Set: []string{"node.scrub_interval=10s"}})
	p := watch(t, c.Nodes())

	c.CreateTopic("lost", 1)
	file := segmentOf(t, c, "lost")
	c.Stop(1)
	testkit.NoErr(t, os.Remove(file))
	c.Restart(1)
	p.awaitFired("ReplicaQuarantined")

	c.CreateTopic("flipped", 1)
	file = segmentOf(t, c, "flipped")
	segmentOf(t, c, "flipped")
	b := testkit.Must(os.ReadFile(file))
	b[bytes.Index(b, []byte("flipped"))] ^= 1
	testkit.NoErr(t, os.WriteFile(file, b, 0o600))
	c.Must("topic", "alter", "flipped", "--config", "cleanup.policy=compact", "--config", "max.compaction.lag.ms=1000")
	return p
}

// unreadableLosses has a node that cannot tell whether it has noted a loss.
func unreadableLosses(t *testing.T) *prometheus {
	c := harness.Start(t, harness.Options{Nodes: 1})
	p := watch(t, c.Nodes())

	c.Stop(1)
	testkit.NoErr(t, os.WriteFile(filepath.Join(c.Node(1).Dir, "losses"), make([]byte, 100), 0o600))
	c.Restart(1)
	return p
}

// failingStore has a store that loses objects and then refuses writes, and a cluster whose nodes use two stores.
func failingStore(t *testing.T) *prometheus {
	store := harness.NewStore(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Set: []string{store.Setting(), "object_store.upload_interval=2s"}})
	divided := harness.Start(t, harness.Options{
		Nodes: 2, SetFor: func(int) []string { return []string{harness.NewStore(t).Setting()} },
	})
	p := watch(t, c.Nodes(), divided.Nodes())

	cl := c.Client()
	c.CreateTopic("tiered", 1, "remote.storage.enable=true", "local.retention.bytes=0", "segment.bytes=100000")
	c.ProduceEach(cl, "tiered", 5, 60_000)
	p.eventually("segments are remote, and the backup is complete", func() bool {
		return len(p.query("chronik_tier_cold_bytes > 0 and chronik_archive_complete_timestamp_seconds > 0")) > 0
	})
	c.Must("backup", "drill")

	store.ReadOnly(true)
	c.ProduceEach(cl, "tiered", 5, 60_000)
	for _, name := range store.Matching("/segments/") {
		store.Lose(name)
	}
	reader := c.Client(kgo.ConsumeTopics("tiered"))
	stop := repeat(t, time.Second, func(ctx context.Context) { reader.PollFetches(ctx) })
	p.awaitFired("ColdSegmentLost")
	stop()
	reader.Close()

	if out, err := c.CLI("backup", "drill"); err == nil {
		t.Errorf("the drill has passed without the segments:\n%s", out)
	}
	return p
}
