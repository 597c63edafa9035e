//go:build integration

package main

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
)

// This file checks the verdict of 'chronik health'. If records or backups are at risk for a minute, it is not
// "healthy". Without a fault, it is.

const (
	riskEvery      = 12 // seeds
	storeRiskEvery = 2  // seeds with tiers
	// riskNoticed is the time after which every node must know of a risk.
	riskNoticed = time.Minute
	// verdictLasts is how many seconds a verdict must last.
	verdictLasts = 8
	// leftWithin is the time in which a client must leave a node that is cut off.
	leftWithin = 15 * time.Second
	// risksSeen is in the result of every run, so that a sweep notices if it stays 0.
	risksSeen = "risks reported by health"
)

// nodeRisks and storeRisks are the faults that put records or backups at risk while they last.
var (
	nodeRisks  = []string{"kill", "isolate", "isolate", "pause", "hung-disk", "full-disk"}
	storeRisks = []string{"store-read-only", "store-read-only", "store-down", "store-hangs"}
)

// verdict returns the verdict of a node; ok is false if the node does not run.
func (n *node) verdict() (h api.Health, ok bool) {
	src := n.source()
	if src == nil {
		return h, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return src.Health(ctx), true
}

// healthy returns nil if every node calls the cluster healthy.
func (w *world) healthy() error {
	for _, n := range w.nodes {
		h, _ := n.verdict()
		if !h.Healthy {
			return fmt.Errorf("node %d: %+v", n.id, h.Problems)
		}
		for _, p := range h.Problems {
			if p.Kind == "disk_damage" && w.corruption == nil && !slices.ContainsFunc(w.plan, (*fault).corrupts) {
				w.fail("no intact disk is blamed", "node %d: %s", n.id, p.Text)
			}
		}
	}
	return nil
}

// corrupts reports whether the fault may leave corrupt data on a disk.
func (f *fault) corrupts() bool {
	return slices.Contains([]string{"flip", "lost-write", "sectors", "bad-disk", "restore"}, f.kind)
}

// checkHealth checks the verdict of the repaired cluster. In some runs, a long fault follows.
func (w *world) checkHealth() {
	if w.tiers != nil && slices.ContainsFunc(w.nodes, func(n *node) bool { return n.ahead.Load() != 0 }) {
		return // a wrong date is a risk for backups
	}
	if w.notesForgetfulDisk() {
		w.count("lost writes that wait for the operator", 1)
		return
	}
	for _, n := range w.nodes {
		n.ahead.Store(0) // a wrong date is a warning
	}
	if !w.await("without a fault the cluster is healthy", convergence, w.healthy) {
		return
	}
	switch {
	case w.corruption != nil: // a long fault would take most of its time
	case w.tiers != nil && w.has("store-risk", storeRiskEvery):
		w.risk(storeRisks)
	case w.has("risk", riskEvery):
		w.risk(nodeRisks)
	}
}

// notesForgetfulDisk reports whether health rightly says that a disk has taken part after it lost synced writes. That
// happens if one peer had not heard of them. The error stays until the operator accepts it.
func (w *world) notesForgetfulDisk() bool {
	return slices.ContainsFunc(w.plan, func(f *fault) bool {
		if f.kind != "lost-write" {
			return false
		}
		h, _ := w.nodes[f.node-1].verdict()
		return slices.ContainsFunc(h.Problems, func(p api.Problem) bool {
			return p.Kind == api.LostWrites && strings.Contains(p.Text, fmt.Sprintf("the disk of node %d has", f.node))
		})
	})
}

// risk lets one fault last for more than a minute.
func (w *world) risk(kinds []string) {
	rng := w.rand("kind of the risk")
	f := newFault(w, rng, kinds)
	f.n, f.span = 0, time.Hour // a full disk has one free byte, and clients reach a node that is cut off
	end := f.begin()
	w.check.atRisk.Store(int32(f.node))
	if f.kind == "isolate" {
		go w.followLeader(f)
	}
	w.pass(riskNoticed)
	for range verdictLasts {
		for _, n := range w.nodes {
			if h, ok := n.verdict(); ok && h.Healthy {
				w.fail("a risk is not healthy", "node %d after a minute of %v: %s", n.id, f, h.Summary)
			}
		}
		w.pass(time.Second)
	}
	w.count(risksSeen, 1)
	end()
	w.check.atRisk.Store(-1)
	w.load.mark()
	if w.await("the risk is over", convergence, w.well) && w.await("the warning is over", convergence, w.healthy) {
		w.staysHealthy()
	}
}

// staysHealthy checks that there is no false alarm. One look may meet a leadership that moves.
func (w *world) staysHealthy() {
	var before error
	for range verdictLasts {
		w.pass(time.Second)
		err := w.healthy()
		if err != nil && before != nil {
			w.fail("no warning without a fault", "%v", err)
		}
		before = err
	}
}

// disconnects notes the end of a client's connection. After a failed write, franz-go connects again without an error.
type disconnects struct{ atomic.Bool }

func (d *disconnects) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { d.Store(true) }

// followLeader is a client like librdkafka: it asks the node that it has used last, as long as the connection lasts. It
// begins with the node that f cuts off, and must find a leader that works.
func (w *world) followLeader(f *fault) {
	var ended disconnects
	cl := w.client(kgo.WithHooks(&ended))
	defer cl.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(topic)}}
	at, led := f.node-1, time.Now()
	for ; f.ctx.Err() == nil; time.Sleep(time.Second) {
		ctx, cancel := context.WithTimeout(f.ctx, 2*time.Second)
		resp, err := req.RequestWith(ctx, cl.SeedBrokers()[at])
		cancel()
		switch {
		case ended.Swap(false) || err != nil:
			at = (at + 1) % len(w.nodes)
		case ledWithout(resp, f.node):
			led = time.Now()
		}
		if time.Since(led) > leftWithin {
			w.fail("clients leave a node that is cut off", "node %d is cut off, and node %d names no leader",
				f.node, at+1)
		}
	}
}

// ledWithout reports whether all partitions of the load have a leader, and none has the given one.
func ledWithout(resp *kmsg.MetadataResponse, node int) bool {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != partitions {
		return false
	}
	return !slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
		return p.Leader < 0 || int(p.Leader) == node
	})
}
