//go:build portable || darwin

package cluster

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestPortableCluster runs the code for other systems than Linux: 'make systems' runs it on Linux by a build tag. Two
// topics have names that a Mac's disk would not tell apart, and the local socket has a path that is too long.
func TestPortableCluster(t *testing.T) {
	store := t.TempDir()
	c := harness.Start(t, harness.Options{
		Threshold: 20, Set: []string{"snapshot.keep_entries=5", "object_store.url=file://" + store},
	})
	topics := []string{"orders", "Orders"}
	value := func(topic string) func(int) string {
		// Each fourth record is large, so that it is written only once and sent from its file.
		return func(n int) string { return fmt.Sprint(topic, n, strings.Repeat("x", n%4/3*300_000)) }
	}
	cl := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	write := func(from, to int) {
		for n := from; n < to; n++ {
			for _, topic := range topics {
				record := &kgo.Record{Topic: topic, Value: []byte(value(topic)(n))}
				testkit.NoErr(t, cl.ProduceSync(t.Context(), record).FirstErr())
			}
		}
	}
	for _, topic := range topics {
		c.CreateTopic(topic, 1)
	}
	const end = 80
	write(0, 10)
	c.Kill(2)
	write(10, end)
	browse(t, c.Node(2).Dir)
	c.Restart(2)
	for _, topic := range topics {
		c.Eventually(time.Minute, "node 2 catches up", func() error { return c.DigestsEqual(topic, 0, end) })
		if r := testkit.Must(c.Replica(2, topic+"-0")); r.SnapshotsInstalled == 0 {
			t.Errorf("%s has caught up without a snapshot", topic)
		}
	}
	c.Must("backup", "now")

	for _, n := range c.Nodes() {
		c.Kill(n.ID)
	}
	browse(t, store)
	for _, n := range c.Nodes() {
		browse(t, n.Dir)
		c.Restart(n.ID)
	}
	for _, n := range c.Nodes() {
		c.Eventually(time.Minute, "the node is ready", func() error { return c.Ready(n.ID) })
	}
	for _, topic := range topics {
		testkit.NoErr(t, c.CheckRecords(topic, 0, end, value(topic)))
	}
	c.Must("backup", "now")
	c.Must("backup", "verify")
	c.Must("backup", "drill")

	long := filepath.Join(t.TempDir(), strings.Repeat("long", 30))
	testkit.NoErr(t, os.Symlink(c.Node(1).Dir, long))
	out, err := exec.Command(c.Exe, "acl", "list", "--local", long).CombinedOutput()
	if err != nil {
		t.Errorf("through the local socket: %v: %s", err, out)
	}
}

// browse leaves a file in each directory, as the Finder does.
func browse(t *testing.T, top string) {
	testkit.NoErr(t, filepath.WalkDir(top, func(dir string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			err = os.WriteFile(filepath.Join(dir, ".DS_Store"), []byte("\x00\x00\x00\x01Bud1"), 0o644)
		}
		return err
	}))
}
