//go:build long

package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/check"
)

const (
	changesTopic      = "changes"
	changesPartitions = 2
	// Each round of changes has its own keys, and deletes them in the end.
	changesEach = 500
	keysEach    = 50
	// tombstonesStay is delete.retention.ms. Only a reader that needs less time must see each deletion.
	tombstonesStay = 5 * time.Second
)

// changes writes a compacted topic and reads it again and again, from its start to its end. A deleted key never comes
// back, and the last value of each key stays.
type changes struct {
	e      *env
	cl     *kgo.Client
	cancel context.CancelFunc
	wg     sync.WaitGroup
	acked  atomic.Int64 // all records below this number are acknowledged
	looks  atomic.Int64
}

// change returns the key of record n, and whether the record deletes it. The first key of each round is never written
// again.
func change(n int) (key string, deletes bool) {
	round, i := n/changesEach, n%changesEach
	if i == 0 {
		return fmt.Sprintf("kept-%d", round), false
	}
	return fmt.Sprintf("%d-%d", round, i%keysEach), i >= changesEach-keysEach
}

func changeRecord(n int) *kgo.Record {
	key, deletes := change(n)
	r := &kgo.Record{
		Partition: int32(n % changesPartitions),
		Key:       []byte(key),
		Headers:   []kgo.RecordHeader{{Key: "number", Value: fmt.Append(nil, n)}},
	}
	if !deletes {
		r.Value = []byte(key + strings.Repeat(".", 100))
	}
	return r
}

func startChanges(e *env, segmentBytes int) *changes {
	e.t.Helper()
	e.c.CreateTopic(changesTopic, changesPartitions, "cleanup.policy=compact", fmt.Sprint("segment.bytes=", segmentBytes),
		"min.cleanable.dirty.ratio=0.01",
		fmt.Sprintf("delete.retention.ms=%d", tombstonesStay.Milliseconds()))
	ctx, cancel := context.WithCancel(context.Background())
	c := &changes{e: e, cancel: cancel}
	e.t.Cleanup(func() { cancel(); c.wg.Wait() }) // after the client is closed
	c.cl = e.c.Client(kgo.DefaultProduceTopic(changesTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProduceRequestTimeout(time.Second), kgo.RequestTimeoutOverhead(time.Second))
	c.wg.Go(func() { c.write(ctx) })
	c.wg.Go(func() {
		for ctx.Err() == nil {
			_, _ = c.look(ctx) // no answer is promised while a nemesis is active
			select {
			case <-ctx.Done():
			case <-time.After(500 * time.Millisecond):
			}
		}
	})
	return c
}

func (c *changes) write(ctx context.Context) {
	batch := make([]*kgo.Record, 20)
	for n := 0; ctx.Err() == nil; n += len(batch) {
		for i := range batch {
			batch[i] = changeRecord(n + i)
		}
		if err := c.cl.ProduceSync(context.Background(), batch...).FirstErr(); err != nil {
			if !c.e.t.Failed() {
				c.e.t.Errorf("produce to %s: %v", changesTopic, err)
			}
			return
		}
		c.acked.Add(int64(len(batch)))
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// look reads the topic and reports violations. It returns the number of records that the topic has.
func (c *changes) look(ctx context.Context) (records int, err error) {
	ctx, cancel := context.WithTimeout(ctx, tombstonesStay)
	defer cancel()
	acked := int(c.acked.Load())
	last, records, err := c.read(ctx)
	if err != nil {
		return 0, err
	}
	c.looks.Add(1)
	c.e.l.violate(judgeChanges(acked, last)...)
	return records, nil
}

// read reads the topic from its start to its present end. It returns the number of each key's last record.
func (c *changes) read(ctx context.Context) (last map[string]int, records int, err error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.e.c.Bootstrap()...), kgo.DialTimeout(time.Second),
		kgo.MetadataMinAge(50*time.Millisecond),
		kgo.ConsumeTopics(changesTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		return nil, 0, err
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, changesTopic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, 0, err
	}
	last = map[string]int{}
	var next [changesPartitions]int64
	behind := func() bool {
		for p := range int32(changesPartitions) {
			if next[p] < ends[changesTopic][p].Offset {
				return true
			}
		}
		return false
	}
	for behind() {
		fs := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, 0, ctx.Err()
		}
		fs.EachRecord(func(r *kgo.Record) {
			next[r.Partition] = r.Offset + 1
			records++
			n := check.Foreign
			if _, err := fmt.Sscan(string(r.Headers[0].Value), &n); err != nil || !sameChange(r, n) {
				c.e.l.violate(check.Violation{
					Kind:  check.Divergent,
					Place: changesTopic,
					What: fmt.Sprintf("offset %d of partition %d has %q: %.20q", r.Offset, r.Partition, r.Key,
						r.Value),
				})
			}
			last[string(r.Key)] = n
		})
	}
	return last, records, nil
}

func sameChange(r *kgo.Record, n int) bool {
	want := changeRecord(n)
	return want.Partition == r.Partition && string(want.Key) == string(r.Key) &&
		string(want.Value) == string(r.Value) && (want.Value == nil) == (r.Value == nil)
}

// judgeChanges compares the last record of each key, as a reader saw it, with the records that were acknowledged before
// it began.
func judgeChanges(acked int, last map[string]int) (found []check.Violation) {
	want := map[string]int{}
	for n := range acked {
		key, _ := change(n)
		want[key] = n
	}
	add := func(kind check.Kind, format string, args ...any) {
		found = append(found, check.Violation{Kind: kind, Place: changesTopic, What: fmt.Sprintf(format, args...)})
	}
	for key, n := range want {
		got, there := last[key]
		_, deleted := change(n)
		switch {
		case there && got >= n, !there && deleted:
		case deleted:
			add(check.Divergent, "key %s was deleted by record %d and is back with record %d", key, n, got)
		case there:
			add(check.Lost, "key %s has record %d instead of %d", key, got, n)
		default:
			add(check.Lost, "key %s, last written by record %d, is not there", key, n)
		}
	}
	return found[:min(len(found), 10)]
}

// finish stops the writer, waits until most records are removed, and checks what is left.
func (c *changes) finish() {
	c.e.t.Helper()
	c.cancel()
	c.wg.Wait()
	acked, left := int(c.acked.Load()), 0
	c.e.c.Eventually(30*time.Second, "most records of deleted keys are removed", func() (err error) {
		if left, err = c.look(context.Background()); err == nil && left > acked/2 {
			err = fmt.Errorf("%d of %d records are left", left, acked)
		}
		return err
	})
	for p := range changesPartitions {
		c.e.c.Eventually(30*time.Second, "digests are equal", func() error {
			return c.e.c.DigestsEqual(changesTopic, p, int64(acked/changesPartitions))
		})
	}
	c.e.t.Logf("%d of %d records of the compacted topic are left; it was read %d times", left, acked, c.looks.Load())
}

// TestChangesAreJudged checks that a deleted key that is back, an old value and a missing value are found.
func TestChangesAreJudged(t *testing.T) {
	const acked = 2*changesEach + 200
	whole, compacted := map[string]int{}, map[string]int{}
	for n := range acked {
		key, deletes := change(n)
		whole[key], compacted[key] = n, n
		if deletes {
			delete(compacted, key)
		}
	}
	for name, last := range map[string]map[string]int{"whole": whole, "compacted": compacted} {
		if found := judgeChanges(acked, last); len(found) > 0 {
			t.Errorf("%s: %v", name, found)
		}
	}
	for key, n := range map[string]int{"0-7": 7, "2-7": 2*changesEach + 7, "kept-1": -1} {
		last := map[string]int{key: n}
		for other, n := range compacted {
			if other != key {
				last[other] = n
			}
		}
		if n < 0 {
			delete(last, key)
		}
		if found := judgeChanges(acked, last); len(found) != 1 ||
			!slices.ContainsFunc(found, func(v check.Violation) bool { return strings.Contains(v.What, "key "+key) }) {
			t.Errorf("%s: %v", key, found)
		}
	}
}
