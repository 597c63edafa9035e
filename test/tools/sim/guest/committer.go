//go:build integration

package main

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// committer is a consumer group with one member after another, and a reader of its committed offsets.
type committer struct {
	w     *world
	group string

	mu        sync.Mutex
	committed map[int32]int64 // acknowledged
}

func newCommitter(w *world, group string) *committer {
	return &committer{w: w, group: group, committed: map[int32]int64{}}
}

// at returns the highest offset whose commit was acknowledged.
func (c *committer) at(p int32) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.committed[p]
}

func (c *committer) run(ctx context.Context) {
	go c.watch(ctx)
	rng := c.w.rand("group")
	for ctx.Err() == nil {
		life, cancel := context.WithTimeout(ctx, time.Duration(1000+rng.IntN(5000))*time.Millisecond)
		cl := c.w.client(
			kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
			kgo.SessionTimeout(6*time.Second),
			kgo.HeartbeatInterval(500*time.Millisecond), kgo.FetchMaxWait(time.Second),
			kgo.Balancers(kgo.RangeBalancer()),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		)
		c.consume(life, cl)
		cancel()
		cl.Close()
	}
}

func (c *committer) consume(ctx context.Context, cl *kgo.Client) {
	for ctx.Err() == nil {
		cl.AllowRebalance()
		fs := cl.PollFetches(ctx)
		at := map[int32]int64{}
		fs.EachRecord(func(r *kgo.Record) {
			at[r.Partition] = r.Offset + 1
			c.w.check.read(recordPosition{r.Partition, r.Offset}, string(r.Value))
		})
		if len(at) == 0 {
			continue
		}
		err := cl.CommitRecords(ctx, fs.Records()...)
		cl.AllowRebalance()
		if err != nil {
			c.w.count("commits not acknowledged", 1)
			continue
		}
		c.w.count("commits", 1)
		c.mu.Lock()
		for p, off := range at {
			c.committed[p] = max(c.committed[p], off)
		}
		c.mu.Unlock()
		time.Sleep(200 * time.Millisecond)
	}
}

// watch checks that a committed offset is never less than the offset that was acknowledged before the question.
func (c *committer) watch(ctx context.Context) {
	cl := c.w.client()
	defer cl.Close()
	adm := kadm.NewClient(cl)
	for ctx.Err() == nil {
		time.Sleep(time.Second)
		c.mu.Lock()
		before := map[int32]int64{}
		for p, off := range c.committed {
			before[p] = off
		}
		c.mu.Unlock()
		ask, cancel := context.WithTimeout(ctx, 3*time.Second)
		got, err := adm.FetchOffsets(ask, c.group)
		cancel()
		if err != nil || got.Error() != nil {
			continue
		}
		for p, off := range before {
			o, ok := got.Lookup(topic, p)
			if !ok || o.At < off {
				c.w.fail("committed offsets never go back", "partition %d: %d was acknowledged, %d is answered", p, off,
					o.At)
			}
		}
	}
}
