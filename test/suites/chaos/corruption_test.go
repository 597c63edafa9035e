//go:build long

package chaos

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

const corruptRecords = 300

// corruptCluster holds records of one partition, all of them in checkpoints. A bit
// in an early batch of the leader's segment is flipped while the leader runs.
func corruptCluster(t *testing.T) (c *harness.Cluster, leader int) {
	t.Helper()
	c = harness.Start(t, harness.Options{Threshold: 100})
	c.CreateTopic("orders", 1)
	cl := c.Client(kgo.ProducerLinger(0), kgo.DefaultProduceTopic("orders"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i := range corruptRecords {
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: orderValue(i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	c.Eventually(10*time.Second, "all nodes have all", func() error {
		return c.DigestsEqual("orders", 0, corruptRecords)
	})
	leader, r, err := c.Leader("orders-0")
	if err != nil {
		t.Fatal(err)
	}
	if r.CheckpointIndex < 200 {
		t.Fatalf("snapshot index %d", r.CheckpointIndex)
	}
	flipAt(t, c.Node(leader).Dir, 20_000)
	return c, leader
}

func orderValue(i int) []byte { return fmt.Appendf(nil, "%d:%s", i, strings.Repeat("x", 500)) }

// flipAt changes a byte in the only segment of orders-0.
func flipAt(t *testing.T, dir string, at int64) {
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
	if _, err := f.WriteAt([]byte("y"), at); err != nil {
		t.Fatal(err)
	}
}

// readsAll reads orders from its start and compares every record.
func readsAll(c *harness.Cluster) error {
	return c.CheckRecords("orders", 0, corruptRecords, func(n int) string { return string(orderValue(n)) })
}

// repaired waits until the corrupt replica is repaired and no other replica is corrupt.
func repaired(t *testing.T, c *harness.Cluster, leader int) {
	t.Helper()
	c.Eventually(30*time.Second, "all replicas are whole and equal", func() error {
		if !strings.Contains(c.NodeLog(leader), "found corruption") {
			return errors.New("nothing found yet")
		}
		return errors.Join(whole(c), c.DigestsEqual("orders", 0, corruptRecords))
	})
	if err := readsAll(c); err != nil {
		t.Error(err)
	}
}

// TestCorruptionFoundByAReader checks that a consumer still gets every record, and that the replica is repaired.
func TestCorruptionFoundByAReader(t *testing.T) {
	c, leader := corruptCluster(t)
	began := time.Now()
	if err := readsAll(c); err != nil {
		t.Fatal(err)
	}
	t.Logf("read all after %v", time.Since(began))
	repaired(t, c, leader)
}

// TestAllReplicasCorrupt checks the repair on real files: each replica has another wrong batch.
func TestAllReplicasCorrupt(t *testing.T) {
	t.Parallel()
	c, leader := corruptCluster(t)
	flipAt(t, c.Node(1+leader%3).Dir, 40_000)
	flipAt(t, c.Node(1+(leader+1)%3).Dir, 60_000)
	if err := readsAll(c); err != nil {
		t.Fatal(err)
	}
	repaired(t, c, leader)
}

// TestCorruptionDoesNotSpread checks that a node which gets a snapshot from the corrupt leader does
// not take over the corruption. The leader learns of it and is repaired.
func TestCorruptionDoesNotSpread(t *testing.T) {
	t.Parallel()
	c, leader := corruptCluster(t)
	id := 1 + leader%3
	c.Kill(id)
	c.Wipe(id)
	c.Restart(id)
	repaired(t, c, leader)
}

// corruptions are the kinds of files whose bits are flipped, by the end or a part of their path.
var corruptions = []string{".seg", "checkpoint", "raftlog/", "store.id", ".idx"}

// flip changes one bit of a file of this kind in dir and returns its place.
func flip(t *testing.T, rng *rand.Rand, dir, kind string) string {
	t.Helper()
	var files []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		ofKind := strings.HasSuffix(path, kind) || (strings.HasSuffix(kind, "/") && strings.Contains(path, "/"+kind))
		if err == nil && d.Type().IsRegular() && ofKind {
			if st, err := d.Info(); err == nil && st.Size() > 0 {
				files = append(files, path)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(files) == 0 {
		return ""
	}
	file := files[rng.IntN(len(files))]
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	// A log file is preallocated, so corrupt its written part.
	end := len(b)
	for end > 1 && b[end-1] == 0 {
		end--
	}
	at := rng.IntN(end)
	b[at] ^= 1 << rng.IntN(8)
	if err := os.WriteFile(file, b, 0o644); err != nil {
		t.Fatal(err)
	}
	rel, _ := filepath.Rel(dir, file)
	return fmt.Sprintf("%s byte %d of %d", rel, at, end)
}

// TestFlippedBits corrupts a file of a stopped or killed node. The node repairs
// or replaces the corrupt replica. It never serves corrupt data.
func TestFlippedBits(t *testing.T) {
	t.Parallel()
	rng := seed(t)
	c := harness.Start(t, harness.Options{Threshold: 200})
	e := &env{
		t: t, c: c, rng: rng, l: startLoad(t, c, loadOptions{partitions: 2, size: 1000, rate: 2 * time.Millisecond}),
	}
	e.healed("whole at the beginning")
	e.c.Eventually(20*time.Second, "every replica has a checkpoint", func() error {
		for id := 1; id <= 3; id++ {
			if r, err := c.Replica(id, "load-1"); err != nil || r.CheckpointIndex == 0 {
				return fmt.Errorf("node %d: snapshot index %d, %w", id, r.CheckpointIndex, err)
			}
		}
		return nil
	})
	deck := rng.Perm(len(corruptions))
	for i := range rounds(t, 1) {
		kind := corruptions[deck[i%len(deck)]]
		id := e.anyNode()
		how := "killed"
		if rng.IntN(2) == 0 {
			how = "stopped"
			c.Stop(id)
		} else {
			e.kill(id)
		}
		where := flip(t, rng, c.Node(id).Dir, kind)
		if where == "" {
			c.Restart(id)
			continue
		}
		c.Restart(id)
		what := fmt.Sprintf("node %d %s, %s", id, how, where)
		took := e.healed(what)
		t.Logf("%s round %d: %s: whole after %v", time.Now().UTC().Format("15:04:05.000"), i, what, took)
		e.lookAt(id)
	}
	e.l.finish()
}

// lookAt makes node id read everything that it stores, so that it finds the corruption.
func (e *env) lookAt(id int) {
	e.t.Helper()
	for p := range e.l.o.partitions {
		var d struct{}
		if err := e.c.Get(id, fmt.Sprintf("/v1/digest?topic=%s&partition=%d", e.l.o.topic, p), &d); err != nil {
			e.t.Logf("node %d: %v", id, err)
		}
	}
	e.healed("whole after a look at everything")
}
