//go:build integration

package broker

import (
	"context"
	"encoding/binary"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// diskQueue is a device that takes so many bytes a second, one write after the other.
type diskQueue struct {
	rate int64
	// longest bounds the queue, unless it is 0.
	longest time.Duration

	mu     sync.Mutex
	freeAt time.Time
}

// add queues bytes, and returns the time until the device has stored all that it has got.
func (q *diskQueue) add(bytes int64) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	wait := max(time.Until(q.freeAt), 0) + time.Duration(bytes)*time.Second/time.Duration(q.rate)
	if q.longest > 0 {
		wait = min(wait, q.longest)
	}
	q.freeAt = time.Now().Add(wait)
	return wait
}

// watchDisk calls before ahead of each use of a node's disk, from its next start on.
func (c *trio) watchDisk(node int, before func(testkit.Op)) {
	c.Disk(node).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
	c.Node(node).FS = testkit.Watch(c.Disk(node), func(op testkit.Op) error {
		before(op)
		return nil
	})
}

// sendNumbered keeps two megabytes for topic t on their way until ctx ends, and returns the number of its records.
// Their keys count from 0.
func (c *trio) sendNumbered(ctx context.Context, producer byte) (sent uint32) {
	cl := c.client(1, kgo.ClientID("backfill-"+strconv.Itoa(int(producer))), kgo.MaxBufferedRecords(20),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(250_000))
	value := testkit.Noise(1, 100_000)
	for ; ctx.Err() == nil; sent++ {
		r := &kgo.Record{Topic: "t", Key: binary.BigEndian.AppendUint32([]byte{producer}, sent), Value: value}
		cl.Produce(c.t.Context(), r, func(_ *kgo.Record, err error) {
			if err != nil {
				c.t.Error(err)
			}
		})
	}
	if err := cl.Flush(c.t.Context()); err != nil {
		c.t.Error(err)
	}
	return sent
}

// wantNumbered checks that topic t has the records of each producer once, and in order.
func (c *trio) wantNumbered(sent []uint32) {
	cl := c.client(1, kgo.ConsumeTopics("t"))
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()

	next := make([]uint32, len(sent))
	for ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			producer, number := r.Key[0], binary.BigEndian.Uint32(r.Key[1:])
			if number != next[producer] {
				c.t.Fatalf("offset %d has record %d of %d, want %d", r.Offset, number, producer, next[producer])
			}
			next[producer]++
		})
	}
	if !slices.Equal(next, sent) {
		c.t.Errorf("the producers have sent %v records, and the topic has %v", sent, next)
	}
}

// startOnDisks starts three nodes whose disks take so many bytes a second, and so much longer for a sync.
func (c *trio) startOnDisks(rate int64, sync time.Duration) {
	for node := 1; node <= 3; node++ {
		c.config(node).Raftlog = config.Default().Raftlog
		disk := &diskQueue{rate: rate}
		c.watchDisk(node, func(op testkit.Op) {
			switch op.Kind {
			case testkit.OpWriteAt:
				disk.add(op.Size)
			case testkit.OpSyncData:
				time.Sleep(disk.add(0) + sync)
			}
		})
	}
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	testkit.Must(kadm.NewClient(c.client(1)).CreateTopics(c.t.Context(), 1, 3, nil, "t", "orders"))
}

func (c *trio) stopScheduling() {
	altered := testkit.Must(kadm.NewClient(c.client(1)).AlterBrokerConfigs(c.t.Context(),
		[]kadm.AlterConfig{{Name: "client.scheduling.enable", Value: new("false")}}))
	testkit.NoErr(c.t, altered[0].Err)
}

// medianOf sends records at fixed times, and returns their median latency.
func (c *trio) medianOf(topic string, bytes int, every, lasts time.Duration) time.Duration {
	cl := c.client(1, kgo.ClientID(topic), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	value, took := make([]byte, bytes), make([]time.Duration, lasts/every)
	var answers sync.WaitGroup
	for i := range took {
		began := time.Now()
		answers.Add(1)
		cl.Produce(c.t.Context(), &kgo.Record{Topic: topic, Value: value}, func(_ *kgo.Record, err error) {
			defer answers.Done()
			took[i] = time.Since(began)
			if err != nil {
				c.t.Error(err)
			}
		})
		time.Sleep(every)
	}
	answers.Wait()
	slices.Sort(took)
	return took[len(took)/2]
}

// TestQuietProducerBesideHeavyOnes: producers that fill the disks delay a quiet one by little, and keep their speed.
func TestQuietProducerBesideHeavyOnes(t *testing.T) {
	const lasts = 4 * time.Second
	run := func(scheduled bool) (quiet time.Duration, rate float64) {
		inVirtualTime(t, 3, func(t *testing.T, c *trio) {
			c.startOnDisks(20<<20, time.Millisecond)
			if !scheduled {
				c.stopScheduling()
			}

			ctx, cancel := context.WithTimeout(t.Context(), lasts)
			defer cancel()
			began, sent := time.Now(), make([]uint32, 6)
			var heavy sync.WaitGroup
			for i := range sent {
				heavy.Go(func() { sent[i] = c.sendNumbered(ctx, byte(i)) })
			}
			quiet = c.medianOf("orders", 0, 10*time.Millisecond, lasts)
			heavy.Wait()
			for _, n := range sent {
				rate += float64(n) / time.Since(began).Seconds()
			}
			c.wantNumbered(sent)
		})
		t.Logf("scheduled: %v; the quiet median is %v beside %.0f records a second", scheduled, quiet, rate)
		return quiet, rate
	}

	// The heavy writes in flight take 600 ms. By chance they reach the disk in one round or in several, so the ratio of
	// two runs varies. But a step is at most an eighth of them.
	const twoSteps = 2 * 600 * time.Millisecond / 8
	quiet, rate := run(true)
	if quietWithout, rateWithout := run(false); quiet > twoSteps || quietWithout < twoSteps || rate < 0.9*rateWithout {
		t.Error("the scheduler gains too little, or costs too much")
	}
}

// TestHeartbeatSlowsNoProducer: on a disk with slow syncs, a producer below its capacity keeps its latency.
func TestHeartbeatSlowsNoProducer(t *testing.T) {
	const lasts = 6 * time.Second
	run := func(heartbeat bool) (median time.Duration) {
		inVirtualTime(t, 3, func(_ *testing.T, c *trio) {
			c.startOnDisks(40<<20, 20*time.Millisecond)
			var quiet sync.WaitGroup
			if heartbeat {
				quiet.Go(func() { c.medianOf("orders", 0, 200*time.Millisecond, lasts) })
			}
			median = c.medianOf("t", 120_000, 10*time.Millisecond, lasts)
			quiet.Wait()
		})
		return median
	}

	if beside, alone := run(true), run(false); beside > alone*5/4 {
		t.Errorf("the median is %v beside a heartbeat, and %v alone", beside, alone)
	}
}
