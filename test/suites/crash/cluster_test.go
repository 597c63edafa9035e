//go:build integration

package crash

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/segment"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// cluster is three nodes of this process on memory disks, or a single one. Its own methods count the nodes from 0.
type cluster struct {
	*inproc.Cluster
	t     *testing.T
	env   *inproc.Env
	power *power
	disks []*disk
}

// newCluster creates three nodes with empty disks and does not start them. Tune may
// change each disk before anything is written to it.
func newCluster(t *testing.T, tune func(*disk)) *cluster { return newClusterOf(t, 3, tune) }

// newClusterOf creates n nodes; a single one needs no peers.
func newClusterOf(t *testing.T, n int, tune func(*disk)) *cluster {
	t.Helper()
	c := &cluster{t: t, env: inproc.Real(t, testnode.StartMoved), power: &power{}}
	c.Cluster = c.env.NewCluster("node", n, nil)
	c.Configure(func(cfg *config.Config) {
		cfg.Node.DataDir = dataDir
		quickElections(cfg)
		cfg.Snapshot.ThresholdEntries, cfg.Snapshot.KeepEntries, cfg.Snapshot.HoldBytes = threshold, 0, 4<<10
		cfg.Raftlog.FileBytes, cfg.Raftlog.MaxBytes = fileBytes, logBytes
		inproc.SetClusterValue(cfg, "topic.auto_create", false)
	})
	for range n {
		d := newDisk(vfs.NewCrashableMem(), c.power)
		if tune != nil {
			tune(d)
		}
		c.disks = append(c.disks, d)
	}
	t.Cleanup(c.stopAll)
	return c
}

func quickElections(cfg *config.Config) {
	cfg.Raft.ElectionTimeout, cfg.Raft.HeartbeatInterval = 400*time.Millisecond, 40*time.Millisecond
}

func (c *cluster) config(i int) *config.Config { return c.Node(i + 1).Config }

// start starts node i on its disk.
func (c *cluster) start(i int) {
	c.t.Helper()
	c.Node(i + 1).FS = c.disks[i]
	c.Start(i + 1)
}

func (c *cluster) startAll() {
	c.t.Helper()
	for i := range c.disks {
		c.start(i)
	}
	c.AwaitReady()
}

// stop stops node i, and waits for the late syncs of its disk too.
func (c *cluster) stop(i int) {
	c.t.Helper()
	c.Stop(i + 1)
	c.disks[i].late.Wait()
}

// stopAll stops the nodes at the same time.
func (c *cluster) stopAll() {
	c.t.Helper()
	for _, id := range c.Running() {
		c.Node(id).Process.Stop()
	}
	for i := range c.disks {
		c.stop(i)
	}
}

// replace gives the stopped nodes new disks.
func (c *cluster) replace(left []*vfs.MemFS) {
	for i, mem := range left {
		c.disks[i] = newDisk(mem, c.power)
	}
}

func (c *cluster) get(i int, path string, into any) error  { return c.Get(i+1, path, into) }
func (c *cluster) post(i int, path string, into any) error { return c.Post(i+1, path, into) }

// replica returns node i's replica of partition p.
func (c *cluster) replica(i int, p int32) (api.Replica, error) {
	var rs api.Replicas
	if err := c.get(i, "/v1/replicas", &rs); err != nil {
		return api.Replica{}, err
	}
	for _, r := range rs.Replicas {
		if r.Topic == topic && r.Partition == p {
			return r, nil
		}
	}
	return api.Replica{}, fmt.Errorf("node %d has no replica of %s-%d", i+1, topic, p)
}

// eventually waits until f returns nil.
func (c *cluster) eventually(what string, f func() error) {
	c.t.Helper()
	c.env.Eventually(settle, what, f)
}

// listed returns the offsets of the topic that list finds. Under load, a partition may have no leader for a moment.
func (c *cluster) listed(
	list func(context.Context, ...string) (kadm.ListedOffsets, error),
) (offsets kadm.ListedOffsets) {
	c.t.Helper()
	c.eventually("the offsets of "+topic, func() (err error) {
		ctx, cancel := context.WithTimeout(context.Background(), settle)
		defer cancel()
		offsets, err = list(ctx, topic)
		return errors.Join(err, offsets.Error())
	})
	return offsets
}

// delete deletes the records below to.
func (c *cluster) delete(adm *kadm.Client, to kadm.Offsets) {
	c.t.Helper()
	c.eventually("the records are deleted", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), settle)
		defer cancel()
		deleted, err := adm.DeleteRecords(ctx, to)
		return errors.Join(err, deleted.Error())
	})
}

// client connects to every node.
func (c *cluster) client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	return c.Client(append([]kgo.Opt{
		kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, opts...)...)
}

// createTopic creates the topic, with small segments if they should roll.
func (c *cluster) createTopic(roll bool) {
	c.t.Helper()
	if roll {
		c.createTopicWith(smallBytes)
	} else {
		c.createTopicWith(0)
	}
}

// createTopicWith creates the topic with a size of its segments; 0: the default.
func (c *cluster) createTopicWith(segmentBytes int) {
	c.t.Helper()
	cl := c.client()
	defer cl.Close()
	settings := map[string]*string{}
	least := uint64(2) // the index that a new partition has applied when its leader serves
	if segmentBytes > 0 {
		size := fmt.Sprint(segmentBytes)
		settings["segment.bytes"] = &size
		least++ // the settings, which the leader proposes at its next check
	}
	ctx, cancel := context.WithTimeout(context.Background(), settle)
	defer cancel()
	c.eventually("topic is made", func() error {
		res, err := kadm.NewClient(cl).CreateTopic(ctx, partitions, int16(len(c.disks)), settings, topic)
		if err == nil {
			err = res.Err
		}
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		return err
	})
	c.eventually("its partitions are led", func() error {
		for i := range c.disks {
			for p := range int32(partitions) {
				if r, err := c.replica(i, p); err != nil || r.AppliedIndex < least {
					return errors.Join(fmt.Errorf("node %d: partition %d has applied %d of %d", i+1, p, r.AppliedIndex,
						least), err)
				}
			}
		}
		return nil
	})
	c.AwaitReady()
}

// segments counts the topic's segment files on node i's disk.
func (c *cluster) segments(i int) int { return c.countFiles(i, ".seg") }

// firstSegments counts those that begin at offset 0.
func (c *cluster) firstSegments(i int) int { return c.countFiles(i, segment.FileName(0)) }

// countFiles counts the files of node i's replicas whose names have a suffix.
func (c *cluster) countFiles(i int, suffix string) (n int) {
	c.t.Helper()
	mem := c.disks[i].mem
	root := dataDir + "/replicas"
	for _, dir := range c.list(mem, root) {
		for _, gen := range c.list(mem, path.Join(root, dir)) {
			for _, name := range c.list(mem, path.Join(root, dir, gen)) {
				if strings.HasSuffix(name, suffix) {
					n++
				}
			}
		}
	}
	return n
}

func (c *cluster) list(fs vfs.FS, dir string) []string {
	c.t.Helper()
	names, err := vfs.List(fs, dir)
	if err != nil {
		c.t.Fatal(err)
	}
	return names
}

// digestsEqual compares the nodes' digests of the topic's partitions up to the highest known offsets.
func (c *cluster) digestsEqual(ends [partitions]int64) {
	c.t.Helper()
	for p, to := range ends {
		c.eventually("digests are equal", func() error {
			var first api.Digest
			for i := range c.disks {
				var d api.Digest
				if err := c.get(i, fmt.Sprintf("/v1/digest?topic=%s&partition=%d", topic, p), &d); err != nil {
					return err
				}
				if d.To != to {
					return fmt.Errorf("node %d: %s-%d ends at %d, want %d", i+1, topic, p, d.To, to)
				}
				if i == 0 {
					first = d
				} else if d != first {
					return fmt.Errorf("%s-%d differs: %+v on node %d, %+v on node 1", topic, p, d, i+1, first)
				}
			}
			return nil
		})
	}
}
