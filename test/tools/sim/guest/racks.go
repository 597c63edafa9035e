//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/storage/partition"
)

const (
	racksEvery   = 3 // seeds
	outagesEvery = 3 // seeds with racks
	zones        = 3
	// longestWait is how long a consumer may wait for a record while its partition has a leader and no fault begins.
	longestWait = 10 * time.Second
)

// racks is a consumer that reads the load from the replicas in its rack. In its runs the nodes have racks, and the
// readers of transactions and of the compacted topic name one, too.
type racks struct {
	w    *world
	zone int
	stop context.CancelFunc

	mu sync.Mutex
	// next is the consumer's position, and from the node that sent its last records.
	next [partitions]int64
	from [partitions]int
	// since is when the consumer got its last record, or last had a reason to get none.
	since [partitions]time.Time
}

// newRacks returns nil if the run has no racks.
func newRacks(w *world) *racks {
	if !w.has("racks", racksEvery) {
		return nil
	}
	return &racks{w: w, zone: w.rand("racks").IntN(zones)}
}

func rackName(zone int) string { return fmt.Sprint("zone-", zone%zones) }

// ofNode returns the rack of a node. Of four nodes, two share one.
func (r *racks) ofNode(id int) string {
	if r == nil {
		return ""
	}
	return rackName(id)
}

// option gives a client the consumer's rack, if the run has racks.
func (r *racks) option() kgo.Opt {
	if r == nil {
		return kgo.Rack("")
	}
	return kgo.Rack(rackName(r.zone))
}

func (r *racks) start() {
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	r.excuse()
	cl := r.w.client(append(r.w.load.from(kgo.NewOffset().AtStart()), r.option(), kgo.WithHooks(r))...)
	go func() {
		defer cl.Close()
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachPartition(r.got)
		}
	}()
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (r *racks) OnFetchBatchRead(b kgo.BrokerMetadata, _ string, p int32, _ kgo.FetchBatchMetrics) {
	r.mu.Lock()
	r.from[p] = int(b.NodeID)
	r.mu.Unlock()
	if leader := r.w.leaderOf(p); leader != 0 && leader != int(b.NodeID) {
		r.w.count("batches from followers", 1)
	}
}

// got checks that the consumer gets each record once and in order.
func (r *racks) got(tp kgo.FetchTopicPartition) {
	var lost *kgo.ErrDataLoss
	if errors.As(tp.Err, &lost) {
		r.w.fail("a consumer with a rack never goes back", "%v", lost)
	}
	p := tp.Partition
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range tp.Records {
		r.w.check.read(recordPosition{p, rec.Offset}, string(rec.Value))
		if rec.Offset < r.next[p] || rec.Offset > max(r.next[p], r.w.load.deletedTo(p)) {
			r.w.fail("a consumer with a rack gets each record once", "partition %d: offset %d after %d, from node %d",
				p, rec.Offset, r.next[p]-1, r.from[p])
		}
		if tp.HighWatermark <= rec.Offset {
			r.w.fail("records lie below the high watermark", "partition %d: %d at %d", p, rec.Offset, tp.HighWatermark)
		}
		r.next[p], r.since[p] = rec.Offset+1, time.Now()
	}
}

// excuse begins the consumer's wait anew, because a fault begins.
func (r *racks) excuse() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for p := range r.since {
		r.since[p] = time.Now()
	}
}

// step checks that the consumer does not wait for too long for an acknowledged record.
func (r *racks) step() {
	if r == nil || r.stop == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for p := range int32(partitions) {
		if r.next[p] >= r.w.load.endOf(p) || r.w.leaderOf(p) == 0 || r.waitsForStore(p) ||
			r.w.leaderLacks(p, max(r.next[p], r.w.load.deletedTo(p))) {
			r.since[p] = time.Now()
		} else if waited := time.Since(r.since[p]); waited > longestWait {
			r.w.fail("a consumer with a rack goes on", "partition %d: at offset %d for %v, last served by node %d", p,
				r.next[p], waited, r.from[p])
		}
	}
}

// waitsForStore reports whether the consumer's next record was offloaded to a store that answers no reads.
func (r *racks) waitsForStore(p int32) bool {
	if t := r.w.tiers; t == nil || (!t.store.has("store-hangs") && !t.store.has("store-down")) {
		return false
	}
	for _, n := range r.w.nodes {
		for _, replica := range n.replicas() {
			sm, ok := replica.StateMachine().(*partition.StateMachine)
			if spec := replica.Spec(); ok && spec.Topic == topic && spec.Partition == p && replica.IsLeader() {
				return r.next[p] < partition.New(replica, sm).LocalStartOffset()
			}
		}
	}
	return false
}

// leaderOf returns a node that leads a partition of the load, 0 if there is none.
func (w *world) leaderOf(p int32) int {
	for _, n := range w.nodes {
		for _, r := range n.replicas() {
			if spec := r.Spec(); spec.Topic == topic && spec.Partition == p && r.IsLeader() {
				return n.id
			}
		}
	}
	return 0
}

// follower returns a node that serves the consumer without leading the partition, nil if there is none.
func (r *racks) follower() *node {
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, id := range r.from {
		if id != 0 && id != r.w.leaderOf(int32(p)) {
			return r.w.nodes[id-1]
		}
	}
	return nil
}

// outage makes a follower fail in the repaired cluster, for as long as the consumer needs to go on without it. The
// planned faults end before that.
func (r *racks) outage() {
	if r == nil {
		return
	}
	n := r.follower()
	if !r.w.has("outage", outagesEvery) || n == nil {
		return
	}
	rng := r.w.rand("outage")
	kind := []string{"kill", "isolate", "hung-disk"}[rng.IntN(3)]
	f := &fault{w: r.w, kind: kind, node: n.id, n: rng.IntN(2), span: convergence}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	end := f.begin()
	r.w.count("outages of followers", 1)
	r.w.await("the consumer has left the follower", convergence, func() error {
		if r.follower() == n {
			return fmt.Errorf("node %d sent the last records", n.id)
		}
		return nil
	})
	end()
	r.w.load.mark()
	r.w.await("the follower is back", convergence, r.w.well)
}

// end waits until the consumer has all acknowledged records.
func (r *racks) end() {
	r.w.await("the consumer with a rack has all records", convergence, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		for p, next := range r.next {
			if end := r.w.load.endOf(int32(p)); next < end {
				return fmt.Errorf("partition %d: %d of %d", p, next, end)
			}
		}
		return nil
	})
	r.stop()
	r.stop = nil
}
