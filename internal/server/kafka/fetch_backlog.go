package kafka

import (
	"context"
	"time"

	"chronik/internal/storage/partition"
)

const (
	// maxGiveWay is the longest time for which one response gives way to producers.
	maxGiveWay = 500 * time.Millisecond
	// catchUpFactor is how many times as fast as its partitions grow a reader may always read.
	catchUpFactor = 4
)

// giveWay delays a response with records of a backlog while producers wait longer than usual. A reader of a backlog
// takes all that the disk and the processors give, and it needs no single response soon.
//
// The delay ends when one of the request's partitions has grown by a part of what the response has of it. So a reader
// catches up, however many others there are. New records of a partition that it has read to the end do not wait.
func (f *fetch) giveWay(ctx context.Context) {
	backlog := 0
	for i := range f.parts {
		if b := &f.parts[i].batches; b.Backlog {
			backlog += b.Len()
		}
	}
	if backlog == 0 || f.h.yield == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxGiveWay)
	defer cancel()
	for i := range f.parts {
		fp := &f.parts[i]
		p, until := fp.p, fp.high+max(fp.batches.Next-fp.ask.offset, 0)/catchUpFactor
		if p == nil {
			continue
		}
		w := partition.NewWatcher(func() {
			if p.HighWatermark() > until {
				cancel()
			}
		})
		p.Watch(w)
		defer p.Unwatch(w)
		w.Notify() // it may have grown already
	}
	defer waits(ctx)()
	began := time.Now()
	_ = f.h.yield(ctx, backlog) // an error only ends the delay
	f.h.metrics.backlogDelay.Add(time.Since(began).Seconds())
	f.room.Waited += time.Since(began)
}
