package crash

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/server/broker"
	"chronik/internal/storage/segment"
)

func TestMain(m *testing.M) {
	// The tests mostly wait for elections, not for the processor.
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	debug.SetGCPercent(200) // the disks of the cuts soon become garbage
	goleak.VerifyTestMain(m)
}

const (
	dataDir    = "data"
	topic      = "load"
	partitions = 3
	fileBytes  = 64 << 10 // size of a raftlog file: small, so that files are sealed, freed and reused
	logBytes   = 1 << 20
	smallBytes = 8 << 10 // size of a segment, if segments should roll
	threshold  = 40      // number of entries between two checkpoints
)

// settle is how long a cluster may take to finish its current work.
const settle = 3 * time.Minute

// cluster is three nodes of this process on memory disks, or a single one.
type cluster struct {
	t     testing.TB
	power *power
	disks []*disk
	cfgs  []*config.Config
	nodes []*broker.Broker // nil: stopped
	logs  *lines
	http  *http.Client
	// store replaces the nodes' object store; it may be nil.
	store bucket.Bucket
}

// lines collects the nodes' logs.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// newCluster creates three nodes with empty disks and does not start them. Tune may
// change each disk before anything is written to it.
func newCluster(t testing.TB, tune func(*disk)) *cluster { return newClusterOf(t, 3, tune) }

// newClusterOf creates n nodes; a single one needs no peers.
func newClusterOf(t testing.TB, n int, tune func(*disk)) *cluster {
	t.Helper()
	p := &power{}
	c := &cluster{
		t: t, power: p, logs: &lines{}, nodes: make([]*broker.Broker, n), http: &http.Client{Timeout: 5 * time.Second},
	}
	var peers []config.Peer
	for i := range n {
		d := newDisk(vfs.NewCrashableMem(), p)
		if tune != nil {
			tune(d)
		}
		c.disks = append(c.disks, d)
		peers = append(peers, config.Peer{ID: ident.NodeID(i + 1), Addr: testkit.Addr(t)})
	}
	for i := range n {
		c.cfgs = append(c.cfgs, nodeConfig(t, i, peers))
	}
	t.Cleanup(c.close)
	return c
}

func nodeConfig(t testing.TB, i int, peers []config.Peer) *config.Config {
	cfg := config.Default()
	cfg.Node.ID, cfg.Node.DataDir = peers[i].ID, dataDir
	cfg.Cluster.Peers = peers
	cfg.Raft.Listen = peers[i].Addr
	cfg.Kafka.Listen, cfg.Admin.Listen = testkit.Addr(t), testkit.Addr(t)
	cfg.Kafka.Advertised = cfg.Kafka.Listen
	cfg.Raft.ElectionTimeout, cfg.Raft.HeartbeatInterval = 400*time.Millisecond, 40*time.Millisecond
	cfg.Snapshot.ThresholdEntries, cfg.Snapshot.KeepEntries, cfg.Snapshot.HoldBytes = threshold, 0, 4<<10
	cfg.Raftlog.FileBytes, cfg.Raftlog.MaxBytes = fileBytes, logBytes
	cfg.Group.Partitions = 1
	cfg.Topic.AutoCreate = false
	return cfg
}

// start starts node i (from 0) on its disk.
func (c *cluster) start(i int) {
	c.t.Helper()
	log := slog.New(slog.NewTextHandler(c.logs, nil)).With("at", i+1)
	b, err := broker.Start(context.Background(),
		broker.Options{Config: c.cfgs[i], Log: log, FS: c.disks[i], Bucket: c.store})
	if err != nil {
		c.t.Fatalf("node %d: %v", i+1, err)
	}
	c.nodes[i] = b
}

func (c *cluster) startAll() {
	c.t.Helper()
	for i := range c.nodes {
		c.start(i)
	}
	c.ready()
}

// ready waits until every running node reports that it is ready.
func (c *cluster) ready() {
	c.t.Helper()
	for i, b := range c.nodes {
		if b != nil {
			c.eventually(fmt.Sprintf("node %d is ready", i+1), func() error { return c.get(i, "/readyz", nil) })
		}
	}
}

// stop stops nodes i at the same time and waits.
func (c *cluster) stop(nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		if b := c.nodes[i]; b != nil {
			b.Stop()
		}
	}
	for _, i := range nodes {
		if b := c.nodes[i]; b != nil {
			if err := b.Wait(context.Background()); err != nil {
				c.t.Errorf("node %d stopped: %v", i+1, err)
			}
			c.disks[i].late.Wait()
		}
		c.nodes[i] = nil
	}
}

func (c *cluster) stopAll() {
	c.t.Helper()
	for i := range c.nodes {
		defer c.stop(i) // each waits for itself
		if b := c.nodes[i]; b != nil {
			b.Stop()
		}
	}
}

func (c *cluster) close() {
	c.stopAll()
	c.http.CloseIdleConnections()
	if c.t.Failed() {
		logs := c.logs.String()
		if keep := os.Getenv("CHRONIK_TEST_KEEP"); keep != "" {
			// for people
			_ = os.WriteFile(keep+"/"+strings.ReplaceAll(c.t.Name(), "/", "_")+".log", []byte(logs), 0o644)
		}
		c.t.Logf("node logs end with:\n%s", logs[max(0, len(logs)-12_000):])
	}
}

// replace gives the stopped nodes new disks.
func (c *cluster) replace(left []*vfs.MemFS) {
	for i, mem := range left {
		c.disks[i] = newDisk(mem, c.power)
	}
}

// get sends a GET request to node i's admin address.
func (c *cluster) get(i int, path string, into any) error {
	resp, err := c.http.Get("http://" + c.cfgs[i].Admin.Listen + path)
	return answered(path, resp, err, into)
}

// post sends a POST request.
func (c *cluster) post(i int, path string, into any) error {
	resp, err := c.http.Post("http://"+c.cfgs[i].Admin.Listen+path, "", nil)
	return answered(path, resp, err, into)
}

func answered(path string, resp *http.Response, err error, into any) error {
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // read to its end
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", path, resp.Status, bytes.TrimSpace(body))
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(body, into)
}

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

// eventually calls f every 10 ms until it returns nil.
func (c *cluster) eventually(what string, f func() error) {
	c.t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(settle); ; {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("not in %v: %s: %v", settle, what, err)
		}
		<-tick.C
	}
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
	var addrs []string
	for _, cfg := range c.cfgs {
		addrs = append(addrs, cfg.Kafka.Listen)
	}
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(addrs...), kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, opts...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	return cl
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
		res, err := kadm.NewClient(cl).CreateTopic(ctx, partitions, int16(len(c.nodes)), settings, topic)
		if err == nil {
			err = res.Err
		}
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		return err
	})
	c.eventually("its partitions are led", func() error {
		for i := range c.nodes {
			for p := range int32(partitions) {
				if r, err := c.replica(i, p); err != nil || r.AppliedIndex < least {
					return errors.Join(fmt.Errorf("node %d: partition %d has applied %d of %d", i+1, p, r.AppliedIndex,
						least), err)
				}
			}
		}
		return nil
	})
	c.ready()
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
			for i := range c.nodes {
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
