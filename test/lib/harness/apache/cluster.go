package apache

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"chronik/internal/base/testkit"
)

// The superuser of a cluster with logins.
const (
	Admin         = "admin"
	AdminPassword = "admin-password"
)

// Controller is the id of ZooKeeper, or of a separate controller.
const Controller = 100

const startTimeout = 2 * time.Minute

// Options describes a cluster.
type Options struct {
	// Version is Newest by default.
	Version Version
	// Nodes is the number of brokers, 3 by default. From three on, topics have 3 replicas and need 2 in sync.
	Nodes int
	// Settings are for all brokers and controllers, and replace those of this package.
	Settings map[string]string
	// Users has passwords by name. If it is not nil, clients log in with PLAIN, without TLS, and ACLs are enforced.
	// Admin exists besides these users.
	Users map[string]string
	// Anonymous enforces ACLs, but clients at the addresses of Bootstrap do not log in. They are User:ANONYMOUS.
	Anonymous bool
	// SeparateController runs one controller in its own process, so that leaders are elected however many brokers are
	// dead. With ZooKeeper that is always so.
	SeparateController bool
	// Advertised is the host that the brokers name to clients, with their own ports. The test must lead it to them.
	Advertised string
	// Racks puts broker N into "rack-N", and lets consumers with a rack read from its replica.
	Racks bool
	// FormatFlags are more flags for 'kafka-storage format'.
	FormatFlags []string
}

func (o Options) secure() bool { return o.Users != nil || o.Anonymous }

// Cluster is a cluster of Apache Kafka.
type Cluster struct {
	tb        testing.TB
	opts      Options
	classPath string
	flags     []string // for each run of Java
	nodes     []*node
}

// Start starts a new cluster and waits until all brokers serve. If the test fails, it prints the ends of their logs.
func Start(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	o.Version = cmp.Or(o.Version, Newest)
	o.Nodes = cmp.Or(o.Nodes, 3)
	if !slices.Contains(Versions(), o.Version) {
		tb.Fatalf("Kafka %s: want one of %v", o.Version, Versions())
	}
	classPath := ClassPath(tb, o.Version)
	classes := archive(tb, o.Version, classPath)
	began := time.Now()
	c := newCluster(tb, o, classPath)
	c.flags = []string{"-XX:SharedArchiveFile=" + classes}
	c.format()
	c.StartAll()
	tb.Logf("Kafka %s serves at %v after %.1f s", o.Version, c.Bootstrap(), time.Since(began).Seconds())
	return c
}

// newCluster chooses the addresses of the nodes and writes their settings.
func newCluster(tb testing.TB, o Options, classPath string) *Cluster {
	tb.Helper()
	c := &Cluster{tb: tb, opts: o, classPath: classPath}
	separate := o.SeparateController || o.Version.hasZooKeeper()
	if separate {
		n := &node{id: Controller, class: kafkaClass, control: testkit.Addr(tb)}
		if o.Version.hasZooKeeper() {
			n.class = zooKeeperClass
		}
		c.nodes = append(c.nodes, n)
	}
	for id := 1; id <= o.Nodes; id++ {
		n := &node{id: id, class: kafkaClass, client: testkit.Addr(tb), internal: testkit.Addr(tb)}
		if !separate {
			n.control = testkit.Addr(tb)
		}
		c.nodes = append(c.nodes, n)
	}
	dir := tb.TempDir()
	for _, n := range c.nodes {
		n.dir = filepath.Join(dir, strconv.Itoa(n.id))
		testkit.NoErr(tb, os.Mkdir(n.dir, 0o755))
		testkit.NoErr(tb, os.WriteFile(n.path("node.properties"), properties(c.settings(n)), 0o644))
		testkit.NoErr(tb, os.WriteFile(n.path("log4j2.properties"), []byte(logSettings), 0o644))
	}
	tb.Cleanup(func() {
		c.KillAll()
		if tb.Failed() {
			for _, n := range c.nodes {
				tb.Logf("the log of node %d of Kafka %s ends with:\n%s", n.id, o.Version, n.endOfLog())
			}
		}
	})
	return c
}

// format prepares the data directories for KRaft. Each cluster gets another id.
func (c *Cluster) format() {
	c.tb.Helper()
	if c.opts.Version.hasZooKeeper() {
		return
	}
	id := base64.RawURLEncoding.EncodeToString([]byte(rand.Text()[:16]))
	errs := make([]error, len(c.nodes))
	var wg sync.WaitGroup
	for i, n := range c.nodes {
		wg.Go(func() {
			args := append([]string{"format", "-t", id, "-c", n.path("node.properties")}, c.opts.FormatFlags...)
			_, errs[i] = c.Tool("kafka.tools.StorageTool", args...)
		})
	}
	wg.Wait()
	testkit.NoErr(c.tb, errors.Join(errs...))
}

func (c *Cluster) node(id int) *node {
	c.tb.Helper()
	at := slices.IndexFunc(c.nodes, func(n *node) bool { return n.id == id })
	if at < 0 {
		c.tb.Fatalf("Kafka has no node %d", id)
	}
	return c.nodes[at]
}

// Addr returns the address of a broker for clients.
func (c *Cluster) Addr(id int) string { c.tb.Helper(); return c.node(id).client }

// Dir returns the data directory of a node.
func (c *Cluster) Dir(id int) string { c.tb.Helper(); return c.node(id).path("data") }

// ZooKeeper returns the address of ZooKeeper, for the tools of an old release. It is empty for the other releases.
func (c *Cluster) ZooKeeper() string {
	if !c.opts.Version.hasZooKeeper() {
		return ""
	}
	return c.node(Controller).control
}

// Bootstrap returns the addresses of all brokers for clients, in the order of their ids.
func (c *Cluster) Bootstrap() []string {
	var addrs []string
	for id := 1; id <= c.opts.Nodes; id++ {
		addrs = append(addrs, c.Addr(id))
	}
	return addrs
}

// Client returns a client with all permissions, which is closed at the end of the test.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.tb.Helper()
	return c.client(append(c.asAdmin(c.nodes...), opts...))
}

// ClientAs returns a client that logs in as one of Options.Users.
func (c *Cluster) ClientAs(user string, opts ...kgo.Opt) *kgo.Client {
	c.tb.Helper()
	login := plain.Auth{User: user, Pass: c.opts.Users[user]}.AsMechanism()
	return c.client(append([]kgo.Opt{kgo.SeedBrokers(c.Bootstrap()...), kgo.SASL(login)}, opts...))
}

func (c *Cluster) client(opts []kgo.Opt) *kgo.Client {
	c.tb.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.MetadataMinAge(250 * time.Millisecond)}, opts...)...)
	testkit.NoErr(c.tb, err)
	c.tb.Cleanup(cl.Close)
	return cl
}

// asAdmin returns the options with which a client has all permissions, and begins at the brokers among these nodes.
func (c *Cluster) asAdmin(nodes ...*node) []kgo.Opt {
	var seeds []string
	for _, n := range nodes {
		switch {
		case n.client == "":
		case c.opts.Anonymous:
			seeds = append(seeds, n.internal)
		default:
			seeds = append(seeds, n.client)
		}
	}
	opts := []kgo.Opt{kgo.SeedBrokers(seeds...)}
	if c.opts.secure() {
		opts = append(opts, kgo.SASL(plain.Auth{User: Admin, Pass: AdminPassword}.AsMechanism()))
	}
	return opts
}

// Tool runs a class of the broker's class path and returns its standard output. An error contains both outputs.
func (c *Cluster) Tool(class string, args ...string) (string, error) {
	out, err := c.java(c.tb.Context(), nil, class, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s%s", class, err, out, exit.Stderr)
	}
	return string(out), err
}

// Start starts dead nodes with their data, and waits until they serve. A broker needs ZooKeeper or a majority of the
// controllers for that, so nodes that need each other must start in one call. Its replicas may still be behind.
func (c *Cluster) Start(ids ...int) {
	c.tb.Helper()
	withZooKeeper := c.opts.Version.hasZooKeeper()
	if withZooKeeper && slices.Contains(ids, Controller) {
		c.startZooKeeper()
	}
	for _, id := range ids {
		n := c.node(id)
		if n.class == zooKeeperClass {
			continue
		}
		if withZooKeeper {
			c.awaitEndOfSession(n)
		}
		c.startProcess(n)
	}
	for _, id := range ids {
		c.await(c.node(id), ids)
	}
}

// StartAll starts all dead nodes, and waits until they serve.
func (c *Cluster) StartAll() {
	c.tb.Helper()
	var dead []int
	for _, n := range c.nodes {
		if !n.running() {
			dead = append(dead, n.id)
		}
	}
	c.Start(dead...)
}

func (c *Cluster) startProcess(n *node) {
	c.tb.Helper()
	if n.running() {
		c.tb.Fatalf("node %d of Kafka is running already", n.id)
	}
	testkit.NoErr(c.tb, c.launch(n))
}

func (c *Cluster) startZooKeeper() {
	c.tb.Helper()
	c.startProcess(c.node(Controller))
	c.await(c.node(Controller), nil)
	for _, n := range c.nodes {
		if !n.lastSeen.IsZero() {
			n.lastSeen = time.Now() // ZooKeeper renews all sessions that it finds in its data
		}
	}
}

// awaitEndOfSession waits until ZooKeeper has forgotten a killed broker. One that finds its id taken ends at once.
func (c *Cluster) awaitEndOfSession(n *node) {
	c.tb.Helper()
	session, err := time.ParseDuration(c.settings(n)[zooKeeperSession] + "ms")
	testkit.NoErr(c.tb, err)
	time.Sleep(time.Until(n.lastSeen.Add(session + time.Second)))
}

// await waits until a node serves and knows the brokers among ids.
func (c *Cluster) await(n *node, ids []int) {
	c.tb.Helper()
	for end := time.Now().Add(startTimeout); ; {
		err := c.probe(n, ids)
		switch {
		case err == nil:
			return
		case n.endsWithin(100 * time.Millisecond):
			c.tb.Fatalf("node %d of Kafka has ended during its start", n.id)
		case time.Now().After(end):
			c.tb.Fatalf("node %d of Kafka does not serve after %v: %v", n.id, startTimeout, err)
		}
	}
}

func (c *Cluster) probe(n *node, ids []int) error {
	conn, err := net.DialTimeout("tcp", cmp.Or(n.client, n.control), time.Second)
	if err != nil {
		return err
	}
	if err := conn.Close(); err != nil || n.client == "" {
		return err
	}
	cl, err := kgo.NewClient(c.asAdmin(n)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.tb.Context(), 2*time.Second)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // none; nil means all
	resp, err := req.RequestWith(ctx, cl.SeedBrokers()[0])
	if err != nil {
		return err
	}
	for _, id := range ids {
		known := slices.ContainsFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool {
			return int(b.NodeID) == id
		})
		if !known && id != Controller {
			return fmt.Errorf("it does not know broker %d", id)
		}
	}
	return nil
}

// Kill ends a node with SIGKILL. The others notice it after about five seconds.
func (c *Cluster) Kill(id int) { c.tb.Helper(); c.node(id).kill() }

// KillAll ends all nodes with SIGKILL, also ZooKeeper or the separate controller.
func (c *Cluster) KillAll() {
	for _, n := range c.nodes {
		n.kill()
	}
}

// Freeze stops a node with SIGSTOP. Its connections stay open.
func (c *Cluster) Freeze(id int) { c.tb.Helper(); c.signal(id, syscall.SIGSTOP) }

// Thaw lets a frozen node continue.
func (c *Cluster) Thaw(id int) { c.tb.Helper(); c.signal(id, syscall.SIGCONT) }

func (c *Cluster) signal(id int, s syscall.Signal) {
	c.tb.Helper()
	if err := c.node(id).process.Signal(s); err != nil {
		c.tb.Fatalf("node %d of Kafka: %v", id, err)
	}
}
