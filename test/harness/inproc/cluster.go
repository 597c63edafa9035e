package inproc

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/config"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/server/broker"
)

// defaults keep the nodes small, and let idle time pass quickly.
var defaults = map[string]string{
	"node.data_dir": "/data", "raftlog.max_bytes": "64MiB", "raftlog.file_bytes": "1MiB",
	"group.partitions": "1", "txn.partitions": "1",
	"raft.heartbeat_interval": "500ms", "raft.election_timeout": "3s",
}

// Cluster is a Chronik cluster. Its nodes have the ids 1, 2 and so on. Only the test's goroutine may start and stop
// them.
type Cluster struct {
	// Settings are read at each start of a node.
	Settings map[string]string
	// Store is the object store of the nodes, or nil. It is read at each start of a node, too.
	Store bucket.Bucket

	env *Env
	name  string
	nodes []*node
}

type node struct {
	disk   *vfs.MemFS
	host   *Host
	broker *broker.Broker // nil while the node is down
}

// Cluster starts a cluster and waits until all nodes are ready. The settings have the names of the configuration file.
func (r *Env) Cluster(name string, nodes int, settings map[string]string) *Cluster {
	r.T.Helper()
	return r.ClusterWithStore(name, nodes, nil, settings)
}

// ClusterWithStore is Cluster with an object store that the nodes share, such as a buckettest.Mem.
func (r *Env) ClusterWithStore(name string, nodes int, store bucket.Bucket, settings map[string]string) *Cluster {
	r.T.Helper()
	c := &Cluster{Settings: maps.Clone(defaults), Store: store, env: r, name: name}
	if store != nil {
		c.Settings["object_store.url"] = "file:///store" // the nodes use store in its place
	}
	maps.Copy(c.Settings, settings)
	for range nodes {
		c.nodes = append(c.nodes, &node{disk: vfs.NewCrashableMem()})
	}
	r.T.Cleanup(func() { c.Stop(c.Running()...) })
	for i := range nodes {
		c.Start(i + 1)
	}
	c.AwaitReady()
	return c
}

// Host returns the name of a node on the network.
func (c *Cluster) Host(id int) string { return fmt.Sprintf("%s-%d", c.name, id) }

// Addr returns the address of a node for Kafka clients.
func (c *Cluster) Addr(id int) string { return c.Host(id) + ":9092" }

// RaftAddr returns the address of a node for the other nodes.
func (c *Cluster) RaftAddr(id int) string { return c.Host(id) + ":9192" }

// AdminAddr returns the HTTP address of a node.
func (c *Cluster) AdminAddr(id int) string { return c.Host(id) + ":9292" }

func (c *Cluster) registryAddr(id int) string { return c.Host(id) + ":8081" }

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
		if n.broker != nil {
			ids = append(ids, i+1)
		}
	}
	return ids
}

// Disk returns the disk of a node. After a Crash, the node has another one.
func (c *Cluster) Disk(id int) *vfs.MemFS { return c.nodes[id-1].disk }

// Broker returns a node, or nil while it is down.
func (c *Cluster) Broker(id int) *broker.Broker { return c.nodes[id-1].broker }

func (c *Cluster) config(id int) (*config.Config, error) {
	var peers []string
	for i := range c.nodes {
		peers = append(peers, fmt.Sprintf("%d@%s", i+1, c.RaftAddr(i+1)))
	}
	flags := map[string]string{
		"node.id": fmt.Sprint(id), "cluster.peers": strings.Join(peers, ","),
		"kafka.listen": c.Addr(id), "raft.listen": c.RaftAddr(id), "admin.listen": c.AdminAddr(id),
		"registry.listen": c.registryAddr(id),
	}
	maps.Copy(flags, c.Settings)
	return config.Load(config.LoadOptions{Flags: flags})
}

// Start starts nodes that are down. It does not wait for them: AwaitReady does.
func (c *Cluster) Start(ids ...int) {
	t := c.env.T
	t.Helper()
	for _, id := range ids {
		n := c.nodes[id-1]
		if n.broker != nil {
			t.Fatalf("%s runs already", c.Host(id))
		}
		cfg, err := c.config(id)
		if err != nil {
			t.Fatal(err)
		}
		n.host = c.env.Net.Host(c.Host(id))
		n.disk.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
		n.broker, err = broker.Start(context.Background(), broker.Options{
			Config: cfg, Version: "test", FS: n.disk, Net: broker.Net{Listen: n.host.Listen, Dial: n.host.Dial},
			Log: slog.New(slog.NewTextHandler(&c.env.log, nil)).With("at", c.Host(id)), Bucket: c.Store,
		})
		if err != nil {
			t.Fatalf("%s: %v", c.Host(id), err)
		}
	}
}

// AwaitReady waits until all running nodes serve.
func (c *Cluster) AwaitReady() {
	c.env.T.Helper()
	for _, id := range c.Running() {
		c.env.Eventually(waitTimeout, c.Host(id)+" is ready", func() error { return c.Get(id, "/readyz", nil) })
	}
}

// Stop stops running nodes cleanly, one after another. A node that has failed fails the test.
func (c *Cluster) Stop(ids ...int) {
	c.env.T.Helper()
	for _, id := range ids {
		n := c.nodes[id-1]
		n.broker.Stop()
		if err := n.broker.Wait(context.Background()); err != nil {
			c.env.T.Errorf("%s: %v", c.Host(id), err)
		}
		n.host.Kill()
		n.broker = nil
	}
}

// Crash cuts the power of running nodes: their disks lose all data that was not synced. No virtual time passes.
func (c *Cluster) Crash(ids ...int) {
	for _, id := range ids {
		c.nodes[id-1].host.Kill() // first, so that no answer leaves for data that the clone lacks
	}
	for _, id := range ids {
		n := c.nodes[id-1]
		n.disk = n.disk.CrashClone(vfs.CrashCloneCfg{})
		old := n.broker
		n.broker = nil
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

// Registry is Do for the schema registry of a node.
func (c *Cluster) Registry(method string, id int, path, body string, into any) error {
	return c.do(method, c.registryAddr(id)+path, strings.NewReader(body), into)
}

func (c *Cluster) do(method, url string, body io.Reader, into any) error {
	req, err := http.NewRequest(method, "http://"+url, body)
	if err != nil {
		return err
	}
	transport := &http.Transport{DialContext: c.env.tester.DialContext, DisableKeepAlives: true}
	resp, err := (&http.Client{Transport: transport, Timeout: 3 * waitTimeout}).Do(req)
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
