//go:build integration

package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
)

// TestEitherDiskIsLost gives the nodes a raftlog.dir. Each of the two disks is lost in turn, or is replaced by a copy
// from an earlier run. Each node has all records in the end.
func TestEitherDiskIsLost(t *testing.T) {
	withTwoDisks(t, func(t *testing.T, c *twoDisks) {
		for i, loss := range []struct {
			dir string
			old bool
		}{{logDir, false}, {"/data", false}, {logDir, true}, {"/data", true}} {
			id := i%3 + 1
			c.Crash(id)
			older := vfs.NewCrashableMem()
			if loss.old {
				older = c.copyOfDisk(id)
			}
			c.Start(id)
			c.write()
			before := c.parts(id).dataDir.ID()
			c.replace(id, loss.dir, older)
			if c.parts(id).dataDir.ID() == before {
				t.Fatalf("%+v: the node has opened its replicas with its old id", loss)
			}
			c.write()
			eventually(t, "the old replicas are replaced", func() error {
				isOld := func(r metadata.Replica) bool { return r.DirectoryID == before }
				for p := range c.parts(id).meta.Image().RaftGroups() {
					if slices.ContainsFunc(p.Replicas, isOld) {
						return fmt.Errorf("%s: %+v", p.Name(), p.Replicas)
					}
				}
				return nil
			})
		}
	})
}

// TestOneDiskIsCopiedInTheLastRun: the boot counters agree, so the start does not notice the older copy. The peers know
// a higher LSN than the old log has, and the old segments lack blocks to which the log refers.
func TestOneDiskIsCopiedInTheLastRun(t *testing.T) {
	for _, dir := range []string{logDir, "/data"} {
		withTwoDisks(t, func(t *testing.T, c *twoDisks) {
			older := c.Disk(3).CrashClone(vfs.CrashCloneCfg{})
			c.writeReferences()
			time.Sleep(time.Second) // the heartbeats carry the LSN
			before := c.parts(3).dataDir.ID()
			c.replace(3, dir, older)
			eventually(t, "the older copy is noticed", func() error {
				if c.parts(3).dataDir.ID() == before && c.logged("repaired replica") == 0 {
					return errors.New("not yet")
				}
				return nil
			})
		})
	}
}

const logDir = "/mnt/log"

// twoDisks is a cluster with raftlog.dir, and the values that it has acknowledged.
type twoDisks struct {
	*trio
	values [][]byte
}

// withTwoDisks runs a test between two power cuts of all nodes, and then reads the records.
func withTwoDisks(t *testing.T, test func(*testing.T, *twoDisks)) {
	inVirtualTime(t, 3, func(t *testing.T, nodes *trio) {
		c := &twoDisks{trio: nodes}
		c.Configure(func(cfg *config.Config) { cfg.Raftlog.Dir, cfg.Raftlog.WriteOnceBytes = logDir, 8<<10 })
		for id := 1; id <= 3; id++ {
			testkit.Mkdirs(t, c.Disk(id), logDir)
		}
		c.Start(1, 2, 3)
		c.write()
		c.writeReferences()
		c.Crash(1, 2, 3)
		c.Start(1, 2, 3)
		c.write()
		if n := c.logged("quarantined replica") + c.logged("halted replica"); n > 0 {
			t.Errorf("%d replicas were halted or quarantined", n)
		}
		test(t, c)
		c.write()
		c.Crash(1, 2, 3)
		c.Start(1, 2, 3)
		c.write()
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		var got [][]byte
		for cl := c.Client(kgo.ConsumeTopics("t")); len(got) < len(c.values) && ctx.Err() == nil; {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, r.Value) })
		}
		if !slices.EqualFunc(got, c.values, bytes.Equal) {
			t.Errorf("the %d records differ from the %d that were acknowledged", len(got), len(c.values))
		}
	})
}

// write produces a small record and two large ones. All nodes have each of them before the next one.
func (c *twoDisks) write() {
	c.t.Helper()
	c.serving(1, 2, 3)
	cl := c.Client(append(usualOptions(), kgo.DefaultProduceTopic("t"))...)
	defer cl.Close()
	for _, size := range []int{100, 12 << 10, 12 << 10} {
		value := testkit.Noise(uint64(len(c.values)), size)
		testkit.NoErr(c.t, cl.ProduceSync(c.t.Context(), kgo.SliceRecord(value)).FirstErr())
		c.values = append(c.values, value)
		for id := 1; id <= 3; id++ {
			c.records(id, len(c.values))
		}
	}
}

// writeReferences writes until the log of node 3 refers to new blocks. After a change of the leader, it takes all
// batches whole for an election timeout.
func (c *twoDisks) writeReferences() {
	c.t.Helper()
	before := c.parts(3).rlog.Stats().PlacedBytes
	eventually(c.t, "a batch is written once", func() error {
		time.Sleep(c.config(3).Raft.ElectionTimeout)
		c.write()
		if c.parts(3).rlog.Stats().PlacedBytes == before {
			return errors.New("all are whole")
		}
		return nil
	})
}

// replace cuts the power of a node, and starts it with one directory from another disk.
func (c *twoDisks) replace(id int, dir string, from vfs.FS) {
	c.Crash(id)
	testkit.NoErr(c.t, c.Disk(id).RemoveAll(dir))
	testkit.Mkdirs(c.t, from, dir)
	copyTree(c.t, from, c.Disk(id), dir)
	c.Start(id)
}

func copyTree(t *testing.T, from, to vfs.FS, dir string) {
	files := testkit.Tree{}
	for _, name := range testkit.Must(from.List(dir)) {
		if full := path.Join(dir, name); testkit.Must(from.Stat(full)).IsDir() {
			copyTree(t, from, to, full)
		} else {
			files[name] = testkit.Must(vfs.ReadFile(from, full, 1<<30))
		}
	}
	files.Write(t, to, dir)
}
