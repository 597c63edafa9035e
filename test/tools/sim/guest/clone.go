//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

const (
	cloned = "clone" // the clone of the load's topic
	// ownName begins the values that a client writes to the clone.
	ownName = "own"
)

// clone clones the load's topic at some time while faults are active, and then reads and writes the clone.
type clone struct {
	w *world
	// least has the ends of the source before the first request, and begins its highest possible starts after the last.
	least, begins [partitions]int64
	// acked are the records that were written to the clone.
	acked map[recordPosition]string
}

func (c *clone) run(ctx context.Context) {
	rng := c.w.rand("time of the clone")
	time.Sleep(time.Duration(rng.Int64N(int64(c.w.opt.steps))) * step)
	for p := range int32(partitions) {
		c.least[p] = c.w.load.endOf(p)
	}
	for !c.create(c.w.nodes[rng.IntN(len(c.w.nodes))]) {
		time.Sleep(5 * step)
	}
	for p := range int32(partitions) {
		c.begins[p] = c.w.load.deletedTo(p)
	}
	go c.read(ctx, nil)
	cl := c.w.client(kgo.DefaultProduceTopic(cloned), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProduceRequestTimeout(2*time.Second), kgo.UnknownTopicRetries(-1),
		kgo.AlwaysRetryEOF())
	defer cl.Close()
	for n := 0; n < partitions || ctx.Err() == nil; n++ {
		r := &kgo.Record{Partition: int32(n % partitions), Value: fmt.Appendf(nil, "%s/%d", ownName, n)}
		if err := cl.ProduceSync(context.Background(), r).FirstErr(); err != nil {
			c.w.fail("a clone takes records", "%s: %v", r.Value, err)
			return
		}
		c.acked[recordPosition{r.Partition, r.Offset}] = string(r.Value)
		time.Sleep(4 * step)
	}
}

// create asks a node for the clone, and reports whether it exists. The answer to an earlier request may have been lost.
func (c *clone) create(n *node) bool {
	src := n.source()
	if src == nil {
		return false
	}
	if slices.ContainsFunc(src.Cluster().Topics, func(t api.Topic) bool { return t.Topic == cloned }) {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, err := src.Clone(ctx, &acl.Client{Local: true}, api.CloneRequest{Source: topic, As: cloned})
	if err != nil {
		c.w.log.Info("no clone was made", "node", n.id, "err", err)
	}
	return err == nil
}

// read reads the clone from its start until ctx ends, or up to the ends. Each record that it has of its source must be
// the one at the same offset there.
func (c *clone) read(ctx context.Context, ends map[int32]int64) map[recordPosition]string {
	cl := c.w.client(kgo.ConsumeTopics(cloned), kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchMaxWait(time.Second))
	defer cl.Close()
	got, next := map[recordPosition]string{}, map[int32]int64{}
	for ctx.Err() == nil && (ends == nil || !reached(next, ends)) {
		fetches := cl.PollFetches(ctx)
		if errors.Is(fetches.Err(), kerr.OffsetOutOfRange) {
			c.w.fail("an old offset is never out of range", "%s: the reader is at %v", cloned, next)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			at, v := recordPosition{r.Partition, r.Offset}, string(r.Value)
			if r.Offset > max(next[r.Partition], c.begins[r.Partition]) {
				c.w.fail("consumers see no gap", "%s: %v follows %d", cloned, at, next[r.Partition]-1)
			}
			got[at], next[r.Partition] = v, r.Offset+1
			if !strings.HasPrefix(v, ownName) {
				c.w.check.read(at, v)
			}
		})
	}
	return got
}

// end checks that the clone is the beginning of its source, followed by its own records (rule K3).
func (c *clone) end() {
	cl := c.w.client()
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), convergence)
	defer cancel()
	ends := map[int32]int64{}
	c.w.await("the clone is copied", convergence, func() error {
		listed, err := kadm.NewClient(cl).ListEndOffsets(ctx, cloned)
		listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
		if err = errors.Join(err, listed.Error()); err == nil && !c.isCopied() {
			return errors.New("it still has an origin")
		}
		return err
	})
	// It has the replication factor of the time of its request, and may have come after the cluster was mended.
	c.w.await("the clone has all its replicas", convergence, c.w.home)
	got := c.read(ctx, ends)
	for at, v := range c.acked {
		if got[at] != v {
			c.w.fail("nothing acknowledged is lost", "%s: %v was acknowledged as %s, is %.40q", cloned, at, v, got[at])
		}
		if at.offset < c.least[at.partition] {
			c.w.fail("a clone has all records of its source", "%v is its own, the source had %d", at, c.least)
		}
	}
	c.w.count(clonesDone, 1)
}

// isCopied reports whether the clone has lost its origin in the metadata of a node.
func (c *clone) isCopied() bool {
	for _, n := range c.w.nodes {
		for _, r := range n.replicas() {
			if sm, ok := r.StateMachine().(*metadata.StateMachine); ok {
				if t := sm.Image().Topic(cloned); t != nil && t.Origin == nil {
					return true
				}
			}
		}
	}
	return false
}
