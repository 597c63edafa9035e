//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	racksFull  = "full load, 12 partitions, 3 consumers"
	racksBusy  = "1,000 records a second, 12 partitions"
	racksQuiet = "one record a second, one partition"

	crossing       = "record bytes that cross racks"
	keptThroughput = "throughput with client.rack ÷ without"
	laterBy        = "p50 of the follower above the leader's"
)

func rackOf(node int) string { return fmt.Sprint("rack-", node) }

// racked is a peer whose nodes can be put into racks before their start.
type racked interface{ putInRack(n *node) error }

func (*chronikPeer) putInRack(n *node) error {
	n.argv = append(n.argv, "--set", "node.rack="+rackOf(n.id))
	return nil
}

func (p *apacheKafka) putInRack(n *node) error {
	return p.set(n, "broker.rack="+rackOf(n.id),
		"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
}

func racks(ctx context.Context, b *bench, p peer) error {
	server, ok := p.(racked)
	if !ok {
		b.skip(p, "racks", "its consumers are of another protocol")
		return nil
	}
	if !slices.ContainsFunc([]string{racksFull, racksBusy, racksQuiet}, b.wants) {
		return nil
	}
	return b.fresh(ctx, p, 3, func(c *cluster) error {
		for _, n := range c.nodes {
			if err := server.putInRack(n); err != nil {
				return err
			}
		}
		if err := c.start(ctx); err != nil {
			return err
		}
		if err := b.racksAtFullLoad(ctx, c); err != nil {
			return fmt.Errorf("%s: %w", racksFull, err)
		}
		busy := b.full(c, 1<<10, "busy")
		busy.Rate = 1000
		quiet := b.full(c, 1<<10, "quiet")
		quiet.Rate, quiet.Partitions, quiet.For = 1, 1, 3*b.length
		return errors.Join(b.racksAtRate(ctx, c, racksBusy, busy), b.racksAtRate(ctx, c, racksQuiet, quiet))
	})
}

// traffic counts the bytes of the batches that consumers get.
type traffic struct{ all, crossed atomic.Int64 }

func (t *traffic) percent() float64 { return 100 * float64(t.crossed.Load()) / float64(t.all.Load()) }

// beside is the hook of a consumer in the rack of a node.
type beside struct {
	node int
	*traffic
}

func (h beside) OnFetchBatchRead(from kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	h.all.Add(int64(m.CompressedBytes))
	if int(from.NodeID) != h.node {
		h.crossed.Add(int64(m.CompressedBytes))
	}
}

// withFarConsumers gives the load a consumer for the partitions of each leader, in the rack of the next node. So all
// records cross racks unless the consumers name their rack.
func withFarConsumers(ctx context.Context, l load, named bool, t *traffic) (load, error) {
	cl, err := client(l.Seeds)
	if err != nil {
		return l, err
	}
	defer cl.Close()
	topics, err := kadm.NewClient(cl).ListTopics(ctx, l.Topics...)
	led := map[int][]int32{}
	topics.EachPartition(func(p kadm.PartitionDetail) { led[int(p.Leader)] = append(led[int(p.Leader)], p.Partition) })
	l.Consumers = len(l.Seeds)
	l.consumer = func(i int) ([]int32, []kgo.Opt) {
		leader := i + 1
		next := leader%len(l.Seeds) + 1
		opts := []kgo.Opt{kgo.WithHooks(beside{next, t})}
		if named {
			opts = append(opts, kgo.Rack(rackOf(next)))
		}
		return led[leader], opts
	}
	return l, first(err, topics.Error())
}

// racksAtFullLoad measures without, with, with and without client.rack, so that a drift cancels out. Each has a new
// topic, because a node remembers for a while that consumers have read from a follower.
func (b *bench) racksAtFullLoad(ctx context.Context, c *cluster) error {
	if !b.wants(racksFull) {
		return nil
	}
	var seen traffic
	rates, behind := map[bool]float64{}, map[bool]time.Duration{}
	for i, named := range []bool{true, false, true, true, false} {
		topic, count := fmt.Sprint("full-", i), new(traffic)
		if named {
			count = &seen
		}
		if err := createTopics(ctx, c, 12, topic); err != nil {
			return err
		}
		l, err := withFarConsumers(ctx, b.full(c, 1<<10, topic), named, count)
		if err != nil {
			return err
		}
		l.Warm = time.Second
		if i == 0 {
			l.Warm, l.For = b.warm, time.Second
		}
		got, err := c.peer.produce(ctx, c, l)
		if err := errors.Join(err, deleteTopic(ctx, l.Seeds, topic)); err != nil {
			return err
		}
		if i > 0 {
			rates[named] += got.Bytes / 2e6
			behind[named] = max(behind[named], got.delay())
		}
	}
	b.note(c.peer, racksFull, crossing, "%", seen.percent())
	b.note(c.peer, racksFull, "throughput without client.rack", "MB/s", rates[false])
	b.note(c.peer, racksFull, "throughput with client.rack", "MB/s", rates[true])
	b.note(c.peer, racksFull, keptThroughput, "×", rates[true]/rates[false])
	b.note(c.peer, racksFull, "consumers behind at the end, without", "ms", behind[false].Seconds()*1000)
	b.note(c.peer, racksFull, "consumers behind at the end, with", "ms", behind[true].Seconds()*1000)
	return nil
}

// racksAtRate lets consumers with and without client.rack read the same records at the same time.
func (b *bench) racksAtRate(ctx context.Context, c *cluster, workload string, l load) (err error) {
	if !b.wants(workload) {
		return nil
	}
	if err := createTopics(ctx, c, l.Partitions, l.Topics...); err != nil {
		return err
	}
	l.Linger, l.Warm = 0, 2*time.Second
	var seen [2]traffic
	var reading [2]*readers
	for i, named := range []bool{false, true} {
		far, failed := withFarConsumers(ctx, l, named, &seen[i])
		if failed != nil {
			return failed
		}
		if reading[i], err = share(ctx, far); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, reading[i].stop()) }()
	}
	if _, err := c.peer.produce(ctx, c, l); err != nil {
		return err
	}
	end, err := stored(ctx, l)
	leader, follower := reading[0], reading[1]
	if err := errors.Join(err, leader.reach(ctx, end), follower.reach(ctx, end)); err != nil {
		return err
	}
	b.note(c.peer, workload, crossing, "%", seen[1].percent())
	b.note(c.peer, workload, "end to end p50 from the leader", "ms", leader.quantile(0.5))
	b.note(c.peer, workload, "end to end p50 from a follower", "ms", follower.quantile(0.5))
	b.note(c.peer, workload, laterBy, "ms", follower.quantile(0.5)-leader.quantile(0.5))
	b.note(c.peer, workload, "end to end p99 from the leader", "ms", leader.quantile(0.99))
	b.note(c.peer, workload, "end to end p99 from a follower", "ms", follower.quantile(0.99))
	return nil
}
