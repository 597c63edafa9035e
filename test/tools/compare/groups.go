//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	rebalanceNew     = "100 members, 300 partitions"
	rebalanceClassic = "the same, but Kafka with the classic protocol"

	allJoin   = "all join"
	oneJoins  = "one joins"
	oneLeaves = "one leaves"

	groupMembers    = 100
	groupPartitions = 300
)

func groups(ctx context.Context, b *bench, p peer) error {
	if p.name() == "nats" {
		b.skip(p, "groups", "it has none")
		return nil
	}
	if b.wants(largeGroup) && isChronik(p) {
		if err := b.with(ctx, p, 1, func(c *cluster) error { return b.memoryOfGroup(ctx, c) }); err != nil {
			return err
		}
	}
	if !b.wants(rebalanceNew) && !b.wants(manyGroups) {
		return nil
	}
	return b.with(ctx, p, 3, func(c *cluster) error {
		if err := b.rebalances(ctx, c); err != nil {
			return err
		}
		return b.crowd(ctx, c)
	})
}

// await repeats f until it returns nil.
func await(ctx context.Context, every time.Duration, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := f()
		if err == nil {
			return nil
		}
		if wait := pause(ctx, every); wait != nil {
			return errors.Join(err, wait)
		}
	}
}

// team is a consumer group of real clients, as their callbacks show it.
type team struct {
	seeds   []string
	name    string
	classic bool
	clients []*kgo.Client

	mu  sync.Mutex
	has map[*kgo.Client]map[int32]bool
}

func (t *team) changes(owns bool) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, cl *kgo.Client, topics map[string][]int32) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.has[cl] == nil {
			t.has[cl] = map[int32]bool{}
		}
		for _, p := range topics["bench"] {
			if owns {
				t.has[cl][p] = true
			} else {
				delete(t.has[cl], p)
			}
		}
	}
}

// resize starts or closes members until there are n, and returns the time until they have equal shares.
func (t *team) resize(ctx context.Context, n int) (seconds float64, err error) {
	opts := []kgo.Opt{
		kgo.ConsumerGroup(t.name), kgo.ConsumeTopics("bench"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		kgo.OnPartitionsAssigned(t.changes(true)), kgo.OnPartitionsRevoked(t.changes(false)),
		kgo.OnPartitionsLost(t.changes(false)), kgo.DisableClientMetrics(),
	}
	if !t.classic {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	began := time.Now()
	for len(t.clients) < n {
		cl, err := client(t.seeds, opts...)
		if err != nil {
			return 0, err
		}
		t.clients = append(t.clients, cl)
	}
	var closing sync.WaitGroup
	defer closing.Wait()
	for len(t.clients) > n {
		closing.Go(t.clients[0].Close)
		t.clients = t.clients[1:]
	}
	if n > 0 {
		err = await(ctx, 2*time.Millisecond, t.balanced)
	}
	return time.Since(began).Seconds(), err
}

// balanced returns nil if each partition has one owner, and no member has two more than another.
func (t *team) balanced() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	owners := make([]int, groupPartitions)
	least := groupPartitions / len(t.clients)
	for _, cl := range t.clients {
		if n := len(t.has[cl]); n < least || n > least+1 {
			return fmt.Errorf("a member has %d partitions", n)
		}
		for p := range t.has[cl] {
			owners[p]++
		}
	}
	if p := slices.IndexFunc(owners, func(n int) bool { return n != 1 }); p >= 0 {
		return fmt.Errorf("partition %d has %d owners", p, owners[p])
	}
	return nil
}

// measure returns the seconds by metric. One member joins and leaves twice, after pauses of different lengths, because
// the heartbeats of the others began at the same time.
func (t *team) measure(ctx context.Context) (took map[string]float64, err error) {
	took = map[string]float64{}
	if took[allJoin], err = t.resize(ctx, groupMembers); err != nil {
		return nil, err
	}
	for _, rest := range []time.Duration{1300 * time.Millisecond, 2600 * time.Millisecond} {
		for i, metric := range []string{oneJoins, oneLeaves} {
			if err := pause(ctx, rest); err != nil {
				return nil, err
			}
			seconds, err := t.resize(ctx, groupMembers+1-i)
			if err != nil {
				return nil, err
			}
			took[metric] += seconds / 2
		}
	}
	return took, t.checkType(ctx)
}

// checkType is needed because the client takes the classic protocol if the server refuses the new one.
func (t *team) checkType(ctx context.Context) error {
	listed, err := kadm.NewClient(t.clients[0]).ListGroupsByType(ctx, []string{"classic"})
	if _, classic := listed[t.name]; err == nil && classic != t.classic {
		return fmt.Errorf("the group %s has the wrong protocol", t.name)
	}
	return err
}

func (b *bench) rebalances(ctx context.Context, c *cluster) error {
	if !b.wants(rebalanceNew) {
		return nil
	}
	if err := createTopics(ctx, c, groupPartitions, "bench"); err != nil {
		return err
	}
	run := func(name string, classic bool, f func(*team) error) error {
		t := &team{seeds: c.seeds(), name: name, classic: classic, has: map[*kgo.Client]map[int32]bool{}}
		err := f(t)
		_, closed := t.resize(ctx, 0)
		return errors.Join(err, closed)
	}
	note := func(workloads ...string) func(*team) error {
		return func(t *team) error {
			took, err := t.measure(ctx)
			if err != nil {
				return fmt.Errorf("group %s: %w", t.name, err)
			}
			for _, workload := range workloads {
				for _, metric := range []string{allJoin, oneJoins, oneLeaves} {
					b.note(c.peer, workload, metric, "s", took[metric])
				}
			}
			return nil
		}
	}
	// The first group waits until the coordinators exist.
	if err := run("warm-up", false, func(t *team) error { _, err := t.resize(ctx, 1); return err }); err != nil {
		return err
	}
	if isChronik(c.peer) {
		return run("new", false, note(rebalanceNew, rebalanceClassic))
	}
	return errors.Join(run("classic", true, note(rebalanceClassic)), run("new", false, note(rebalanceNew)))
}
