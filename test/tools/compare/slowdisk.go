//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chronik/test/lib/loadgen"
)

const (
	slowPart       = "slow-disk"
	slowBudget     = 512 << 20
	slowPartitions = 192
	slowLoad       = 30e6      // produced bytes a second
	slowRate       = 5_000_000 // bytes a second of the slow disk
	slowLength     = 90 * time.Second
	slowDiskBytes  = 8 << 30
)

// slowDisks measures each build of Chronik once. It fails if a node exceeds its budget of memory.
func slowDisks(ctx context.Context, b *bench) (err error) {
	b.round = 0
	b.results.now.Method = fmt.Sprintf("one run of %v", slowLength)
	for _, p := range b.peers {
		if !isChronik(p) {
			continue
		}
		failed := b.fresh(ctx, p, replicas, func(c *cluster) error { return b.withSlowDisk(ctx, c) })
		if errors.Is(failed, errMissing) {
			why, _, _ := strings.Cut(failed.Error(), "\n")
			b.skip(p, slowPart, why)
			continue
		}
		err = errors.Join(err, failed)
	}
	return err
}

// withSlowDisk starts a cluster whose second node has a disk of its own.
func (b *bench) withSlowDisk(ctx context.Context, c *cluster) (err error) {
	d, err := rentDisk(filepath.Join(c.dir, "disk"), slowDiskBytes)
	if err != nil {
		return err
	}
	defer func() {
		c.stop()
		err = errors.Join(err, d.Close())
	}()
	degraded := c.nodes[1]
	at := slices.Index(degraded.argv, degraded.dir)
	degraded.dir = filepath.Join(d.Dir(), "data")
	degraded.argv[at] = degraded.dir
	for _, n := range c.nodes { // a release without this setting ignores the variable
		n.argv = append([]string{"env", fmt.Sprint("CHRONIK_NODE_MEMORY=", slowBudget)}, n.argv...)
	}
	if err := c.start(ctx); err != nil {
		return err
	}
	if err := createTopics(ctx, c, slowPartitions, slowPart); err != nil {
		return err
	}
	if err := b.loadSlowDisk(ctx, c, func(rate int) error { return d.Limit(rentedLimits(rate)) }); err != nil {
		return err
	}
	return b.noteBudget(c)
}

func (b *bench) loadSlowDisk(ctx context.Context, c *cluster, setRate func(int) error) error {
	loading, stop := context.WithCancel(ctx)
	defer stop()
	l, err := loadgen.New(loading, c.seeds(), &net.Dialer{})
	if err != nil {
		return err
	}
	defer func() {
		stop()
		_ = l.Stop() // it reports the requests that are given up here
	}()
	kind := usual
	kind.Rate = slowLoad / float64(kind.Batches*kind.Records*kind.Size)
	var late histogram
	if err := l.Produce(slowPart, kind, late.add); err != nil {
		return err
	}
	err = setRate(slowRate)
	if err == nil {
		err = pause(ctx, slowLength)
	}
	n, failed := l.Count()
	b.note(c.peer, "all nodes", writeRate, "MB/s", float64(n.Written)/slowLength.Seconds()/1e6)
	b.note(c.peer, "all nodes", "producers' p50", "ms", late.quantile(0.5).Seconds()*1e3)
	b.note(c.peer, "all nodes", producersP99, "ms", late.quantile(0.99).Seconds()*1e3)
	b.note(c.peer, "all nodes", "answers with an error", "", float64(n.Errors))
	return errors.Join(err, failed, setRate(diskRate))
}

func (b *bench) noteBudget(c *cluster) (over error) {
	for _, n := range c.nodes {
		m, err := n.memory()
		if err != nil {
			return err
		}
		b.note(c.peer, fmt.Sprint("node ", n.id), "highest RSS", "MiB", m.peak/(1<<20))
		if m.peak > slowBudget {
			over = fmt.Errorf("node %d took %.0f MiB, with a budget of %d MiB", n.id, m.peak/(1<<20), slowBudget>>20)
		}
	}
	return over
}
