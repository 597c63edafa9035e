package mirror_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
)

// numberedProducer writes numbered records to both partitions of "orders", and does not wait for the answers.
type numberedProducer struct {
	name string

	mu      sync.Mutex
	values  [2][]string
	errs    []error
	slowest time.Duration
}

// run writes until stopped is true. It begins with the source, and restarts with the new cluster when moves is true.
func (p *numberedProducer) run(source, here *kgo.Client, moves, stopped func() bool) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	client := source
	for n := 0; !stopped() && ctx.Err() == nil; n++ {
		if client == source && moves() {
			_ = source.Flush(ctx) // each record gets the error
			client = here
		}
		value, began := fmt.Sprint(p.name, n), time.Now()
		p.values[n%2] = append(p.values[n%2], value)
		record := &kgo.Record{Topic: "orders", Partition: int32(n % 2), Value: []byte(value)}
		client.Produce(ctx, record, func(_ *kgo.Record, err error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.slowest = max(p.slowest, time.Since(began))
			if err != nil {
				p.errs = append(p.errs, err)
			}
		})
		time.Sleep(200 * time.Millisecond)
	}
	_ = client.Flush(ctx) // each record gets the error
}

// startProducers starts idempotent producers. The result stops them, checks that each record is here once and in its
// order, and returns the longest wait for an answer.
func (x *takeover) startProducers(n int, moves func() bool) (stop func() time.Duration) {
	var all []*numberedProducer
	var running sync.WaitGroup
	var stopped atomic.Bool
	opts := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0)}
	for i := range n {
		p := &numberedProducer{name: fmt.Sprintf("p%d-", i)}
		source, here := x.r.Client(x.old.Addrs(), opts...), x.Client(opts...)
		all = append(all, p)
		running.Go(func() { p.run(source, here, moves, stopped.Load) })
	}
	halt := func() {
		stopped.Store(true)
		running.Wait()
	}
	x.t.Cleanup(halt)
	return func() (slowest time.Duration) {
		x.t.Helper()
		halt()
		for partition := range int32(2) {
			values := x.values("orders", partition)
			for _, p := range all {
				ofOthers := func(value string) bool { return !strings.HasPrefix(value, p.name) }
				got := slices.DeleteFunc(slices.Clone(values), ofOthers)
				if want := p.values[partition]; !slices.Equal(got, want) || len(p.errs) > 0 {
					x.t.Fatalf("partition %d has\n%q, want\n%q\nerrors: %v", partition, got, want, p.errs)
				}
				slowest = max(slowest, p.slowest)
			}
		}
		return slowest
	}
}

func TestProducersMoveDuringCrashes(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			takeoverOptions{nodes: 3, partitions: 2, forward: seed%2 == 1}.run(t, func(x *takeover) {
				random := rand.New(rand.NewPCG(seed, 0))
				var moves atomic.Bool
				stop := x.startProducers(3, moves.Load)
				time.Sleep(2 * time.Second)
				x.do("promote", "topic=orders")
				time.AfterFunc(time.Duration(1000+random.IntN(5000))*time.Millisecond, func() { moves.Store(true) })
				for range 4 {
					time.Sleep(time.Duration(random.IntN(14_000)) * time.Millisecond)
					x.disturb(random)
				}
				x.await("orders", api.MirrorStatePromoted)
				time.Sleep(time.Second)
				stop()
			})
		})
	}
}

// disturb causes one fault, and repairs it.
func (x *takeover) disturb(random *rand.Rand) {
	x.t.Helper()
	ids, pause := []int{1 + random.IntN(3)}, time.Duration(random.IntN(5000))*time.Millisecond
	switch random.IntN(5) {
	case 0:
		x.orders.Partition(random.Int32N(2)).MoveLeader(1 + random.Int32N(2))
		return
	case 1:
		x.isolate(ids[0], x.r.Net.Hang)
		time.Sleep(2 * pause)
		x.isolate(ids[0], x.r.Net.Heal)
		return
	case 2:
		ids = x.Running()
	}
	x.Crash(ids...)
	time.Sleep(pause)
	x.Start(ids...)
	x.AwaitReady()
}
