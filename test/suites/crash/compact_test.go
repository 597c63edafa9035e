//go:build integration

package crash

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

// keyWriter writes the numbers 1, 2, 3 and so on to a few keys in turn. Each seventh record is a tombstone.
type keyWriter struct {
	c *cluster

	mu sync.Mutex
	// n is the last number sent, acked the last acknowledged one.
	n, acked int
	// latest has the last acknowledged number of each key. It is replaced, never changed.
	latest map[string]int
}

// writerKeys is no multiple of 7, so that every key gets values and tombstones.
const writerKeys = 9

// deletes reports whether the record of a number is a tombstone.
func deletes(number int) bool { return number%7 == 0 }

func (k *keyWriter) promised() promise {
	k.mu.Lock()
	defer k.mu.Unlock()
	return promise{version: k.acked, member: true, keys: k.latest, begun: k.n}
}

// write writes n records, one after the other.
func (k *keyWriter) write(n int) {
	t := k.c.t
	t.Helper()
	cl := k.c.client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), settle)
	defer cancel()
	for range n {
		k.mu.Lock()
		k.n++
		number := k.n
		k.mu.Unlock()
		key := number % writerKeys
		r := &kgo.Record{Partition: int32(key % partitions), Key: []byte(strconv.Itoa(key))}
		if !deletes(number) {
			r.Value = fmt.Appendf(nil, "%d %s", number, strings.Repeat("chronik ", 20))
		}
		must(t, cl.ProduceSync(ctx, r).FirstErr())
		k.mu.Lock()
		k.latest = maps.Clone(k.latest)
		k.latest[string(r.Key)], k.acked = number, number
		k.mu.Unlock()
	}
}

// compact runs a pass over all partitions.
func (c *cluster) compact() {
	c.t.Helper()
	c.eventually("a pass", func() error { return c.post(0, "/v1/topics/"+topic+"/compact?wait=true", nil) })
}

// keys reads the topic from its start and returns the last number of each key, without deleted ones.
func (c *cluster) keys() map[string]int {
	c.t.Helper()
	ends := c.listed(func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
		cl := c.client()
		defer cl.Close()
		return kadm.NewClient(cl).ListEndOffsets(ctx, topics...)
	})
	left := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition] = o.Offset
		}
	})
	cl := c.client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), settle)
	defer cancel()
	got := map[string]int{}
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		must(c.t, ctx.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
			number, _, _ := strings.Cut(string(r.Value), " ")
			got[string(r.Key)], _ = strconv.Atoi(number)
			if r.Value == nil {
				delete(got, string(r.Key))
			}
		})
	}
	return got
}

// compactionStory runs passes over a topic.
func compactionStory(t *testing.T, tune func(*disk)) *walk {
	t.Helper()
	c := newClusterOf(t, 1, tune)
	c.startAll()
	c.createTopic(true)
	cl := c.client()
	compacted, retention, size := "compact", "0", "2048"
	_, err := kadm.NewClient(cl).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "cleanup.policy", Value: &compacted},
		{Name: "delete.retention.ms", Value: &retention},
		{Name: "segment.bytes", Value: &size},
	}, topic)
	must(t, err)
	cl.Close()
	k := &keyWriter{c: c, latest: map[string]int{}}
	w := &walk{t: t, power: c.power, disks: func() []*disk { return c.disks }, promised: k.promised, check: readable}
	w.begins(true)
	defer w.finish()
	rounds := 4
	if long {
		rounds *= 5
	}
	for range rounds {
		k.write(60)
		c.compact()
	}
	w.finish()
	c.stopAll()
	return w
}

// TestLongEveryStepOfCompaction cuts the power at every change of a node's disk while passes run. Then it starts a node
// from a moment of each kind: the last value of each key is there, no deleted one is, and the next pass works.
func TestLongEveryStepOfCompaction(t *testing.T) {
	testkit.Long(t)
	w := walked(t, "compaction")
	if w.points["segment.replace"] == 0 {
		t.Error("no pass has replaced a segment")
	}
	for _, s := range w.kept {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			c := newClusterOf(t, 1, nil)
			c.replace(s.left)
			c.startAll()
			keysHold(t, s, c.keys())
			c.compact()
			keysHold(t, s, c.keys())
			c.stopAll()
		})
	}
}

// keysHold compares the values of a reader with the promise at the cut. Records that were written while the power was
// cut may be there, too.
func keysHold(t *testing.T, s shot, got map[string]int) {
	t.Helper()
	for key, n := range s.keys {
		var may []int
		for ; n <= s.begun; n += writerKeys {
			if deletes(n) {
				may = append(may, 0)
			} else {
				may = append(may, n)
			}
		}
		if !slices.Contains(may, got[key]) {
			t.Errorf("%v: key %s has %d, acknowledged or written later were %v", s, key, got[key], may)
		}
	}
}
