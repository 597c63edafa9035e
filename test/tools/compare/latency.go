//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
)

// calibrate measures the maximum rate of each other server, once a run. The rates of the parts are shares of
// it, so that no server is asked for more than it can do.
func calibrate(ctx context.Context, b *bench) error {
	for _, p := range b.references() {
		if b.most[p.name()] > 0 {
			continue
		}
		err := b.with(ctx, p, 3, func(c *cluster) error {
			if err := p.create(ctx, c, "bench", 12); err != nil {
				return err
			}
			got, err := p.produce(ctx, c, b.full(c, 1<<10, "bench"))
			if err == nil {
				b.most[p.name()] = got.Records
				fmt.Fprintf(os.Stderr, "%s takes %.0f records/s at most\n", p.name(), got.Records)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// references are the peers whose maximum gives the fixed rates: the other servers, or else the further builds.
func (b *bench) references() []peer {
	servers := slices.DeleteFunc(slices.Clone(b.peers), isChronik)
	if len(servers) > 0 {
		return servers
	}
	return slices.DeleteFunc(slices.Clone(b.peers), func(p peer) bool { return p.name() == "chronik" })
}

// ratesOf returns the references at whose rates p is measured: each for a build of Chronik, else only p itself.
func (b *bench) ratesOf(p peer) []peer {
	return slices.DeleteFunc(b.references(), func(other peer) bool {
		return b.most[other.name()] == 0 || (p != other && !isChronik(p))
	})
}

// percents are the fixed rates, as shares of a maximum.
var percents = []int{10, 50, 80}

func latencyWorkload(percent int, of string) string {
	return fmt.Sprintf("%d %% of %s's maximum", percent, of)
}

// latency sends at fixed rates: each other server at shares of its own maximum, and
// Chronik at each of those.
func latency(ctx context.Context, b *bench, p peer) error {
	for _, other := range b.ratesOf(p) {
		var chosen []int
		for _, percent := range percents {
			if b.wants(latencyWorkload(percent, other.name())) {
				chosen = append(chosen, percent)
			}
		}
		if len(chosen) == 0 {
			continue
		}
		err := b.with(ctx, p, 3, func(c *cluster) error {
			if err := p.create(ctx, c, "bench", 12); err != nil {
				return err
			}
			for _, percent := range chosen {
				l := b.full(c, 1<<10, "bench")
				l.Rate = b.most[other.name()] * float64(percent) / 100
				if err := b.atRate(ctx, c, latencyWorkload(percent, other.name()), l); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// atRate measures producing, and for Kafka's protocol at the same time a consumer
// that follows: both count from the moment at which a record should have been sent.
func (b *bench) atRate(ctx context.Context, c *cluster, workload string, l load) error {
	l.Linger = 0
	l.around(func() { go b.profiles(ctx, c, workload, "trace") }, func() {})
	var r *readers
	if c.peer.name() != "nats" {
		var err error
		if r, err = follow(ctx, l, 1); err != nil {
			return err
		}
	}
	got, err := c.peer.produce(ctx, c, l)
	if r != nil {
		err = errors.Join(err, r.stop())
	}
	if err != nil {
		return fmt.Errorf("%s: %w", workload, err)
	}
	b.note(c.peer, workload, "rate asked for", "1/s", l.Rate)
	b.note(c.peer, workload, "rate served", "1/s", got.Records)
	b.note(c.peer, workload, "produce p50", "ms", got.P50)
	b.note(c.peer, workload, "produce p99", "ms", got.P99)
	b.note(c.peer, workload, "produce p99.9", "ms", got.P999)
	if r != nil {
		b.note(c.peer, workload, "end to end p50", "ms", r.quantile(0.5))
		b.note(c.peer, workload, "end to end p99", "ms", r.quantile(0.99))
		b.note(c.peer, workload, "end to end p99.9", "ms", r.quantile(0.999))
	}
	return nil
}

// tail has 1, 5 and 20 consumers that each follow everything, at half of the maximum rate of the
// slowest chosen server.
func tail(ctx context.Context, b *bench, p peer) error {
	var rates []float64
	for _, most := range b.most {
		rates = append(rates, most)
	}
	if p.name() == "nats" {
		b.skip(p, "tail", "its consumers are of another protocol")
		return nil
	}
	if len(rates) == 0 {
		rates = []float64{5000}
	}
	rate := slices.Min(rates) / 2
	return b.with(ctx, p, 3, func(c *cluster) error {
		if err := p.create(ctx, c, "bench", 12); err != nil {
			return err
		}
		l := b.full(c, 1<<10, "bench")
		l.Rate, l.Linger = rate, 0
		for _, n := range []int{1, 5, 20} {
			workload := fmt.Sprintf("%d consumers follow", n)
			if !b.wants(workload) {
				continue
			}
			if err := b.followers(ctx, c, workload, l, n); err != nil {
				return fmt.Errorf("%s: %w", workload, err)
			}
			l.Warm = min(l.Warm, again)
		}
		return nil
	})
}

// followers measures how late n consumers have records that are sent at a fixed rate.
func (b *bench) followers(ctx context.Context, c *cluster, workload string, l load, n int) error {
	r, err := follow(ctx, l, n)
	if err != nil {
		return err
	}
	_, err = c.peer.produce(ctx, c, l)
	if err := errors.Join(err, r.stop()); err != nil {
		return err
	}
	b.note(c.peer, workload, "rate asked for", "1/s", l.Rate)
	b.note(c.peer, workload, "end to end p50", "ms", r.quantile(0.5))
	b.note(c.peer, workload, "end to end p99", "ms", r.quantile(0.99))
	b.note(c.peer, workload, "end to end p99.9", "ms", r.quantile(0.999))
	return nil
}
