//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
	"chronik/internal/server/broker"
)

// node is a broker with its disk, running or not.
type node struct {
	w    *world
	id   int
	cfg  *config.Config
	disk *disk
	cpu  *cpu

	mu   sync.Mutex
	run  *run // nil: it does not run
	held int  // number of faults that keep it stopped
	// starts counts the attempts to start it.
	starts int
	// removed: a fault removes the node from the cluster. It then ends, and joins again with an empty disk.
	removed bool

	// ahead is how far this node's date is ahead of the common clock, in nanoseconds. The fault date moves it.
	ahead atomic.Int64
}

// run is the life of one process.
type run struct {
	b      *broker.Broker // set under mu; readers that got the run from its node need no lock
	frames *frames
	disk   *mount
	cpu    *cpu
	// counted is the raftlog whose stats the world has counted. Only the checks after a step use them.
	counted *raftlog.Log
	stats   raftlog.Stats

	mu   sync.Mutex
	said *promises     // logs of the current session
	over bool          // the process is dead: ignore its actions
	told bool          // stops the process
	done chan struct{} // closed when the process has ended
}

func (r *run) tell() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.told = true
}

func (r *run) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.over = true
}

func (r *run) ended() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.over
}

// groups returns the node's groups and their log, nil while it has none.
func (r *run) groups() (*raftgroup.Host, *raftlog.Log) {
	r.mu.Lock()
	b := r.b
	r.mu.Unlock()
	if b == nil {
		return nil, nil
	}
	return b.RaftGroups()
}

// look checks the node's halted and quarantined replicas.
func (r *run) look() {
	r.mu.Lock()
	said := r.said
	r.mu.Unlock()
	if host, _ := r.groups(); host != nil && said != nil {
		said.look(host)
	}
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

func kafkaAddr(id int) string { return loopback(9000 + id) }

func newNode(w *world, id, of int) *node {
	cfg := config.Default()
	for i := range of {
		cfg.Cluster.Peers = append(cfg.Cluster.Peers,
			config.Peer{ID: ident.NodeID(i + 1), Addr: loopback(9101 + i)})
	}
	cfg.Node.ID, cfg.Node.DataDir, cfg.Node.ScrubInterval = ident.NodeID(id), "data", scrubInterval
	cfg.Node.EmptyDir = config.FoundCluster
	cfg.Node.Rack = w.racks.ofNode(id)
	cfg.Raft.Listen = loopback(9100 + id)
	cfg.Kafka.Listen, cfg.Admin.Listen = kafkaAddr(id), loopback(9200+id)
	cfg.Kafka.Advertised = cfg.Kafka.Listen
	cfg.Raft.ElectionTimeout, cfg.Raft.HeartbeatInterval = 500*time.Millisecond, 100*time.Millisecond
	// Small values, so that checkpoints, trims, rolls and installs happen all the time.
	cfg.Snapshot.ThresholdEntries, cfg.Snapshot.KeepEntries, cfg.Snapshot.HoldBytes = 40, 0, 4<<10
	cfg.Raftlog.FileBytes, cfg.Raftlog.MaxBytes = logFileBytes, 1<<20
	cfg.Group.Partitions, cfg.Txn.Partitions = 1, 1
	setClusterValue(cfg, "topic.auto_create", false)
	cfg.Cluster.DemoteDegradedNodes = w.opt.degraded.demote
	if w.access != nil {
		cfg.Kafka.Listeners = append(cfg.Kafka.Listeners, userListener(id))
	}
	w.tiers.configure(cfg)
	w.backfills.configure(cfg)
	n := &node{w: w, id: id, cfg: cfg, cpu: &cpu{w: w}}
	n.disk = &disk{w: w, node: id, byteTime: usualByteTime}
	n.disk.wipe()
	return n
}

// setClusterValue names a cluster setting in the file of a node.
func setClusterValue(cfg *config.Config, name string, value any) {
	if err := cfg.SetClusterValue(name, fmt.Sprint(value)); err != nil {
		panic(err)
	}
}

const scrubInterval = 10 * time.Second

// logFileBytes is a raftlog file's size.
const logFileBytes = 64 << 10

// start starts the node unless it runs or a fault keeps it stopped.
func (n *node) start() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.run != nil || n.held > 0 || n.w.over() {
		return
	}
	r := &run{done: make(chan struct{}), disk: n.disk.mount(), cpu: n.cpu}
	cfg := n.w.large.configure(n.cfg, n.starts)
	n.starts++
	r.disk.removes = func(name string) {
		r.removes(n, name)
		n.w.witnesses.removes(n, r, name)
	}
	r.disk.spend = r.spend
	log := slog.New(halts{n.w.opt.log.With("at", n.id).Handler(), n, r.disk})
	dead := func() error {
		if r.ended() {
			return &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ENETDOWN}
		}
		return nil
	}
	b, err := broker.Start(context.Background(), broker.Options{
		Config: cfg, Log: log, FS: r.disk, Version: "sim", Wall: n.wall, Bucket: n.w.tiers.link(r),
		OpenFiles: n.w.fileLimit,
		Raft: func(o *raftgroup.Options) {
			o.OnWork = r.onWork
			n.w.budgets.configure(o)
		},
		Net: broker.Net{
			Listen: func(addr string) (net.Listener, error) {
				if err := dead(); err != nil {
					return nil, err
				}
				return n.w.net.listen(n.id, addr)
			},
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				if err := dead(); err != nil {
					return nil, err
				}
				return n.w.net.dial(ctx, n.id, addr)
			},
			Receive: func(h transport.Handler) transport.Handler {
				f := &frames{Handler: h, w: n.w, node: n.id, run: r}
				r.mu.Lock()
				r.frames = f
				r.mu.Unlock()
				return f
			},
			Send: func(s transport.Sender) transport.Sender {
				p := &promises{Sender: s, w: n.w, n: n, r: r, out: map[ident.ReplicaID]time.Time{}}
				r.mu.Lock()
				r.said = p
				r.mu.Unlock()
				return p
			},
		},
	})
	if err != nil {
		r.end()
		n.disk.unmount()
		n.w.net.kill(n.id)
		n.stopped(err)
		return
	}
	r.mu.Lock()
	r.b = b
	r.mu.Unlock()
	n.run = r
	n.w.say(fmt.Sprintf("node %d started", n.id))
	go n.watch(r)
}

// watch waits for the end of a run. A run that ends by itself must have a reason that a fault explains.
func (n *node) watch(r *run) {
	err := r.b.Wait(context.Background())
	close(r.done)
	r.mu.Lock()
	told := r.told || r.over
	r.mu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	if told || n.run != r {
		return
	}
	r.end()
	n.run = nil
	n.disk.unmount()
	n.w.net.kill(n.id)
	n.stopped(err)
}

// stopped checks why a node does not run, and starts it again as a supervisor would. The caller holds n.mu.
func (n *node) stopped(err error) {
	n.w.say(fmt.Sprintf("node %d ended by itself", n.id), "err", err)
	n.w.count("ended", 1)
	switch {
	case n.removed && err != nil && strings.Contains(err.Error(), "was removed from the cluster"):
		n.w.count("removed nodes ended", 1)
		n.disk.wipe()
	case errors.Is(err, identity.ErrCorrupt) && n.disk.mayForget(): // the operator follows the advice
		n.w.count("disks without an identity", 1)
		n.disk.wipe()
	case !n.mayEnd(err):
		n.w.fail("ends only with a reason", "node %d ended by itself: %v", n.id, err)
	}
	time.AfterFunc(time.Second, n.start)
}

// mayEnd reports whether a fault explains err.
func (n *node) mayEnd(err error) bool {
	for _, fault := range []error{syscall.ENOSPC, syscall.EIO, syscall.EMFILE, errPowerOff} {
		if errors.Is(err, fault) {
			return true
		}
	}
	return err != nil && strings.Contains(err.Error(), "node id is taken")
}

// kill ends the node as kill -9 does (percent 100) or a power loss.
func (n *node) kill(percent int) {
	n.disk.cut(percent) // first, because a starting node holds the lock
	n.mu.Lock()
	defer n.mu.Unlock()
	r := n.run
	n.run = nil
	if r != nil {
		r.end()
	}
	n.w.net.kill(n.id)
	if r != nil {
		if r.frames != nil {
			r.frames.end()
		}
		r.b.Stop()
	}
}

// wall returns the node's date.
func (n *node) wall() time.Time { return time.Now().Add(time.Duration(n.ahead.Load())) }

// stop stops the node gracefully.
func (n *node) stop() {
	n.mu.Lock()
	r := n.run
	n.mu.Unlock()
	if r == nil {
		return
	}
	r.mu.Lock()
	f := r.frames
	r.mu.Unlock()
	f.end()
	r.tell()
	r.b.Stop()
	<-r.done
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.run == r {
		r.end()
		n.run = nil
		n.disk.unmount()
		n.w.net.kill(n.id)
	}
}

// hold keeps the node stopped until release.
func (n *node) hold() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.held++
}

func (n *node) release() {
	n.mu.Lock()
	n.held--
	n.mu.Unlock()
	n.start()
}

// source returns the running node's admin source; nil: it does not run.
func (n *node) source() *broker.Source {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.run == nil {
		return nil
	}
	return n.run.b.Source()
}

// current returns the run, nil if there is none.
func (n *node) current() *run {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.run
}

// replicas returns the replicas of the running node.
func (n *node) replicas() []*raftgroup.Replica {
	if r := n.current(); r != nil {
		if host, _ := r.groups(); host != nil {
			return host.Replicas()
		}
	}
	return nil
}

// readBack reads everything that the node has of the topic, or of all topics with two replicas. Corruption that no read
// finds is never repaired, so the next fault may come only after this one is found and repaired.
func (n *node) readBack() {
	src := n.source()
	if src == nil {
		return
	}
	for _, row := range src.Replicas().Replicas {
		if row.Topic == topic || row.Topic == keys || (n.w.factor < groupSize && row.HighWatermark > 0) {
			// the replica remembers the corruption
			_, _ = src.Digest(context.Background(), row.Topic, row.Partition, row.LogStartOffset, row.HighWatermark)
		}
	}
}

func (n *node) ready() error {
	src := n.source()
	if src == nil {
		return errors.New("down")
	}
	return src.Ready()
}

func (w *world) over() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ended
}
