package tier

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/harness"
)

const (
	remoteReaders = 50
	// A measurement has so many windows, and takes the median of their p99. So one stall of the disk does not decide.
	windows = 7
	window  = 2 * time.Second
	// interval is the time between two records of the producer.
	interval = time.Millisecond
)

// besideRemoteReaders compares the delays of new records without remote readers and with them.
func besideRemoteReaders(t *testing.T, c *harness.Cluster, topic string, local map[int32]int64) {
	c.CreateTopic("new", 6)
	syscall.Sync() // the disk would still write the topic
	var acked, arrived delays
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	producer := c.Client(kgo.DefaultProduceTopic("new"), kgo.ProducerLinger(0))
	consumer := c.Client(kgo.ConsumeTopics("new"))
	clients.Go(func() { produce(ctx, t, producer, &acked) })
	clients.Go(func() {
		for ctx.Err() == nil {
			consumer.PollFetches(ctx).EachRecord(arrived.add)
		}
	})
	before := medianP99(&acked, &arrived)

	details, err := kadm.NewClient(producer).ListTopics(ctx, topic)
	testkit.NoErr(t, err)
	read := make([]atomic.Int64, remoteReaders)
	reading, endReading := context.WithCancel(ctx)
	defer endReading()
	for n := range remoteReaders {
		p := int32(n % partitions)
		r := remoteReader{
			leader: c.Client().Broker(int(details[topic].Partitions[p].Leader)), topic: details[topic], partition: p,
			end: local[p], bytes: &read[n],
		}
		clients.Go(func() { r.run(reading, t, r.end*int64(n)/remoteReaders) })
	}
	began := time.Now()
	during := medianP99(&acked, &arrived)
	all, least := int64(0), read[0].Load()
	for n := range read {
		all, least = all+read[n].Load(), min(least, read[n].Load())
	}
	seconds := time.Since(began).Seconds()
	// Work that is left from filling the topic may slow down the first measurement, which would flatter the ratio.
	endReading()
	for k, after := range medianP99(&acked, &arrived) {
		before[k] = min(before[k], after)
	}
	for k, who := range []string{"producers", "readers of new records"} {
		report("p99 of "+who+" beside 50 cold readers", "1.5 times", during[k] <= 1.5*before[k],
			"%.1f ms, without them %.1f ms: %.2f times", during[k], before[k], during[k]/before[k])
	}
	report("these cold readers", "each one gets records", least > 0, "%.0f MB/s, the slowest one %.1f MB/s",
		float64(all)/1e6/seconds, float64(least)/1e6/seconds)
}

// delays collects the ages of records, which have the time at which they were due.
type delays struct {
	mu     sync.Mutex
	millis []float64
}

func (d *delays) add(r *kgo.Record) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.millis = append(d.millis, float64(time.Now().UnixNano()-int64(binary.BigEndian.Uint64(r.Value)))/1e6)
}

// p99 returns that of the records since the last call. Without any, they all wait for longer than a window.
func (d *delays) p99() float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := append(d.millis, float64(window.Milliseconds()))
	d.millis = nil
	slices.Sort(all)
	return all[(len(all)-1)*99/100]
}

// medianP99 measures for each kind of delays. The first window does not count.
func medianP99(kinds ...*delays) (medians []float64) {
	each := make([][]float64, len(kinds))
	for range 1 + windows {
		time.Sleep(window)
		for k, d := range kinds {
			each[k] = append(each[k], d.p99())
		}
	}
	for _, all := range each {
		medians = append(medians, slices.Sorted(slices.Values(all[1:]))[windows/2])
	}
	return medians
}

// produce sends records at a fixed rate until ctx ends. A late start counts as a delay.
func produce(ctx context.Context, t *testing.T, cl *kgo.Client, acked *delays) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for due := time.Now(); task.Sleep(ctx, time.Until(due)) && ctx.Err() == nil; due = due.Add(interval) {
		value := make([]byte, 1024)
		binary.BigEndian.PutUint64(value, uint64(due.UnixNano()))
		waiting.Add(1)
		cl.Produce(t.Context(), &kgo.Record{Key: value[:8], Value: value}, func(r *kgo.Record, err error) {
			defer waiting.Done()
			acked.add(r)
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// produceToAll returns when each partition of a topic has taken a record.
func produceToAll(t *testing.T, cl *kgo.Client, topic string) {
	var all []*kgo.Record
	for p := range int32(partitions) {
		all = append(all, &kgo.Record{Topic: topic, Partition: p})
	}
	testkit.NoErr(t, cl.ProduceSync(t.Context(), all...).FirstErr())
}

// remoteReader reads the remote records of a partition again and again. It does not decode them, because it shares the
// processors with the nodes.
type remoteReader struct {
	leader    *kgo.Broker
	topic     kadm.TopicDetail
	partition int32
	end       int64
	bytes     *atomic.Int64
}

func (r remoteReader) run(ctx context.Context, t *testing.T, offset int64) {
	for {
		req, ask := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		req.MinBytes, req.MaxWaitMillis, req.SessionEpoch = 1, 500, -1
		ask.Partition, ask.FetchOffset, ask.PartitionMaxBytes = r.partition, offset, 1<<20
		req.Topics = []kmsg.FetchRequestTopic{
			{Topic: r.topic.Topic, TopicID: r.topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{ask}},
		}
		resp, err := req.RequestWith(ctx, r.leader)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		if err != nil {
			t.Error(err)
			return
		}
		batches := resp.Topics[0].Partitions[0].RecordBatches
		r.bytes.Add(int64(len(batches)))
		for h, err := record.Header(batches); err == nil; h, err = record.Header(batches) {
			offset, batches = h.NextOffset(), batches[h.Size():]
		}
		if offset >= r.end {
			offset = 0
		}
	}
}
