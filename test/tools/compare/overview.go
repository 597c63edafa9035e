//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	keepingUp = "1 KiB, consumers keep up"
	consumers = 3
)

// step is a workload of the overview.
type step struct {
	name       string
	partitions int
	change     func(*load)   // the differences from full
	warm       time.Duration // on nodes that have carried an earlier step
}

// steps are the chosen workloads of a peer. The one with many partitions is the last, because deleting them takes long.
// Its warm-up is longer, because small records in many batches make a JVM compile other code.
func (b *bench) steps(p peer) []step {
	short := min(b.warm, again)
	all := []step{
		{headlineThroughput, 12, func(*load) {}, short},
		{keepingUp, 12, func(l *load) { l.Consumers = consumers }, short},
	}
	for _, other := range b.ratesOf(p) {
		for _, percent := range percents {
			rate := b.most[other.name()] * float64(percent) / 100
			all = append(all, step{latencyWorkload(percent, other.name()), 12, func(l *load) { l.Rate = rate }, short})
		}
	}
	small := func(l *load) { l.Size, l.Slice = 100, 0 }
	all = append(all, step{"100 B, " + headlinePartitions, 1000, small, b.warm / 2})
	return slices.DeleteFunc(all, func(s step) bool { return !b.wants(s.name) })
}

// overview measures the main workloads on one cluster, so that a round has only one whole warm-up for each peer.
func overview(ctx context.Context, b *bench, p peer) error {
	if p.name() == "nats" {
		b.skip(p, "overview", "its consumers are of another protocol")
		return nil
	}
	all := b.steps(p)
	if len(all) == 0 {
		return nil
	}
	all[0].warm = b.warm
	return b.with(ctx, p, 3, func(c *cluster) error {
		for i, s := range all {
			topic := fmt.Sprint("bench-", i)
			if err := b.step(ctx, c, s, topic); err != nil {
				return err
			}
			if i == len(all)-1 {
				break
			}
			if err := deleteTopic(ctx, c.seeds(), topic); err != nil { // the next one needs the room
				return err
			}
		}
		return nil
	})
}

func (b *bench) step(ctx context.Context, c *cluster, s step, topic string) error {
	if err := c.peer.create(ctx, c, topic, s.partitions); err != nil {
		return err
	}
	l := b.full(c, 1<<10, topic)
	l.Partitions, l.Warm = s.partitions, s.warm
	s.change(&l)
	if l.Rate > 0 {
		return b.atRate(ctx, c, s.name, l)
	}
	_, err := b.load(ctx, c, s.name, l)
	return err
}

// calibrateChosen measures the maximum rates only if a chosen workload needs one.
func calibrateChosen(ctx context.Context, b *bench) error {
	for _, p := range b.references() {
		for _, percent := range percents {
			if b.wants(latencyWorkload(percent, p.name())) {
				return calibrate(ctx, b)
			}
		}
	}
	return nil
}
