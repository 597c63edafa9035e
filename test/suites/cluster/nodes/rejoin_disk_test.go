//go:build long

package nodes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// Masks for the error of a process whose node id is taken.
var (
	refusingNode = testkit.MaskPattern(`node \d refuses`, "<node> refuses")
	directoryIDs = testkit.MaskPattern(`[0-9a-f]{32}`, "<id>")
)

// voters waits until the partition's replicas on all nodes are regular running members again.
func voters(c *harness.Cluster, group string, hw int64) error {
	for _, n := range c.Nodes() {
		r, err := c.Replica(n.ID, group)
		switch {
		case err != nil:
			return err
		case r.State != "running" || r.Role == "learner":
			return fmt.Errorf("node %d: %s %s of %s", n.ID, r.State, r.Role, group)
		case hw >= 0 && r.HighWatermark != hw:
			return fmt.Errorf("node %d: %s is at %d, want %d", n.ID, group, r.HighWatermark, hw)
		}
	}
	return nil
}

// TestWipeEachNode wipes one node after the other, and the first one again: the metadata leader, the partition's
// leader, a follower. Each comes back with new replica ids as a full voter, so that the next one can be wiped.
func TestWipeEachNode(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Threshold: 50})
	c.CreateTopic("orders", 1)
	cl := c.Client(kgo.ProducerLinger(0))
	total := int64(0)
	for _, id := range []int{1, 2, 3, 1} {
		c.ProduceEach(cl, "orders", 60, 100)
		total += 60
		c.Kill(id)
		c.Wipe(id)
		c.Restart(id)
		c.Eventually(15*time.Second, fmt.Sprintf("node %d is a full member again", id), func() error {
			if err := voters(c, group, total); err != nil {
				return err
			}
			if err := voters(c, "__meta", -1); err != nil {
				return err
			}
			if err := c.Ready(id); err != nil {
				return err
			}
			return replaced(c)
		})
	}
	if err := c.DigestsEqual("orders", 0, total); err != nil {
		t.Error(err)
	}
}

// replaced returns nil once the metadata waits for no replacement any more.
func replaced(c *harness.Cluster) error {
	for _, n := range c.Nodes() {
		var cl struct {
			Topics []struct {
				Partitions []partitionView `json:"partitions"`
			} `json:"topics"`
			Internal []partitionView `json:"internal"`
		}
		if err := c.Get(n.ID, "/v1/cluster", &cl); err != nil {
			return err
		}
		all := cl.Internal
		for _, t := range cl.Topics {
			all = append(all, t.Partitions...)
		}
		for _, p := range all {
			if len(p.Replicas) != 3 {
				return fmt.Errorf("node %d: %s has %d replicas", n.ID, p.Group, len(p.Replicas))
			}
			for _, r := range p.Replicas {
				if r.Joining || r.Lost || r.Learner {
					return fmt.Errorf("node %d: %s still replaces: %+v", n.ID, p.Group, p.Replicas)
				}
			}
		}
	}
	return nil
}

type partitionView struct {
	Group    string `json:"group"`
	Replicas []struct {
		Node    int  `json:"node"`
		Joining bool `json:"joining"`
		Lost    bool `json:"lost"`
		Learner bool `json:"learner"`
	} `json:"replicas"`
}

// TestSecondProcessOfANodeIsRefused starts node 3 a second time on another directory
// and other ports while the first one runs.
func TestSecondProcessOfANodeIsRefused(t *testing.T) {
	c := harness.Start(t, harness.Options{})
	n := c.Node(3)
	dir := t.TempDir()
	out, err := c.CLI("start", "--node-id", "3", "--data-dir", dir, "--kafka-addr", testkit.Addr(t), "--raft-addr",
		testkit.Addr(t),
		"--admin-addr", testkit.Addr(t), "--peers", peersOf(n.Argv))
	if err == nil {
		t.Fatalf("the second process ended without an error: %s", out)
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
		t.Errorf("the second process ended with %v", err)
	}
	testkit.Golden(t, "error", harness.ErrorLines(err.Error()), refusingNode, directoryIDs)
	if err := c.Ready(3); err != nil {
		t.Errorf("the first process suffered: %v", err)
	}
}

func peersOf(argv []string) string {
	for i, a := range argv {
		if a == "--peers" {
			return argv[i+1]
		}
	}
	return ""
}

// spoiled is a way to corrupt a checkpoint file, with the messages about it in the output of the dump tool and in the
// log.
type spoiled struct {
	name  string
	spoil func(good, other []byte) []byte
	dump  string
	log   string // "": the same message
}

// The layout is in docs/internals/formats/checkpoint.md.
var spoils = []spoiled{
	{"empty", func(_, _ []byte) []byte { return nil }, "corrupt: 0 bytes are too short for a checkpoint", ""},
	{"truncated", func(good, _ []byte) []byte { return good[:len(good)-1] }, "footer at byte ", ""},
	{"truncated header", func(good, _ []byte) []byte { return good[:120] }, "at byte 12, the file has 120", ""},
	{"longer", func(good, _ []byte) []byte { return append(good, 0) }, "footer at byte ", ""},
	{"flipped header bit", func(good, _ []byte) []byte { good[20] ^= 4; return good }, "header CRC ", ""},
	{"flipped blob bit", func(good, _ []byte) []byte { good[len(good)-40] ^= 4; return good }, "blob in bytes ", ""},
	{
		"foreign file", func(_, _ []byte) []byte { return []byte(strings.Repeat("not a checkpoint\n", 50)) },
		"at byte 0", "",
	},
	// not a newer release
	{"flipped version bit", func(good, _ []byte) []byte { good[8] ^= 4; return good }, "header CRC ", ""},
	{"another group's", func(_, other []byte) []byte { return other }, "", " is of group "},
}

// TestSpoiledCheckpoints corrupts checkpoints. The node names the file and the byte,
// and the replica is replaced by a new one. The other replicas of the node stay.
func TestSpoiledCheckpoints(t *testing.T) {
	c := harness.Start(t, harness.Options{Threshold: 20})
	parts := len(spoils) + 1 // the last one stays intact
	c.CreateTopic("orders", parts)
	cl := c.Client(kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	const each = 30
	fill := func(from, to int) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for i := from; i < to; i++ {
			for p := range parts {
				cl.Produce(ctx, &kgo.Record{Topic: "orders", Partition: int32(p), Value: []byte(entry(i))},
					func(_ *kgo.Record, err error) {
						if err != nil {
							t.Errorf("record %d of partition %d: %v", i, p, err)
						}
					})
			}
			if err := cl.Flush(ctx); err != nil { // one record per request
				t.Fatal(err)
			}
		}
	}
	fill(0, each)
	before := make([]api.Replica, parts)
	c.Eventually(10*time.Second, "node 3 has checkpoints", func() (err error) {
		for p := range parts {
			if before[p], err = c.Replica(3, fmt.Sprintf("orders-%d", p)); err == nil &&
				before[p].CheckpointIndex == 0 {
				err = fmt.Errorf("orders-%d has none", p)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	c.Kill(3)
	files := make([]string, parts)
	for p := range parts {
		files[p] = checkpointOf(t, c, before[p])
	}
	other := read(t, files[parts-1])
	for p, s := range spoils {
		for _, file := range []string{files[p] + ".copy", files[p]} {
			if err := os.WriteFile(file, s.spoil(read(t, files[p]), other), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if s.dump == "" {
			continue
		}
		_, err := c.CLI("debug", "snapshot", files[p])
		for _, want := range []string{"exit status 1", "chronik: error: " + files[p] + ": ", s.dump} {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: debug snapshot prints %v, want %q", s.name, err, want)
			}
		}
	}
	b := &book{t: t, c: c}
	stop := b.scraped()
	c.Restart(3)
	for p := range parts {
		group := fmt.Sprintf("orders-%d", p)
		c.Eventually(20*time.Second, group+" is whole", func() error {
			if err := voters(c, group, each); err != nil {
				return err
			}
			return c.DigestsEqual("orders", p, each)
		})
		r, err := c.Replica(3, group)
		if err != nil {
			t.Fatal(err)
		}
		if spoiled := p < len(spoils); spoiled != (r.ReplicaID != before[p].ReplicaID) {
			t.Errorf("%s was replica %d and is %d", group, before[p].ReplicaID, r.ReplicaID)
		}
	}
	c.Eventually(20*time.Second, "nothing is replaced any more", func() error { return replaced(c) })
	stop()
	for p, s := range spoils {
		want := s.dump
		if s.log != "" {
			want = s.log
		}
		if !logged(c.NodeLog(3), fmt.Sprintf("group=orders-%d", p), "halted", filepath.Dir(files[p]), want) {
			t.Errorf("%s: the log does not name %s and %q", s.name, files[p], want)
		}
	}
	fill(each, each+5)
}

// logged reports whether a line contains all of parts.
func logged(log string, parts ...string) bool {
	for line := range strings.Lines(log) {
		n := 0
		for _, p := range parts {
			if strings.Contains(line, p) {
				n++
			}
		}
		if n == len(parts) {
			return true
		}
	}
	return false
}

// checkpointOf finds the checkpoint file of a replica of node 3.
func checkpointOf(t *testing.T, c *harness.Cluster, r api.Replica) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(c.Node(3).Dir, "replicas",
		fmt.Sprintf("*-%d.%d", r.Partition, r.ReplicaID), "g*", "checkpoint"))
	if err != nil || len(found) != 1 {
		t.Fatalf("checkpoints of %s: %v, %v", r.RaftGroup, found, err)
	}
	return found[0]
}

func read(t *testing.T, file string) []byte {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
