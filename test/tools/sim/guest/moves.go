//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/broker"
)

// The faults of this file change on which nodes replicas are, as operators and Kafka's tools do. Requests may fail
// while other faults are active. The moves themselves always end, and home restores the wanted state of the cluster.

// groupSize is the number of voters of each partition, except while the fault replication changes it. With two
// replicas, the third voter is their witness.
const groupSize = 3

// injectMove starts one of the faults of this file.
func (f *fault) injectMove(n *node) {
	switch f.kind {
	case "move":
		f.move()
	case "replication":
		f.replication()
	case "drain":
		f.drain(n)
	case "rebalance":
		f.request("rebalance", func(ctx context.Context, src *broker.Source) error {
			_, err := src.Placement.Rebalance(ctx, false)
			return err
		})
	case "elect":
		f.byKafka(func(ctx context.Context, adm *kadm.Client) error {
			_, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
			return err
		})
	}
}

// request calls the nodes one after the other, the fault's first, until one has carried out or refused the request.
func (f *fault) request(what string, call func(context.Context, *broker.Source) error) bool {
	err := errors.New("no node runs")
	for i := range f.w.nodes {
		src := f.w.nodes[(f.node-1+i)%len(f.w.nodes)].source()
		if src == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(f.ctx, 3*time.Second)
		err = call(ctx, src)
		cancel()
		if err == nil || errors.Is(err, api.ErrRefused) {
			break
		}
	}
	if errors.Is(err, api.ErrRefused) {
		f.w.count("requests refused", 1)
	}
	f.w.say(what+" requested", "err", err)
	return err == nil
}

func (f *fault) byKafka(call func(context.Context, *kadm.Client) error) {
	cl := f.w.client()
	defer cl.Close()
	ctx, cancel := context.WithTimeout(f.ctx, 5*time.Second)
	defer cancel()
	if err := call(ctx, kadm.NewClient(cl)); err != nil {
		f.w.say(f.kind+" failed", "err", err)
	}
}

// move assigns other nodes, or another order of nodes, to a partition. Every second time it cancels this after a while.
func (f *fault) move() {
	var nodes []int32
	for _, i := range rand.New(rand.NewPCG(uint64(f.n), 0)).Perm(len(f.w.nodes)) {
		nodes = append(nodes, int32(f.w.nodes[i].id))
	}
	partition := int32(f.n % partitions)
	f.byKafka(func(ctx context.Context, adm *kadm.Client) error {
		var req kadm.AlterPartitionAssignmentsReq
		req.Assign(topic, partition, nodes[:f.w.factor])
		_, err := adm.AlterPartitionAssignments(ctx, req)
		return err
	})
	f.last()
	if f.n/partitions%2 == 0 {
		f.byKafka(func(ctx context.Context, adm *kadm.Client) error {
			var req kadm.AlterPartitionAssignmentsReq
			req.CancelAssign(topic, partition)
			_, err := adm.AlterPartitionAssignments(ctx, req)
			return err
		})
	}
}

// replication gives the partitions another number of replicas, and later the usual one again. Until then no fault may
// remove data.
func (f *fault) replication() {
	for !losing.TryLock() {
		if !f.rest() {
			return
		}
	}
	defer losing.Unlock()
	if !f.awaitWhole() {
		f.w.count("fault without effect "+f.kind, 1)
		return
	}
	other := slices.DeleteFunc([]int{1, 2, 3}, func(n int) bool { return n == f.w.factor })[f.n%2]
	f.w.check.quorum.Store(int32(other/2 + 1))
	f.setReplication(other)
	f.last()
	for !f.setReplication(f.w.factor) {
		if !f.rest() {
			return // home does it
		}
	}
	if f.awaitWhole() && f.rest() {
		f.w.check.quorum.Store(groupSize/2 + 1)
	}
}

func (f *fault) setReplication(n int) bool {
	return f.request(fmt.Sprintf("%d replicas", n), func(ctx context.Context, src *broker.Source) error {
		_, err := src.Placement.SetReplication(ctx, topic, n, false)
		return err
	})
}

// drain empties a node. After a while it takes that back, or removes the node from the cluster. Then it readmits the
// node, which joins again with an empty disk. Without a fourth node, the cluster refuses to drain one.
func (f *fault) drain(n *node) {
	if !f.request("drain", func(ctx context.Context, src *broker.Source) error {
		_, err := src.Placement.Drain(ctx, int32(n.id), false, false)
		return err
	}) {
		return
	}
	f.last()
	if f.n%3 == 0 {
		f.request("end of drain", func(ctx context.Context, src *broker.Source) error {
			_, err := src.Placement.Drain(ctx, int32(n.id), true, false)
			return err
		})
		return
	}
	n.mu.Lock()
	n.removed = true
	n.mu.Unlock()
	for !f.request("removal", func(ctx context.Context, src *broker.Source) error {
		return src.Placement.RemoveNode(ctx, int32(n.id))
	}) {
		if !f.rest() {
			return
		}
	}
	f.w.count("nodes removed", 1)
	for !f.request("readmission", func(ctx context.Context, src *broker.Source) error {
		_, err := src.Placement.ReadmitNode(ctx, int32(n.id), false)
		return err
	}) {
		if !f.rest() {
			return // readmitRemoved does it
		}
	}
}

// readmitRemoved readmits the nodes whose fault has ended after their removal.
func (w *world) readmitRemoved() {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	for _, n := range w.nodes {
		n.mu.Lock()
		removed := n.removed
		n.mu.Unlock()
		for _, other := range w.nodes {
			if src := other.source(); removed && src != nil && other != n {
				_, _ = src.Placement.ReadmitNode(ctx, int32(n.id), false) // the caller waits for the node, and asks again
			}
		}
	}
}

// home returns nil if each partition has all its replicas, none moves, and no node drains. If a fault has left
// something else behind, home requests the change.
func (w *world) home() error {
	src := w.nodes[0].source()
	if src == nil {
		return errors.New("node 1 is down")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	c := src.Cluster()
	for _, n := range c.Nodes {
		if n.Draining {
			_, err := src.Placement.Drain(ctx, n.ID, true, false)
			return fmt.Errorf("node %d was draining: %w", n.ID, err)
		}
	}
	for _, t := range c.Topics { // a clone gets as many replicas as its source has at that time
		for _, p := range t.Partitions {
			if p.Move == nil && factorOf(p) != w.factor && (t.Topic == topic || t.Topic == cloned) {
				_, err := src.Placement.SetReplication(ctx, t.Topic, w.factor, false)
				return fmt.Errorf("%s had %d replicas: %w", p.RaftGroup, factorOf(p), err)
			}
		}
	}
	return w.placed(c)
}

// factorOf counts the replicas of a partition without its witness.
func factorOf(p api.Partition) int {
	return len(slices.DeleteFunc(slices.Clone(p.Replicas), func(r api.PartitionReplica) bool { return r.Witness }))
}

// placed returns nil if no group moves, and each has all its voters.
func (w *world) placed(c api.Cluster) error {
	groups := c.Internal
	for _, t := range c.Topics {
		groups = append(groups, t.Partitions...)
	}
	for _, p := range groups {
		if p.Move != nil || (p.RaftGroup != metadata.MetaTopic && len(p.Replicas) != groupSize) {
			return fmt.Errorf("%s moves, or has too few replicas: %+v %+v", p.RaftGroup, p.Replicas, p.Move)
		}
	}
	return nil
}
