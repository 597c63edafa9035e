//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	growthEvery = 10 // seeds
	// queue is the topic that grows, and also the name of its share group.
	queue = "queue"
	// newJobs is the number of records in the new partition.
	newJobs = 5
)

// growth is a share group with default settings, whose topic gets a second partition while faults are active. The group
// must get all records of that partition, also those that were written before a member fetched from it.
type growth struct {
	*crew

	mu sync.Mutex
	// got are the values that members have received.
	got map[string]bool
}

// newGrowth returns nil if the run has no such group.
func newGrowth(w *world) *growth {
	if !w.has("growth", growthEvery) {
		return nil
	}
	return &growth{crew: newCrew(w), got: map[string]bool{}}
}

func (g *growth) producer() *kgo.Client {
	return g.w.client(kgo.DefaultProduceTopic(queue), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProduceRequestTimeout(2*time.Second), kgo.AlwaysRetryEOF())
}

// prepare creates the topic, and lets the group read from its first partition.
func (g *growth) prepare() bool {
	if !g.w.load.create(queue, 1, nil) {
		return false
	}
	cl := g.producer()
	defer cl.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	g.wg.Go(func() { g.work(ctx, &program{w: g.w}, nil) })
	return g.w.await("the share group reads its topic", convergence, func() error {
		cl.Produce(ctx, kgo.StringRecord("old"), nil)
		return g.received("old")
	})
}

func (g *growth) start() {
	g.repeat("worker of the queue", crashEvery, g.work)
	g.w.load.wg.Go(g.grow)
}

// work is the life of a member. It accepts all records.
func (g *growth) work(ctx context.Context, p *program, _ *rand.Rand) {
	cl := p.client(kgo.ShareGroup(queue), kgo.ConsumeTopics(queue), kgo.FetchMaxWait(500*time.Millisecond))
	defer cl.Close()
	for ctx.Err() == nil {
		for _, r := range cl.PollFetches(ctx).Records() {
			g.mu.Lock()
			g.got[string(r.Value)] = true
			g.mu.Unlock()
			r.Ack(kgo.AckAccept)
		}
	}
}

// grow adds the partition at a random time, and writes to it at once.
func (g *growth) grow() {
	time.Sleep(time.Duration(g.w.rand("time of the growth").IntN(g.w.opt.steps)) * step)
	cl := g.producer()
	defer cl.Close()
	for ; ; time.Sleep(5 * step) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		done, err := kadm.NewClient(cl).UpdatePartitions(ctx, 2, queue)
		cancel()
		// An earlier request may have added it, although its answer was lost.
		if err = errors.Join(err, done.Error()); err == nil || errors.Is(err, kerr.InvalidPartitions) {
			break
		}
	}
	for n := 0; n < newJobs; {
		r := &kgo.Record{Partition: 1, Value: fmt.Append(nil, n)}
		if cl.ProduceSync(context.Background(), r).FirstErr() == nil {
			n++
			continue
		}
		cl.ForceMetadataRefresh() // the node that has answered may not have known the partition yet
		time.Sleep(5 * step)
	}
}

func (g *growth) received(value string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.got[value] {
		return fmt.Errorf("no member has got the record %q", value)
	}
	return nil
}

// end waits until the group has got all records of the new partition.
func (g *growth) end() {
	g.w.await("the share group has the records of the new partition", convergence, func() (err error) {
		for n := range newJobs {
			err = errors.Join(err, g.received(fmt.Sprint(n)))
		}
		return err
	})
	g.finish()
	g.w.count("partitions added under a share group", 1)
}
