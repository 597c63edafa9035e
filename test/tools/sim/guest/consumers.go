//go:build integration

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/coordinator/group/nextgen"
)

const (
	consumersEvery = 10 // seeds
	consumersGroup = "consumers"
	// emptyTopic adds partitions, so that each new member takes some from the others.
	emptyTopic, emptyPartitions = "empty", 3
	// session is the session timeout of all members.
	session = 45 * time.Second
)

// consumers is a consumer group with the protocol of KIP-848, whose members come and go. One is static. In half of the
// runs, some use the classic protocol, so that the group changes its protocol.
type consumers struct {
	*crew
	offsets *committer
	mixed   bool

	mu     sync.Mutex
	owners map[assigned]owner
}

type assigned struct {
	topic     string
	partition int32
}

func listOf(byTopic map[string][]int32) (all []assigned) {
	for name, numbers := range byTopic {
		for _, p := range numbers {
			all = append(all, assigned{name, p})
		}
	}
	return all
}

// owner is a member that believes to have a partition.
type owner struct {
	*program
	name  string
	since time.Time
}

// newConsumers returns nil if the run has no such group.
func newConsumers(w *world) *consumers {
	if !w.has("consumers", consumersEvery) {
		return nil
	}
	return &consumers{
		crew: newCrew(w), offsets: newCommitter(w, consumersGroup), mixed: w.has("classic", 2),
		owners: map[assigned]owner{},
	}
}

func (c *consumers) start() {
	go c.offsets.watch(c.ctx)
	for i, crashes := range []int{2, crashEvery, crashEvery} {
		name := fmt.Sprint("consumer-", i)
		c.repeat(name, crashes, func(ctx context.Context, p *program, rng *rand.Rand) {
			opts := c.options(p, name)
			if i == 0 {
				opts = append(opts, kgo.InstanceID(name))
			}
			if !c.mixed || rng.IntN(2) == 0 {
				opts = append(opts, kgo.ServerSideBalancer())
			}
			cl := p.client(opts...)
			c.offsets.consume(ctx, cl)
			cl.CloseAllowingRebalance()
		})
	}
}

func (c *consumers) options(p *program, name string) []kgo.Opt {
	type partitions = map[string][]int32
	gone := func(_ context.Context, _ *kgo.Client, all partitions) { c.release(p, listOf(all)) }
	return []kgo.Opt{
		kgo.ClientID(name), kgo.ConsumerGroup(consumersGroup), kgo.ConsumeTopics(topic, emptyTopic),
		kgo.DisableAutoCommit(),
		kgo.SessionTimeout(session), kgo.HeartbeatInterval(500 * time.Millisecond), kgo.BlockRebalanceOnPoll(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(time.Second), c.w.racks.option(),
		kgo.OnPartitionsRevoked(gone), kgo.OnPartitionsLost(gone),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, all partitions) {
			c.take(owner{p, name, time.Now()}, listOf(all))
		}),
	}
}

// take checks that no other member whose session lives has these partitions.
func (c *consumers) take(o owner, all []assigned) {
	if o.hasCrashed() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range all {
		was, ok := c.owners[p]
		if ok && was.program != o.program && !was.hasCrashed() && time.Since(was.since) < session {
			c.w.fail("one member reads a partition", "%s gets %v, which %s has had for %v", o.name, p,
				was.name, time.Since(was.since))
		}
		c.owners[p] = o
		c.w.count("partitions assigned", 1)
	}
}

func (c *consumers) release(from *program, all []assigned) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range all {
		if c.owners[p].program == from {
			delete(c.owners, p)
		}
	}
}

// step checks the group as its coordinators have it.
func (c *consumers) step() {
	if c == nil {
		return
	}
	for _, s := range c.w.shards() {
		if g, _ := s.NextGenGroup(consumersGroup); g != nil {
			c.w.checkEpochs(s, g)
			c.checkOwners(s, g)
		}
	}
}

// checkEpochs checks that no member is ahead of the target, and the target not ahead of the group.
func (w *world) checkEpochs(s shard, g *nextgen.Group) {
	w.count(fmt.Sprintf("states of %s groups checked", g.Kind), 1)
	for _, m := range g.Members {
		if m.Epoch > g.AssignmentEpoch || g.AssignmentEpoch > g.Epoch {
			w.fail("member ≤ target ≤ group epoch", "node %d: %+v in %+v", s.node, m, g.Head)
		}
	}
}

func (c *consumers) checkOwners(s shard, g *nextgen.Group) {
	owners := map[nextgen.Partition]*nextgen.Member{}
	for _, m := range g.Members {
		for _, p := range append(nextgen.Partitions(m.Assigned), nextgen.Partitions(m.Revoking)...) {
			if other := owners[p]; other != nil {
				c.w.fail("a partition has one owner", "node %d: %+v and %+v", s.node, other, m)
			}
			owners[p] = m
		}
	}
}

// end waits until the group has committed all acknowledged records.
func (c *consumers) end() {
	c.w.await("the consumer group has all records", convergence, func() error {
		for p := range int32(partitions) {
			if at, end := c.offsets.at(p), c.w.load.endOf(p); at < end {
				return fmt.Errorf("partition %d: %d of %d", p, at, end)
			}
		}
		return nil
	})
	c.finish()
}
