package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// trio is up to six nodes in this process, most often three, over memory disks, linked by real sockets.
type trio struct {
	t   *testing.T
	cfg [7]*config.Config
	fs  [7]*vfs.MemFS
	b   [7]*Broker
	net [7]Net // zero: real
	// wall has the nodes' dates. nil means the real one.
	wall [7]func() time.Time
	// logged counts messages of all nodes.
	logged messages
}

// messages is a log handler that counts messages.
type messages struct {
	mu sync.Mutex
	n  map[string]int
}

func (c *messages) count(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.MessageKey {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.n == nil {
			c.n = map[string]int{}
		}
		c.n[a.Value.String()]++
	}
	return a
}

func (c *messages) of(msg string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.n[msg]
}

func newTrio(t *testing.T) *trio {
	t.Helper()
	return newNodes(t, 3)
}

// newPair is a trio of nodes 1 and 2 alone.
func newPair(t *testing.T) *trio {
	t.Helper()
	return newNodes(t, 2)
}

func newNodes(t *testing.T, n int) *trio {
	t.Helper()
	c := &trio{t: t}
	addrs := make([]string, n+1)
	var peers []string
	for i := 1; i <= n; i++ {
		addrs[i] = testkit.Addr(t)
		peers = append(peers, fmt.Sprintf("%d@%s", i, addrs[i]))
	}
	for i := 1; i <= n; i++ {
		c.cfg[i] = testConfig(t, map[string]string{
			"node.id": fmt.Sprint(i), "raft.listen": addrs[i], "cluster.peers": strings.Join(peers, ","),
			"group.partitions": "1",
		})
		c.fs[i] = vfs.NewCrashableMem()
	}
	t.Cleanup(func() {
		for i := 1; i <= n; i++ {
			c.stop(i)
		}
	})
	return c
}

func (c *trio) start(nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		log := slog.New(slog.NewTextHandler(c.t.Output(), &slog.HandlerOptions{ReplaceAttr: c.logged.count})).With("at",
			i)
		c.fs[i].TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
		b, err := Start(context.Background(),
			Options{Config: c.cfg[i], Log: log, Version: "test", FS: c.fs[i], Net: c.net[i], Wall: c.wall[i]})
		if err != nil {
			c.t.Fatal(err)
		}
		c.b[i] = b
		eventually(c.t, "a session", func() error {
			select {
			case <-b.done: // it has ended already
				return nil
			default:
			}
			if b.session() == nil {
				return errors.New("none")
			}
			return nil
		})
	}
}

// stop ends nodes in order; a node that ended by itself must not have failed.
func (c *trio) stop(nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		if c.b[i] == nil {
			continue
		}
		c.b[i].Stop()
		if err := c.b[i].Wait(context.Background()); err != nil {
			c.t.Errorf("node %d: %v", i, err)
		}
		c.b[i] = nil
	}
}

// disk is a copy of a stopped node's disk.
func (c *trio) disk(i int) *vfs.MemFS {
	c.t.Helper()
	if c.b[i] != nil {
		c.t.Fatalf("node %d runs", i)
	}
	return c.fs[i].CrashClone(vfs.CrashCloneCfg{})
}

func (c *trio) serving(nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		eventually(c.t, fmt.Sprintf("node %d serves", i), func() error {
			if s := c.b[i].session(); s == nil || !s.serving.Load() {
				return errors.New("not yet")
			}
			return nil
		})
	}
}

// produce writes n records to topic t through all nodes that run.
func (c *trio) produce(from, n int) {
	c.t.Helper()
	var seeds []string
	for i, b := range c.b {
		if b != nil {
			seeds = append(seeds, c.cfg[i].Kafka.Listen)
		}
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	if err != nil {
		c.t.Fatal(err)
	}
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
		s := c.b[i].session()
		if s == nil {
			return errors.New("no session")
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
