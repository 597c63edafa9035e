//go:build long

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
)

// TestFullDiskUnderLoad fills the disk of a follower and then of a leader completely. Records keep coming for
// longer than its raftlog has room, and another program takes all space that the node frees. The node keeps running,
// the others serve, and it catches up soon after there is space.
func TestFullDiskUnderLoad(t *testing.T) {
	c := harness.Start(t, harness.Options{
		Threshold: 300, DiskBytes: stormDisk, Set: []string{"raftlog.file_bytes=2MiB", "raftlog.max_bytes=32MiB"},
	})
	e := &env{
		t:   t,
		c:   c,
		rng: seed(t),
		l:   startLoad(t, c, loadOptions{partitions: 3, size: 8 << 10, rate: 4 * time.Millisecond}),
	}
	e.healed("whole at the beginning")
	for _, leads := range []bool{false, true} {
		id := e.leaderOf("load-0")
		if !leads {
			id, _ = e.others(id)
		}
		before, _ := e.l.totals()
		c.FillDisk(id, 0)
		began := time.Now()
		for time.Since(began) < 10*time.Second {
			if !c.Node(id).Alive() {
				t.Fatalf("node %d ended after %v", id, time.Since(began))
			}
			<-time.After(10 * time.Millisecond)
			c.FillDisk(id, 0)
		}
		after, _ := e.l.totals()
		c.EmptyDisk(id)
		t.Logf("node %d full, leader of load-0 %v: %d records meanwhile, whole after %v", id, leads, after-before,
			e.healed("whole with space"))
	}
	e.l.finish()
	e.quiet("disk full: records are refused", "disk tight", "no space left on device")
}

// TestRetentionFreesAFullDisk: another program takes the whole disk of a node that leads partitions. Nodes with
// room take over, and the full node is named. A shorter retention frees its disk, and it catches up although the other
// program keeps its space.
func TestRetentionFreesAFullDisk(t *testing.T) {
	c := harness.Start(t, harness.Options{
		Threshold: 300, DiskBytes: stormDisk, Set: []string{"raftlog.file_bytes=8MiB", "raftlog.max_bytes=32MiB"},
	})
	const topic, partitions = "fill", 3
	c.CreateTopic(topic, partitions, "segment.bytes=4194304")
	cl := c.Client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce := func(records int) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for range records {
			cl.Produce(ctx, &kgo.Record{Value: make([]byte, 100_000)}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Errorf("produce: %v", err)
				}
			})
		}
		if err := cl.Flush(ctx); err != nil {
			t.Fatalf("flush: %v", err)
		}
	}
	produce(500)
	full, _, err := c.Leader(topic + "-0")
	if err != nil {
		t.Fatal(err)
	}
	disk := func() *api.Disk {
		var rs api.Replicas
		if err := c.Get(full, "/v1/replicas", &rs); err != nil || rs.Disk == nil {
			t.Fatalf("node %d reports no disk: %v", full, err)
		}
		return rs.Disk
	}
	c.Eventually(10*time.Second, "the full disk is reported", func() error {
		c.FillDisk(full, 0) // again and again, because the node frees space
		if d := disk(); d.State != api.DiskFull {
			return fmt.Errorf("%+v", d)
		}
		return c.Ready(full)
	})
	began := time.Now()
	produce(200)
	t.Logf("records went on for %v", time.Since(began))
	for i := range partitions {
		if id, _, err := c.Leader(fmt.Sprintf("%s-%d", topic, i)); err != nil || id == full {
			t.Errorf("partition %d: node %d leads, whose disk is full, %v", i, id, err)
		}
	}
	for range 20 { // the node gives back files of its raftlog
		c.FillDisk(full, 0)
		<-time.After(500 * time.Millisecond)
	}
	if d := disk(); d.State != api.DiskFull {
		t.Errorf("%+v: this proves nothing", d)
	}
	if out, err := c.CLI("topic", "alter", topic, "--config", "retention.bytes=4194304"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	took := c.Eventually(90*time.Second, "the disk has room and all replicas are equal", func() error {
		if d := disk(); d.State == api.DiskFull {
			return fmt.Errorf("%+v", d)
		}
		for i := range partitions {
			_, r, err := c.Leader(fmt.Sprintf("%s-%d", topic, i))
			if err != nil {
				return err
			}
			if err := c.DigestsEqual(topic, i, r.HighWatermark); err != nil {
				return err
			}
		}
		return nil
	})
	t.Logf("whole %v after the retention was lowered", took)
	produce(10)
}
