//go:build integration

package main

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/server/broker"
)

// content describes the stored records of a replica: their bytes, and a hash of the batches.
type content struct {
	size   int64
	sha256 string
}

// compareEvery is the time between two comparisons of the replicas.
const compareEvery = 2 * step

// compare checks that replicas have equal content whenever they have applied the same entries. Passes of compaction are
// no exception: an entry in the log names each file that they replace.
func (c *compaction) compare(ctx context.Context) {
	busy := make([]atomic.Bool, len(c.w.nodes))
	for ctx.Err() == nil {
		for i, n := range c.w.nodes { // all at the same time; a disk that hangs holds up only its own node
			if src := n.source(); src != nil && busy[i].CompareAndSwap(false, true) {
				go func() {
					c.hold(n, src)
					busy[i].Store(false)
				}()
			}
		}
		time.Sleep(compareEvery)
	}
}

// hold compares the content of a node's replica with that of others at the same index.
func (c *compaction) hold(n *node, src *broker.Source) {
	before, ok := replicaOf(src)
	if !ok {
		return
	}
	d, err := src.Digest(context.Background(), keys, 0, -1, -1)
	after, ok := replicaOf(src)
	if err != nil || !ok {
		return // the replica is corrupt
	}
	same := before.ReplicaID == after.ReplicaID && before.AppliedIndex == after.AppliedIndex
	if !same || d.To != after.HighWatermark {
		return // the replica has gone on
	}
	now := content{after.SizeBytes, d.SHA256}
	c.mu.Lock()
	defer c.mu.Unlock()
	if was, ok := c.content[after.AppliedIndex]; ok && was != now {
		c.w.fail("the log alone determines the files", "%s at index %d: node %d has %+v, another replica had %+v", keys,
			after.AppliedIndex, n.id, now, was)
	} else if ok {
		c.w.count("contents of keys compared", 1)
	}
	c.content[after.AppliedIndex] = now
}

// replicaOf returns the running replica of the topic on a node. Without a high watermark it has not begun to serve, and
// its row contains zeros. A node that replaces its replica has two for a moment, and a digest contains no replica
// number.
func replicaOf(src *broker.Source) (api.Replica, bool) {
	rows := slices.DeleteFunc(src.Replicas().Replicas, func(r api.Replica) bool { return r.Topic != keys })
	if len(rows) != 1 {
		return api.Replica{}, false
	}
	return rows[0], rows[0].State == "running" && rows[0].HighWatermark > 0
}
