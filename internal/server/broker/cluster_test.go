//go:build integration

package broker

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"chronik/internal/base/config"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
)

// startNode is testnode.Start, which this package cannot import.
func startNode(n inproc.Node) (inproc.Process, error) {
	return Start(context.Background(), Options{
		Config: n.Config, Log: n.Log, Version: "test", FS: n.FS, Bucket: n.Store, Net: Net(n.Net), Wall: n.Wall,
	})
}

// trio is a cluster, most often of three nodes, into which a test may look.
type trio struct {
	*inproc.Cluster
	t   *testing.T
	env *inproc.Env
}

func newTrio(t *testing.T) *trio { return newNodes(t, 3) }
func newPair(t *testing.T) *trio { return newNodes(t, 2) }

// newNodes returns nodes that are down, in real time. That is for tests with real sockets, and for those in which
// clients race with the nodes.
func newNodes(t *testing.T, n int) *trio { return nodesIn(inproc.Real(t, startNode), n) }

// inVirtualTime runs a test with nodes that are down. Such a test is not parallel, because it never waits.
func inVirtualTime(t *testing.T, n int, test func(*testing.T, *trio)) {
	t.Helper()
	inproc.Run(t, startNode, func(env *inproc.Env) { test(env.T, nodesIn(env, n)) })
}

func nodesIn(env *inproc.Env, n int) *trio {
	usual := config.Default()
	return &trio{env.NewCluster("node", n, map[string]string{
		"raftlog.max_bytes": "8MiB", "raftlog.file_bytes": fmt.Sprint(logFile), "registry.listen": "",
		"raft.heartbeat_interval": usual.Raft.HeartbeatInterval.String(),
		"raft.election_timeout":   usual.Raft.ElectionTimeout.String(),
	}), env.T, env}
}

// client returns a client that begins at one node.
func (c *trio) client(id int, opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	return c.env.Client([]string{c.Addr(id)}, append(usualOptions(), opts...)...)
}

// broker returns a node, or nil while it is down.
func (c *trio) broker(id int) *Broker {
	b, _ := c.Node(id).Process.(*Broker)
	return b
}

// brokers returns the nodes that run, with their ids.
func (c *trio) brokers() iter.Seq2[int, *Broker] {
	return func(yield func(int, *Broker) bool) {
		for _, id := range c.Running() {
			if !yield(id, c.broker(id)) {
				return
			}
		}
	}
}

func (c *trio) parts(id int) *parts { return partsOf(c.broker(id)) }

func (c *trio) config(id int) *config.Config { return c.Node(id).Config }

// logged returns how often the nodes have logged a message.
func (c *trio) logged(message string) int {
	return strings.Count(c.env.Logs(), "msg="+strconv.Quote(message))
}

// copyOfDisk returns a copy of a stopped node's disk.
func (c *trio) copyOfDisk(i int) *vfs.MemFS {
	c.t.Helper()
	if c.broker(i) != nil {
		c.t.Fatalf("node %d runs", i)
	}
	return c.Disk(i).CrashClone(vfs.CrashCloneCfg{})
}

func (c *trio) serving(nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		serves(c.t, c.broker(i))
	}
}

// serves waits until a node serves clients, and returns its parts.
func serves(t *testing.T, b *Broker) (s *parts) {
	t.Helper()
	eventually(t, fmt.Sprintf("node %d serves", b.opt.Config.Node.ID), func() error {
		s = partsOf(b)
		if !s.serving.Load() {
			return fmt.Errorf("it is at: %v", s.phaseName())
		}
		return nil
	})
	return s
}

// produce writes n records to topic t through all nodes that run.
func (c *trio) produce(from, n int) {
	c.t.Helper()
	var seeds []string
	for _, id := range c.Running() {
		seeds = append(seeds, c.Addr(id))
	}
	cl := c.env.Client(seeds, append(usualOptions(), kgo.DefaultProduceTopic("t"))...)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	for i := from; i < from+n; i++ {
		r := kgo.StringRecord(fmt.Sprint(i))
		if err := cl.ProduceSync(ctx, r).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
		if r.Offset != int64(i) {
			c.t.Fatalf("record %d got offset %d", i, r.Offset)
		}
	}
}

// records waits until the node's replica of topic t runs and has n of them.
func (c *trio) records(i, n int) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("node %d has %d records", i, n), func() error {
		s := c.parts(i)
		if s == nil {
			return errors.New("no node")
		}
		p := s.meta.Image().TopicPartition("t", 0)
		if p == nil {
			return errors.New("no topic")
		}
		part := s.served.partitions.Get(p.RaftGroup)
		if part == nil {
			return errors.New("no replica")
		}
		if hw := part.HighWatermark(); hw != int64(n) {
			return fmt.Errorf("it is at %d", hw)
		}
		return nil
	})
}

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // these tests mostly wait, for elections and timeouts
	goleak.VerifyTestMain(m)
}
