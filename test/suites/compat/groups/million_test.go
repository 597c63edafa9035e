//go:build long

package groups

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

// TestMillionSharedRecords sends a million records through a share group of ten members. A node is killed after each
// tenth of them. Each record must be accepted at least once, and the group must have no lag at the end.
func TestMillionSharedRecords(t *testing.T) {
	long(t)
	const partitions, each, steps = 4, 250_000, 10
	on, _ := startChronik(t, false)
	s := newScene(t, on, nil)
	s.create(work, fourPartitions...)
	r := s.reader(franz, "million", "share", work)
	s.configure(r.name, "share.auto.offset.reset=earliest", "share.record.lock.duration.ms=15000",
		"share.delivery.count.limit=10")
	var accepted [partitions][each]atomic.Bool
	var distinct, repeats atomic.Int64
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for range 10 {
		cl := s.newClient(kgo.ShareGroup(r.name), kgo.ConsumeTopics(work), kgo.FetchMaxWait(500*time.Millisecond))
		wg.Go(func() {
			for t.Context().Err() == nil {
				cl.PollFetches(t.Context()).EachRecord(func(rec *kgo.Record) {
					rec.Ack(kgo.AckAccept)
					switch {
					case string(rec.Value) != value(fmt.Sprint(rec.Partition), rec.Offset):
						s.judge.fault("offset %d of partition %d has %s", rec.Offset, rec.Partition, rec.Value)
					case accepted[rec.Partition][rec.Offset].Swap(true):
						repeats.Add(1)
					default:
						distinct.Add(1)
					}
				})
			}
		})
	}
	const portion = partitions * each / steps
	for step := range int64(steps) {
		var sending sync.WaitGroup
		sending.Go(func() {
			for n := step * portion; n < (step+1)*portion; n++ {
				rec := kgo.StringRecord(value(fmt.Sprint(n%partitions), n/partitions))
				rec.Topic, rec.Partition = work, int32(n%partitions)
				s.client.Produce(context.Background(), rec, nil) // a record that fails is missing at the end
			}
		})
		for end := time.Now().Add(patient); distinct.Load() < step*portion+portion/4; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("only %d records are accepted in step %d", distinct.Load(), step)
			}
		}
		id := 3 - int(step%3)
		s.taps[id].close()
		s.kill(id)
		t.Logf("node %d is killed after %d records", id, distinct.Load())
		sending.Wait()
		testkit.NoErr(t, s.client.Flush(t.Context()))
		s.restart(id)
		s.taps[id].open(t)
		s.elect()
	}
	s.await("all records are accepted", func() error {
		if n := distinct.Load(); n < partitions*each {
			return fmt.Errorf("only %d", n)
		}
		return s.finished(r)
	})
	t.Logf("%d records came again", repeats.Load())
}
