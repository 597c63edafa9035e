//go:build integration

package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// firstBatches is the number of batches that each partition has before the first turn. They fill some segments.
	firstBatches = 8
	trickleEvery = 400 * time.Millisecond
)

var lightTopics = []string{topic, keys}

// lightLoad writes the few records of the part signals, to the load's topic and to the compacted one.
type lightLoad struct {
	w       *world
	client  *kgo.Client
	written int
}

// prepare creates the topics, and gives them their first records.
func (l *lightLoad) prepare() bool {
	w, compact := l.w, map[string]string{"cleanup.policy": "compact"}
	if !w.load.create(topic, partitions, nil) || !w.load.create(keys, 1, compact) {
		return false
	}

	l.client = w.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite(),
		kgo.ProduceRequestTimeout(time.Second), kgo.RetryBackoffFn(func(int) time.Duration { return trickleEvery }))
	for range firstBatches {
		if err := l.write(convergence, append(l.keyedRecords(), l.record(topic, 0), l.record(topic, 1))...); err != nil {
			w.fail("converges", "the first records are not written: %v", err)
			return false
		}
	}
	return w.await("an offset is committed", convergence, l.commit)
}

// commit gives the cluster the Raft group of a coordinator.
func (l *lightLoad) commit() error {
	cl := l.w.client()
	defer cl.Close()

	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 1, -1)
	return kadm.NewClient(cl).CommitAllOffsets(context.Background(), groupName, offsets)
}

// record returns a record with a key of its own, so compaction keeps it.
func (l *lightLoad) record(topic string, p int32) *kgo.Record {
	l.written++
	r := kgo.KeyStringRecord(fmt.Sprint(onceKey, l.written), fmt.Sprint(l.written, strings.Repeat(" chronik", 80)))
	r.Topic, r.Partition = topic, p
	return r
}

// keyedRecords returns one record that stays, and one that gives the next compaction something to remove.
func (l *lightLoad) keyedRecords() []*kgo.Record {
	return []*kgo.Record{l.record(keys, 0), {Topic: keys, Key: []byte("again"), Value: []byte("replaced")}}
}

// write produces records, and gives the acknowledged ones that must stay to the count of copies.
func (l *lightLoad) write(limit time.Duration, records ...*kgo.Record) error {
	ctx, cancel := context.WithTimeout(l.w.load.ctx, limit)
	defer cancel()

	results := l.client.ProduceSync(ctx, records...)
	for _, res := range results {
		switch r := res.Record; {
		case res.Err != nil:
		case r.Topic == topic:
			l.w.load.ack("light", recordPosition{r.Partition, r.Offset}, string(r.Value))
		case strings.HasPrefix(string(r.Key), onceKey):
			l.w.check.copies.follow(r)
		}
	}
	return results.FirstErr()
}

// trickle writes to one partition until the load ends. The other one stays idle.
func (l *lightLoad) trickle() {
	for ; l.w.load.ctx.Err() == nil; time.Sleep(trickleEvery) {
		_ = l.write(2*time.Second, l.record(topic, watched)) // it may fail while faults are active
	}
}
