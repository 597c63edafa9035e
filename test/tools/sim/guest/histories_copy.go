//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/server/broker"
)

// This file runs copies of the original's disks on other hosts.

const (
	// The nodes of the original have addresses of originalHost, and the copies the same ports on copyHost.
	originalHost = "127.0.0.1"
	copyHost     = "127.0.0.2"
	anyHost      = "0.0.0.0"
	// copyPlace is the place of the copy's clients in the network. Those of its nodes follow.
	copyPlace = 10
	// copyName begins the values that clients write to a copy.
	copyName = "copied/"
	// mostStarts is the number of starts after which the supervisor of a copy gives up, as systemd does.
	mostStarts = 6
)

// The settings of the copies.
const (
	// ownPeers: all addresses are those of the copies.
	ownPeers = "own-peers"
	// ownAddress: cluster.peers names the other nodes of the original.
	ownAddress = "own-address"
	// sameSettings: nothing was changed, as in a cloned virtual machine.
	sameSettings = "same-settings"
)

// The network between the copies and the original.
const (
	reachable = "reachable"
	// apart: there is no path. With sameSettings, the network of the copies has the original's addresses.
	apart = "apart"
	// reachableLater: the path opens when the copies have had the time to get ahead, and they restart.
	reachableLater = "reachable-later"
)

// onHost returns an address with another host.
func onHost(host, addr string) string { return host + addr[strings.LastIndexByte(addr, ':'):] }

// copiedCluster has the copies, and a producer that writes to them.
type copiedCluster struct {
	w              *world
	settings, path string
	// confirmed is set if the operator takes the copies for the moved cluster. Only the store protects the original then.
	confirmed bool
	nodes     []*copiedNode
	history   *history

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu        sync.Mutex
	connected bool
	acked     map[recordPosition]string
	ends      [partitions]int64
}

// copiedNode is the copy of one node. None of the checks of a node apply to it.
type copiedNode struct {
	c    *copiedCluster
	of   *node
	cfg  config.Config
	disk *disk
	// delay precedes the first start. lives has the durations of the first runs, which the operator ends.
	delay time.Duration
	lives []time.Duration

	mu sync.Mutex
	b  *broker.Broker // nil: it does not run
	// lsn is the highest durable LSN that it is known to have had.
	lsn  uint64
	held bool
}

func newCopiedCluster(h *histories, of []*node, disks []*vfs.MemFS) *copiedCluster {
	c := &copiedCluster{w: h.w, acked: map[recordPosition]string{}}
	c.settings, c.path = h.choose(ownPeers, ownPeers, ownAddress, sameSettings), h.choose(reachable, apart, reachableLater)
	c.confirmed = h.w.rand("confirmation of the copy").IntN(4) > 0
	c.history = &history{name: "the copy", nodes: c.sources, valueAt: c.valueAt}
	c.ctx, c.cancel = context.WithCancel(context.Background())

	for i, n := range of {
		copied := &copiedNode{c: c, of: n, cfg: c.configure(*n.cfg), delay: h.between(0, time.Second)}
		copied.disk = &disk{w: h.w, node: copied.place(), byteTime: usualByteTime, mem: disks[i]}
		for range h.rng.IntN(4) {
			copied.lives = append(copied.lives, h.between(100*time.Millisecond, 1500*time.Millisecond))
		}
		c.nodes = append(c.nodes, copied)
	}
	return c
}

// configure returns the settings of a node's copy.
func (c *copiedCluster) configure(cfg config.Config) config.Config {
	if c.settings == sameSettings {
		return cfg
	}
	for _, addr := range []*string{&cfg.Raft.Listen, &cfg.Admin.Listen, &cfg.Kafka.Listen, &cfg.Kafka.Advertised} {
		*addr = onHost(copyHost, *addr)
	}

	cfg.Cluster.Peers = slices.Clone(cfg.Cluster.Peers)
	for i, p := range cfg.Cluster.Peers {
		if p.ID == cfg.Node.ID || c.settings == ownPeers {
			cfg.Cluster.Peers[i].Addr = onHost(copyHost, p.Addr)
		}
	}
	return cfg
}

func (c *copiedCluster) start() {
	if c.path == reachable {
		c.connect()
	}
	for _, n := range c.nodes {
		c.wg.Go(n.supervise)
	}
	c.wg.Go(c.produce)
}

func (c *copiedCluster) stop() {
	c.cancel()
	c.wg.Wait()
	c.w.say("the copies are stopped")
}

// connect opens the path to the original. Addresses that both networks had are now the original's.
func (c *copiedCluster) connect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.connected = true
	c.w.say("the copies reach the original")
}

// restart kills all copies, and starts them again.
func (c *copiedCluster) restart() {
	for _, n := range c.nodes {
		n.hold(true)
	}
	for _, n := range c.nodes {
		n.hold(false)
	}
}

func (c *copiedCluster) isConnected() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connected
}

// avoidMove keeps the copy of a node that is about to stop from running, unless it is clearly behind. A copy that is
// not behind cannot be told from a node that has moved. It returns the function that ends this.
func (c *copiedCluster) avoidMove(n *node) (resume func()) {
	i := slices.IndexFunc(c.nodes, func(copied *copiedNode) bool { return copied.of == n })
	if i < 0 || !c.isConnected() {
		return func() {}
	}

	// The margin is for the writes of which the peers have not heard yet, and for those of the copy's next starts.
	const margin = 100
	copied := c.nodes[i]
	if _, log := n.current().groups(); log != nil && copied.lastLSN() > 0 && copied.lastLSN()+margin < log.DurableLSN() {
		c.w.count("restarts of a node whose copy is behind", 1)
		return func() {}
	}
	copied.hold(true)
	return func() { copied.hold(false) }
}

func (c *copiedCluster) sources() (all []*broker.Source) {
	for _, n := range c.nodes {
		if b := n.running(); b != nil {
			all = append(all, b.Source())
		}
	}
	return all
}

// produce writes to the load's topic on the copies. It reaches no other host, whatever their metadata says.
func (c *copiedCluster) produce() {
	cl := c.w.client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) {
			return c.w.net.dial(ctx, copyPlace, onHost(copyHost, addr))
		}))
	context.AfterFunc(c.ctx, cl.Close) // nothing else ends the wait for a record that was sent

	rng := c.w.rand("producer of the copy")
	for n := 0; task.Sleep(c.ctx, time.Duration(rng.IntN(100))*time.Millisecond); n++ {
		v := fmt.Sprintf("%s%d/%s", copyName, n, strings.Repeat("chronik ", 4+rng.IntN(80)))
		r, err := cl.ProduceSync(c.ctx, &kgo.Record{Partition: int32(n % partitions), Value: []byte(v)}).First()
		if err != nil {
			continue
		}

		c.w.count("records that copies acknowledged", 1)
		c.mu.Lock()
		c.acked[recordPosition{r.Partition, r.Offset}], c.ends[r.Partition] = v, r.Offset+1
		c.history.note(c.ends)
		c.mu.Unlock()
	}
}

// served returns nil if the copies have taken records in all partitions.
func (c *copiedCluster) served() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(c.ends[:], 0) {
		return fmt.Errorf("the acknowledged records of the copies end at %v", c.ends)
	}
	return nil
}

func (c *copiedCluster) valueAt(at recordPosition) (v string, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, known = c.acked[at]
	return v, known
}

func (n *copiedNode) place() int { return copyPlace + n.of.id }

func (n *copiedNode) running() *broker.Broker {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.b
}

// lastLSN returns 0 before the first start.
func (n *copiedNode) lastLSN() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.b != nil {
		if _, log := n.b.RaftGroups(); log != nil {
			n.lsn = max(n.lsn, log.DurableLSN())
		}
	}
	return n.lsn
}

// hold stops the copy and keeps it stopped, or ends that.
func (n *copiedNode) hold(on bool) {
	n.mu.Lock()
	n.held = on
	n.mu.Unlock()
	for on && n.running() != nil {
		time.Sleep(step)
	}
}

func (n *copiedNode) isHeld() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.held
}

// supervise starts the copy again whenever it has ended.
func (n *copiedNode) supervise() {
	pause := n.delay
	for starts := 0; starts < mostStarts && task.Sleep(n.c.ctx, pause); pause = 100 * time.Millisecond {
		if n.isHeld() {
			continue
		}
		life := time.Hour
		if starts < len(n.lives) {
			life = n.lives[starts]
		}
		starts++

		if err := n.runFor(life); err != nil {
			n.c.w.say(fmt.Sprintf("the copy of node %d ended by itself", n.of.id), "err", err)
			n.c.w.count("copies that ended with an error", 1)
		}
	}
}

// runFor starts the copy, and kills it after some time. It returns the error with which the process has ended before.
func (n *copiedNode) runFor(life time.Duration) error {
	w, cfg := n.c.w, n.cfg
	r := &run{disk: n.disk.mount()}
	r.disk.removes, r.disk.spend = func(string) {}, func(time.Duration, bool) {}
	defer func() {
		n.disk.cut(100)
		r.end()
		w.net.kill(n.place())
	}()

	w.count(copiesStarted, 1)
	b, err := broker.Start(context.Background(), broker.Options{
		Config: &cfg, Log: w.opt.log.With("at", n.place()), FS: r.disk, Version: "sim", Bucket: w.tiers.link(r),
		MayMove: n.c.confirmed,
		Net: broker.Net{
			Listen: func(addr string) (net.Listener, error) {
				if r.ended() {
					return nil, errPowerOff
				}
				return w.net.listenOn(copyHost, n.place(), addr)
			},
			Dial: func(ctx context.Context, addr string) (net.Conn, error) { return n.dial(ctx, r, addr) },
		},
	})
	if err != nil {
		return err
	}
	n.setRunning(b)
	defer n.setRunning(nil)
	defer b.Stop()

	ended := make(chan error, 1)
	go func() { ended <- b.Wait(context.Background()) }()
	for began := time.Now(); time.Since(began) < life && n.c.ctx.Err() == nil && !n.isHeld(); {
		n.lastLSN()
		select {
		case err := <-ended:
			return err
		case <-time.After(step):
		}
	}
	return nil
}

func (n *copiedNode) setRunning(b *broker.Broker) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.b = b
}

var errNoPath = errors.New("no route to host")

func (n *copiedNode) dial(ctx context.Context, r *run, addr string) (net.Conn, error) {
	isOriginal := !strings.HasPrefix(addr, copyHost)
	switch {
	case r.ended():
		return nil, errPowerOff
	case !isOriginal || n.c.isConnected():
	case n.c.settings == sameSettings:
		addr = onHost(copyHost, addr)
	default:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: address(addr), Err: errNoPath}
	}
	return n.c.w.net.dial(ctx, n.place(), addr)
}
