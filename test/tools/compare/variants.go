//go:build linux

package main

import (
	"context"
	"fmt"
	"time"
)

func acks(ctx context.Context, b *bench, p peer) error {
	all := []variant{{name: "acks=all", partitions: 12, change: func(*load) {}}}
	one := "acks=1"
	if p.name() == "nats" {
		b.skip(p, one, "its acknowledgements are a majority's")
	} else {
		all = append(all, variant{name: one, partitions: 12, change: func(l *load) { l.Acks = "1" }})
	}
	return b.series(ctx, p, 3, all...)
}

// standalone is one node: replication has no part in it.
func standalone(ctx context.Context, b *bench, p peer) error {
	if p.name() == "nats" {
		b.skip(p, headlineStandalone, "measured with three nodes only")
		return nil
	}
	return b.series(ctx, p, 1,
		variant{name: headlineStandalone, partitions: 12, change: func(l *load) { l.Acks, l.Size = "1", 256 }})
}

const smallTopics = 300

// topics: records go to many topics of one partition in turn.
func topics(ctx context.Context, b *bench, p peer) error {
	workload := fmt.Sprintf("%d topics of one partition", smallTopics)
	if !b.wants(workload) {
		return nil
	}
	if p.name() == "nats" {
		b.skip(p, workload, "the same to it as partitions")
		return nil
	}
	return b.with(ctx, p, 3, func(c *cluster) error {
		var names []string
		for i := range smallTopics {
			names = append(names, fmt.Sprintf("small-%03d", i))
		}
		from := time.Now()
		if err := createTopics(ctx, c, 1, names...); err != nil {
			return err
		}
		b.note(p, workload, "creating them", "s", time.Since(from).Seconds())
		_, err := b.load(ctx, c, workload, b.full(c, 1<<10, names...))
		return err
	})
}

// idle measures the costs of a cluster without clients.
func idle(ctx context.Context, b *bench, p peer) error {
	rss := map[int]float64{}
	for _, n := range []int{few, many} {
		workload := idleWorkload(n)
		if !b.wants(workload) {
			continue
		}
		if p.name() == "nats" {
			b.skip(p, workload, "a stream a partition; more than 100 are not what it is made for")
			continue
		}
		err := b.with(ctx, p, 3, func(c *cluster) error {
			if err := p.create(ctx, c, "bench", n); err != nil {
				return err
			}
			var err error
			rss[n], err = b.atRest(ctx, c, workload)
			return err
		})
		if err != nil {
			return err
		}
	}
	if rss[few] > 0 && rss[many] > 0 {
		b.note(p, idleWorkload(many), perReplica, "KiB", (rss[many]-rss[few])*1024/(many-few))
	}
	return nil
}

const (
	few, many  = 300, 3000
	perReplica = "memory of a replica, beyond the first 300"
)

func idleWorkload(n int) string { return fmt.Sprintf("%d idle partitions", n) }

// atRest measures the CPU time of nodes whose groups have had time to become idle, and returns a node's resident
// memory in MiB.
func (b *bench) atRest(ctx context.Context, c *cluster, workload string) (float64, error) {
	const settle = 15 * time.Second
	if err := pause(ctx, settle); err != nil {
		return 0, err
	}
	from := time.Now()
	before := make([]time.Duration, len(c.nodes))
	for i, n := range c.nodes {
		var err error
		if before[i], err = n.cpu(); err != nil {
			return 0, err
		}
	}
	if err := pause(ctx, max(15*time.Second, b.length)); err != nil {
		return 0, err
	}
	var share, rss []float64
	for i, n := range c.nodes {
		used, err := n.cpu()
		if err != nil {
			return 0, err
		}
		m, err := n.memory()
		if err != nil {
			return 0, err
		}
		share = append(share, 100*(used-before[i]).Seconds()/time.Since(from).Seconds())
		rss = append(rss, m.now/(1<<20))
	}
	b.note(c.peer, workload, "of a core, a node", "%", median(share))
	b.note(c.peer, workload, "RSS of a node", "MiB", median(rss))
	return median(rss), nil
}
