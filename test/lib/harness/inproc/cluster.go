package inproc

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/config"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/raft/transport"
)

// DataDir is the data directory of all nodes.
const DataDir = "/data"

// defaults keep the nodes small, and let them found their cluster. An empty node.require_format undoes that.
var defaults = map[string]string{
	"node.data_dir": DataDir, "raftlog.max_bytes": "64MiB", "raftlog.file_bytes": "1MiB", "group.partitions": "1",
	"node.require_format": "false",
}

// virtualDefaults let idle time pass quickly.
var virtualDefaults = map[string]string{
	"txn.partitions": "1", "raft.heartbeat_interval": "500ms", "raft.election_timeout": "3s",
}

// Process is a running node.
type Process interface {
	Stop()
	Wait(context.Context) error
}

// StartFunc starts a node. It is testnode.Start, except in the tests inside package broker.
type StartFunc func(Node) (Process, error)

// Hooks has the fields of broker.Net.
type Hooks struct {
	Listen  func(addr string) (net.Listener, error)
	Dial    func(ctx context.Context, addr string) (net.Conn, error)
	Receive func(transport.Handler) transport.Handler
	Send    func(transport.Sender) transport.Sender
}

// Node has the parts from which a node starts. A test may change them while the node is down.
type Node struct {
	Config *config.Config
	// Disk has half of a terabyte free at each start. After a Crash, the node has another one.
	Disk *vfs.MemFS
	// FS replaces Disk, if it is not nil.
	FS vfs.FS
	// Net may be empty. In virtual time, the network in memory replaces Listen and Dial.
	Net Hooks
	// Wall returns the node's date. It may be nil.
	Wall func() time.Time
	// Log and Store are set for the StartFunc.
	Log   *slog.Logger
	Store bucket.Bucket
	// Process is nil while the node is down.
	Process Process

	host *Host // nil in real time
}

// Cluster is a Chronik cluster. Its nodes have the ids 1, 2 and so on. Only the test's goroutine may start and stop
// them. They are stopped when the test ends.
type Cluster struct {
	// Store replaces the object store that the settings name, if it is not nil. It is read at each start of a node.
	Store bucket.Bucket

	env   *Env
	name  string
	nodes []*Node
}

// NewCluster returns a cluster whose nodes are down and have empty disks. The settings have the names of the
// configuration file.
func (r *Env) NewCluster(name string, nodes int, settings map[string]string) *Cluster {
	r.T.Helper()
	c := &Cluster{env: r, name: name}
	var raftAddrs, peers []string
	for id := 1; id <= nodes; id++ {
		raftAddrs = append(raftAddrs, r.newAddr(c.Host(id), 9192))
		peers = append(peers, fmt.Sprintf("%d@%s", id, raftAddrs[id-1]))
	}
	for id := 1; id <= nodes; id++ {
		flags := map[string]string{
			"node.id": fmt.Sprint(id), "cluster.peers": strings.Join(peers, ","), "raft.listen": raftAddrs[id-1],
			"kafka.listen": r.newAddr(c.Host(id), 9092), "admin.listen": r.newAddr(c.Host(id), 9292),
		}
		maps.Copy(flags, defaults)
		if r.virtual() {
			flags["registry.listen"] = r.newAddr(c.Host(id), 8081)
			maps.Copy(flags, virtualDefaults)
		}
		maps.Copy(flags, settings)
		cfg, err := config.Load(config.LoadOptions{Flags: flags})
		if err != nil {
			r.T.Fatal(err)
		}
		c.nodes = append(c.nodes, &Node{Config: cfg, Disk: vfs.NewCrashableMem()})
	}
	r.T.Cleanup(func() { c.Stop(c.Running()...) })
	return c
}

// Cluster is NewCluster, but starts all nodes and waits until they are ready.
func (r *Env) Cluster(name string, nodes int, settings map[string]string) *Cluster {
	r.T.Helper()
	return r.ClusterWithStore(name, nodes, nil, settings)
}

// ClusterWithStore is Cluster with an object store that the nodes share, such as a buckettest.Mem.
func (r *Env) ClusterWithStore(name string, nodes int, store bucket.Bucket, settings map[string]string) *Cluster {
	r.T.Helper()
	all := map[string]string{}
	if store != nil {
		all["object_store.url"] = "file:///store" // the nodes use store in its place
	}
	maps.Copy(all, settings)
	c := r.NewCluster(name, nodes, all)
	c.Store = store
	for i := range nodes {
		c.Start(i + 1)
	}
	c.AwaitReady()
	return c
}

// Node returns a node, whether it runs or not.
func (c *Cluster) Node(id int) *Node { return c.nodes[id-1] }

// Configure changes the settings of all nodes for their next start.
func (c *Cluster) Configure(change func(*config.Config)) {
	for _, n := range c.nodes {
		cfg := *n.Config // a running node reads the old one
		change(&cfg)
		n.Config = &cfg
	}
}

// SetClusterValue names a cluster setting in the files of all nodes, for their next start.
func (c *Cluster) SetClusterValue(name string, value any) {
	c.Configure(func(cfg *config.Config) { SetClusterValue(cfg, name, value) })
}

// SetClusterValue names a cluster setting in the file of one node. It panics if the value is not valid.
func SetClusterValue(cfg *config.Config, name string, value any) {
	if err := cfg.SetClusterValue(name, fmt.Sprint(value)); err != nil {
		panic(err)
	}
}

// Host returns the name of a node in the logs and on the network in memory.
func (c *Cluster) Host(id int) string { return fmt.Sprintf("%s-%d", c.name, id) }

// Addr returns the address of a node for Kafka clients.
func (c *Cluster) Addr(id int) string { return c.Node(id).Config.Kafka.Listen }

// RaftAddr returns the address of a node for the other nodes.
func (c *Cluster) RaftAddr(id int) string { return c.Node(id).Config.Raft.Listen }

// AdminAddr returns the HTTP address of a node.
func (c *Cluster) AdminAddr(id int) string { return c.Node(id).Config.Admin.Listen }

// Addrs returns the addresses of all nodes for Kafka clients.
func (c *Cluster) Addrs() (addrs []string) {
	for i := range c.nodes {
		addrs = append(addrs, c.Addr(i+1))
	}
	return addrs
}

// Running returns the ids of the nodes that were started and not stopped.
func (c *Cluster) Running() (ids []int) {
	for i, n := range c.nodes {
		if n.Process != nil {
			ids = append(ids, i+1)
		}
	}
	return ids
}

// Disk returns the disk of a node.
func (c *Cluster) Disk(id int) *vfs.MemFS { return c.Node(id).Disk }

// Start starts nodes that are down. It does not wait for them: AwaitReady does.
func (c *Cluster) Start(ids ...int) {
	t := c.env.T
	t.Helper()
	for _, id := range ids {
		n := c.Node(id)
		if n.Process != nil {
			t.Fatalf("%s runs already", c.Host(id))
		}
		parts := *n
		parts.Log, parts.Store = slog.New(slog.NewTextHandler(&c.env.log, nil)).With("at", c.Host(id)), c.Store
		if n.FS == nil {
			n.Disk.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
			parts.FS = n.Disk
		}
		if c.env.virtual() {
			n.host = c.env.Net.Host(c.Host(id))
			parts.Net.Listen, parts.Net.Dial = n.host.Listen, n.host.Dial
		}
		process, err := c.env.start(parts)
		if err != nil {
			t.Fatalf("%s: %v", c.Host(id), err)
		}
		n.Process = process
	}
}

// AwaitReady waits until all running nodes serve.
func (c *Cluster) AwaitReady() {
	c.env.T.Helper()
	for _, id := range c.Running() {
		c.env.Eventually(waitTimeout, c.Host(id)+" is ready", func() error { return c.Get(id, "/readyz", nil) })
	}
}

// Stop stops nodes cleanly, one after another, unless they are down. A node that has failed fails the test.
func (c *Cluster) Stop(ids ...int) {
	c.env.T.Helper()
	for _, id := range ids {
		if c.Node(id).Process == nil {
			continue
		}
		c.Node(id).Process.Stop()
		if err := c.Wait(context.Background(), id); err != nil {
			c.env.T.Errorf("%s: %v", c.Host(id), err)
		}
	}
}

// Wait waits until a running node has ended, and returns its error. When ctx ends, the node is stopped.
func (c *Cluster) Wait(ctx context.Context, id int) error {
	n := c.Node(id)
	err := n.Process.Wait(ctx)
	if n.host != nil {
		n.host.Kill()
	}
	n.Process = nil
	return err
}

// Crash cuts the power of running nodes: their disks lose all data that was not synced. It needs virtual time, and
// none passes.
func (c *Cluster) Crash(ids ...int) { c.end(ids, vfs.CrashCloneCfg{}) }

// Kill is like Crash, but the disks keep the data that was not synced, as after kill -9.
func (c *Cluster) Kill(ids ...int) {
	c.end(ids, vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0))})
}

func (c *Cluster) end(ids []int, left vfs.CrashCloneCfg) {
	var hosts []*Host
	for _, id := range ids {
		hosts = append(hosts, c.Node(id).host)
	}
	// No answer may leave for data that a clone lacks. And a node without listeners stops, which writes checkpoints.
	c.env.Net.KillWith(hosts, func() {
		for _, id := range ids {
			c.Node(id).Disk = c.Node(id).Disk.CrashClone(left)
		}
	})

	for _, id := range ids {
		n := c.Node(id)
		old := n.Process
		n.Process = nil
		old.Stop() // it ends on the old disk and without a network
		c.env.T.Cleanup(func() { _ = old.Wait(context.Background()) })
	}
}

// Client returns a franz-go client that is closed when the test ends.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.env.T.Helper()
	return c.env.Client(c.Addrs(), opts...)
}

// Request sends one request to one node, in the version that the request has, and does not repeat it.
func (c *Cluster) Request(id int, req kmsg.Request) (kmsg.Response, error) {
	return c.env.Request(c.Addr(id), req)
}

// StatusError is an HTTP answer without success.
type StatusError struct {
	Status int
	Text   string
}

func (e *StatusError) Error() string { return fmt.Sprintf("status %d: %s", e.Status, e.Text) }

// Get asks the admin address of a node. A *string as into gets the text, nil nothing, and all else the decoded JSON.
func (c *Cluster) Get(id int, path string, into any) error {
	return c.Do(http.MethodGet, id, path, nil, into)
}

// Post is Get with the method POST.
func (c *Cluster) Post(id int, path string, into any) error {
	return c.Do(http.MethodPost, id, path, nil, into)
}

// Do is Get with any method and a body.
func (c *Cluster) Do(method string, id int, path string, body io.Reader, into any) error {
	return c.do(method, c.AdminAddr(id)+path, body, into)
}

// Registry is Do for the schema registry of a node. In real time it needs the setting registry.listen.
func (c *Cluster) Registry(method string, id int, path, body string, into any) error {
	return c.do(method, c.Node(id).Config.Registry.Listen+path, strings.NewReader(body), into)
}

func (c *Cluster) do(method, url string, body io.Reader, into any) error {
	req, err := http.NewRequest(method, "http://"+url, body)
	if err != nil {
		return err
	}
	resp, err := c.env.http.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode/100 != 2 {
		return &StatusError{resp.StatusCode, strings.TrimSpace(string(text))}
	}
	switch into := into.(type) {
	case nil:
		return nil
	case *string:
		*into = string(text)
		return nil
	}
	return json.Unmarshal(text, into)
}
