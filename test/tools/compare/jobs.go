//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// The workloads in which Java's share consumers take one record for each poll, with share.acquire.mode=record_limit.
const (
	jobsSmall = "one job a poll, batches of 16 KiB"
	jobsLarge = "one job a poll, batches of 256 KiB"
)

// leastJobs is the smallest number of records that wait when a measurement begins.
const leastJobs = 50_000

// jobs measures both workloads on one cluster. Each has its own topic and its own members.
func jobs(ctx context.Context, b *bench, p peer) error {
	if !b.wants(jobsSmall) && !b.wants(jobsLarge) {
		return nil
	}
	java, err := startJava(ctx, b.cache, b.dir)
	if errors.Is(err, errMissing) {
		b.skip(p, "one job a poll", err.Error())
		return nil
	}
	if err != nil {
		return err
	}
	defer java.close()
	return b.with(ctx, p, 3, func(c *cluster) error {
		warm := b.warm
		for _, w := range []struct {
			name  string
			batch int
		}{{jobsSmall, 16 << 10}, {jobsLarge, 256 << 10}} {
			if !b.wants(w.name) {
				continue
			}
			l := b.full(c, 1<<10, fmt.Sprint("jobs-", w.batch))
			l.Batch, l.Warm = w.batch, warm
			if err := b.workOff(ctx, c, java, w.name, l); err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
			warm = min(warm, again)
		}
		return nil
	})
}

// workOff lets the members work off a backlog. It counts the accepts that the cluster has confirmed. Records are
// written only between the measured times.
func (b *bench) workOff(ctx context.Context, c *cluster, java *javaClients, workload string, l load) error {
	if err := errors.Join(createTopics(ctx, c, l.Partitions, l.Topics...), beginAtEarliest(ctx, c)); err != nil {
		return err
	}
	written, err := fillTopic(ctx, l, leastJobs*int64(l.Size))
	if err != nil {
		return err
	}
	if err := java.startMembers(ctx, l); err != nil {
		return err
	}
	var done int64
	var rate float64
	var cost meter
	for counts, warm := time.Now().Add(l.Warm), false; !warm; {
		lacking := max(leastJobs, int64(4*rate*l.For.Seconds())) - (written - done)
		n, err := fillTopic(ctx, l, lacking*int64(l.Size))
		if err != nil {
			return err
		}
		written += n
		length := min(l.For, time.Until(counts))
		warm = length < time.Second
		if warm {
			length = l.For
			go b.profiles(ctx, c, workload, "profile")
		}
		cost.start(c)
		rate, done, err = java.acceptsDuring(ctx, length)
		cost.stop(c)
		if err := errors.Join(err, cost.failure); err != nil {
			return err
		}
	}
	if rate == 0 || written-done < leastJobs/10 {
		return fmt.Errorf("the members have accepted %d of %d records, and %.0f a second at the end", done, written,
			rate)
	}
	b.note(c.peer, workload, "accepted", "1/s", rate)
	b.note(c.peer, workload, "CPU time of all nodes for a job", "µs",
		1e6*cost.used.Seconds()/l.For.Seconds()/rate)
	_, err = java.ask("stop")
	return err
}

// startMembers returns after the first accept. Before that, a new cluster makes the state of its coordinators.
func (j *javaClients) startMembers(ctx context.Context, l load) error {
	start := fmt.Sprintf("share %s %s %s %d", strings.Join(l.Seeds, ","), l.Topics[0], shareGroup, shareMembers)
	if _, err := j.ask(start); err != nil {
		return err
	}
	return await(ctx, 200*time.Millisecond, func() error {
		counts, err := j.Count()
		if err == nil && counts.Records == 0 {
			return errors.New("the members have accepted no record")
		}
		return err
	})
}

// acceptsDuring waits, and returns the confirmed accepts a second in this time, and their total.
func (j *javaClients) acceptsDuring(ctx context.Context, d time.Duration) (rate float64, total int64, err error) {
	before, err := j.Count()
	began := time.Now()
	if err := errors.Join(err, pause(ctx, d)); err != nil {
		return 0, 0, err
	}
	after, err := j.Count()
	return float64(after.Records-before.Records) / time.Since(began).Seconds(), after.Records, err
}
