//go:build integration

package main

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/server/broker"
)

const (
	drillEvery = 2 // seeds with tiers
	// drillPlace is the place of the restored node in the network, and the number from which its ports are made.
	drillPlace = 50
	// drillSeconds is how long the restored node runs.
	drillSeconds = 5
	// drillName begins the values that clients write to the restored cluster.
	drillName = "drill"
)

// drill restores the cluster from the object store, and runs its first node beside the original, which is under load.
// The clients of the restored node must never reach the original.
func (t *tiers) drill() {
	if t == nil || !t.w.has("drill", drillEvery) {
		return
	}
	w := t.w
	b := t.restoreBeside()
	if b == nil {
		return
	}
	cl := w.client(kgo.SeedBrokers(kafkaAddr(drillPlace)), kgo.DefaultProduceTopic(topic),
		kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.Dialer(w.dialRestored))
	for range drillSeconds {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		cl.Produce(ctx, kgo.StringRecord(drillName), nil)
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
		if err == nil && len(resp.Brokers) > 1 {
			w.fail("a restored cluster names only its own nodes", "Metadata has %+v", resp.Brokers)
		}
		nodes := b.Source().Health(ctx).Nodes
		if slices.ContainsFunc(nodes, func(n api.NodeHealth) bool { return n.Node != 1 && n.State == api.NodeUp }) {
			w.fail("a restored cluster names only its own nodes", "health has %+v", nodes)
		}
		w.pass(time.Second)
		cancel()
	}
	cl.Close()
	b.Stop()
	if err := b.Wait(context.Background()); err != nil {
		w.fail("ends only with a reason", "the restored node: %v", err)
	}
	w.count("drills", 1)
	w.await("the original is well after the drill", convergence, w.well)
}

// dialRestored connects a client of the restored cluster.
func (w *world) dialRestored(ctx context.Context, _, addr string) (net.Conn, error) {
	if addr != kafkaAddr(drillPlace) {
		w.fail("a restored cluster names only its own nodes", "its client connects to %s", addr)
	}
	return w.net.dial(ctx, 0, addr)
}

// restoreBeside restores the newest backup, and starts node 1 with other ports. In every second run it has the
// original's other nodes as its peers, as if the operator had copied the configuration. It returns nil after a
// violation.
func (t *tiers) restoreBeside() *broker.Broker {
	w, mem := t.w, newMem()
	restored := w.await("the backup is restored", convergence, func() error {
		_, err := restore.Restore(context.Background(), restore.Options{
			FS: mem, Archive: layout.New(t.store.mem), Dir: "data", Node: 1,
		})
		return err
	})
	if !restored {
		return nil
	}
	cfg := w.restoredConfig()
	if w.has("old-peers", 2) {
		cfg.Cluster.Peers = append([]config.Peer{{ID: 1, Addr: cfg.Raft.Listen}}, w.nodes[0].cfg.Cluster.Peers[1:]...)
	}
	b, err := w.startRestored(&cfg, mem, t.link(&run{}))
	if err != nil {
		w.fail("a restored node starts", "%v", err)
		return nil
	}
	if !w.await("the restored node is ready", convergence, func() error { return b.Source().Ready() }) {
		return nil
	}
	return b
}

// restoredConfig returns the settings of a restored node without peers.
func (w *world) restoredConfig() config.Config {
	cfg := *w.nodes[0].cfg
	cfg.Raft.Listen, cfg.Admin.Listen = loopback(9100+drillPlace), loopback(9200+drillPlace)
	cfg.Kafka.Listen, cfg.Kafka.Advertised, cfg.Kafka.Listeners = kafkaAddr(drillPlace), kafkaAddr(drillPlace), nil
	cfg.Cluster.Peers = nil
	return cfg
}

func (w *world) startRestored(cfg *config.Config, fs vfs.FS, store bucket.Bucket) (*broker.Broker, error) {
	return broker.Start(context.Background(), broker.Options{
		Config: cfg, Log: w.opt.log.With("at", drillPlace), FS: fs, Version: "sim", Bucket: store,
		Net: broker.Net{
			Listen: func(addr string) (net.Listener, error) { return w.net.listen(drillPlace, addr) },
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				return w.net.dial(ctx, drillPlace, addr)
			},
		},
	})
}
