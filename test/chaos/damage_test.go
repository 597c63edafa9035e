package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/harness"
)

const damagedRecords = 300

// damagedCluster holds records of one partition, all of them in checkpoints. A bit
// in an early batch of the leader's segment is flipped while the leader runs.
func damagedCluster(t *testing.T) (c *harness.Cluster, leader int) {
	t.Helper()
	c = harness.Start(t, harness.Options{Threshold: 100})
	c.CreateTopic("orders", 1)
	cl := c.Client(kgo.ProducerLinger(0), kgo.DefaultProduceTopic("orders"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i := range damagedRecords {
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: orderValue(i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	c.Eventually(10*time.Second, "all nodes have all", func() error {
		return c.DigestsEqual("orders", 0, damagedRecords)
	})
	leader, r, err := c.Leader("orders-0")
	if err != nil {
		t.Fatal(err)
	}
	if r.CheckpointIndex < 200 {
		t.Fatalf("snapshot index %d", r.CheckpointIndex)
	}
	flipEarly(t, c.Node(leader).Dir)
	return c, leader
}

func orderValue(i int) []byte { return fmt.Appendf(nil, "%d:%s", i, strings.Repeat("x", 500)) }

// flipEarly flips a bit of a record's value in the only segment of orders-0.
func flipEarly(t *testing.T, dir string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "replicas", "*-0.*", "g*", "*.seg"))
	if err != nil || len(files) != 1 {
		t.Fatalf("segments: %v, %v", files, err)
	}
	f, err := os.OpenFile(files[0], os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if _, err := f.WriteAt([]byte("y"), 20_000); err != nil {
		t.Fatal(err)
	}
}

// readsAll reads orders from its start and compares every record.
func readsAll(c *harness.Cluster) error {
	return c.CheckRecords("orders", 0, damagedRecords, func(n int) string { return string(orderValue(n)) })
}

// repaired waits until the damaged replica is replaced and no other replica is damaged.
func repaired(t *testing.T, c *harness.Cluster, leader int) {
	t.Helper()
	c.Eventually(30*time.Second, "all replicas are whole and equal", func() error {
		if !strings.Contains(c.NodeLog(leader), "found damage") {
			return errors.New("nothing found yet")
		}
		return errors.Join(whole(c), c.DigestsEqual("orders", 0, damagedRecords))
	})
	if err := readsAll(c); err != nil {
		t.Error(err)
	}
}

// TestLongDamageFoundByAReader checks that a consumer still gets every record, and that the replica is replaced.
func TestLongDamageFoundByAReader(t *testing.T) {
	long(t)
	c, leader := damagedCluster(t)
	began := time.Now()
	if err := readsAll(c); err != nil {
		t.Fatal(err)
	}
	t.Logf("read all after %v", time.Since(began))
	repaired(t, c, leader)
}

// TestLongDamageDoesNotSpread checks that a node which gets a snapshot from the damaged leader does
// not take over the damage. The leader learns of it and is replaced.
func TestLongDamageDoesNotSpread(t *testing.T) {
	long(t)
	t.Parallel()
	c, leader := damagedCluster(t)
	id := 1 + leader%3
	c.Kill(id)
	c.Wipe(id)
	c.Restart(id)
	repaired(t, c, leader)
}
