package kafka

import (
	"context"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/fairshare"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
)

const (
	// maxGiveWay is the longest time for which one response gives way to producers.
	maxGiveWay = 500 * time.Millisecond
	// catchUpFactor is how many times as fast as its partitions grow a reader may always read.
	catchUpFactor = 4
)

// ReadScheduler is the part of fairshare.Scheduler for the records in responses.
type ReadScheduler interface {
	ChargeRead(f *fairshare.Flow, bytes int)
	AdmitBacklog(ctx context.Context, f *fairshare.Flow, bytes int) error
}

// readTurns decides when consumers and share consumers read. Its copies share their state.
type readTurns struct {
	scheduler ReadScheduler
	// reads limits the reads of records that run at the same time. Otherwise some hundred simultaneous fetches would be
	// as many running goroutines, and a raft worker could wait for the processor for longer than an election timeout.
	reads chan struct{}
	// backlogReads limits those of them that are for readers of a backlog.
	backlogReads chan struct{}
	backlogDelay prometheus.Counter
}

func newReadTurns(scheduler ReadScheduler, m *Metrics) readTurns {
	all, ofBacklogs := readLimits(runtime.GOMAXPROCS(0))
	return readTurns{scheduler, make(chan struct{}, all), make(chan struct{}, ofBacklogs), m.backlogDelay}
}

// readLimits returns how many reads run at the same time, and how many of these are for readers of a backlog. So the
// others never wait behind all of them.
func readLimits(cores int) (all, ofBacklogs int) {
	all = max(readsPerCore*cores, leastReads)
	return all, all - all/4
}

// beginRead waits until a read may run. endRead must follow, with the same argument.
func (t *readTurns) beginRead(ofBacklog bool) {
	if ofBacklog {
		t.backlogReads <- struct{}{}
	}
	t.reads <- struct{}{}
}

func (t *readTurns) endRead(ofBacklog bool) {
	<-t.reads
	if ofBacklog {
		<-t.backlogReads
	}
}

// growthLimit is the high watermark of a partition above which its reader must not wait any longer.
type growthLimit struct {
	p     Partition
	until int64
}

// awaitBacklog waits for a turn for so many bytes of a backlog. Its reader takes all that the disk and the processors
// give, and it needs no single response soon.
//
// The delay ends when one of the partitions has grown beyond its limit. So a reader catches up, however many others
// there are, and new records of a partition that it has read to the end do not wait.
func (t *readTurns) awaitBacklog(
	ctx context.Context, r *wire.Request, bytes int, longest time.Duration, limits []growthLimit,
) {
	ctx, cancel := context.WithTimeout(ctx, longest)
	defer cancel()
	for _, l := range limits {
		w := partition.NewWatcher(func() {
			if l.p.HighWatermark() > l.until {
				cancel()
			}
		})
		l.p.Watch(w)
		defer l.p.Unwatch(w)
		w.Notify() // it may have grown already
	}

	began := time.Now()
	_ = t.scheduler.AdmitBacklog(ctx, r.Flow(), bytes) // an error only ends the delay

	delay := time.Since(began)
	t.backlogDelay.Add(delay.Seconds())
	r.Waited += delay
	r.Queued += delay
}

// giveWay charges the records of a response, and waits for a turn if some of them are a backlog. Meanwhile, each
// partition may grow by a part of what the response has of it.
func (f *fetch) giveWay(ctx context.Context) {
	backlog := 0
	for i := range f.parts {
		if b := &f.parts[i].batches; b.Backlog {
			backlog += b.Len()
		}
	}
	f.h.scheduler.ChargeRead(f.room.Flow(), f.total-backlog)
	f.conn.readsBacklog = backlog > 0
	if backlog == 0 {
		return
	}

	var limits []growthLimit
	for i := range f.parts {
		if fp := &f.parts[i]; fp.p != nil {
			limits = append(limits, growthLimit{fp.p, fp.high + max(fp.batches.Next-fp.ask.offset, 0)/catchUpFactor})
		}
	}
	defer waits(ctx)()
	f.h.awaitBacklog(ctx, f.room, backlog, maxGiveWay, limits)
}

// giveWay waits for a turn if the session's last response had a backlog. A share consumer waits before it acquires
// further records, because a late response would use up the time of their locks. It waits no longer than it would for
// new records, because its next acknowledgements may have to wait for the response.
func (f *sharedFetch) giveWay(reading []*shareAnswer) {
	backlog := f.session.backlogBytes
	f.session.backlogBytes = 0
	f.readsBacklog = backlog > 0
	if backlog == 0 || f.hasError() {
		return
	}

	limits := make([]growthLimit, len(reading))
	for i, a := range reading {
		limits[i] = growthLimit{a.replica, a.part.growsUntil}
	}
	f.h.awaitBacklog(f.waiting, f.r, backlog, min(f.maxWait, maxGiveWay), limits)
}

// chargeRecords charges the records of a response, and leaves those of a backlog to the session's next request.
func (f *sharedFetch) chargeRecords(reading []*shareAnswer) {
	var records int64
	for _, a := range reading {
		if a.taken.Records > 0 {
			a.part.behind = a.taken.Backlog
		}
		if a.taken.Backlog {
			records += a.taken.Records
			f.session.backlogBytes += len(a.taken.Data)
		} else {
			f.h.scheduler.ChargeRead(f.r.Flow(), len(a.taken.Data))
		}
	}
	if records == 0 {
		return
	}

	// A response often has room for only one partition. They take turns, so each may grow by an equal part.
	growth := records / int64(catchUpFactor*len(reading))
	for _, a := range reading {
		a.part.growsUntil = a.replica.HighWatermark()
		if a.part.behind {
			a.part.growsUntil += growth
		}
	}
}
