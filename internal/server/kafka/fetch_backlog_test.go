package kafka

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/task"
	"chronik/internal/server/wire"
)

// slowBacklog is a ReadScheduler that delays each backlog.
type slowBacklog struct {
	delay          time.Duration
	charged, asked int
}

func (s *slowBacklog) ChargeRead(_ *fairshare.Flow, bytes int) { s.charged += bytes }

func (s *slowBacklog) AdmitBacklog(ctx context.Context, _ *fairshare.Flow, bytes int) error {
	s.asked += bytes
	task.Sleep(ctx, s.delay)
	return ctx.Err()
}

// The request reads 40 records of partition 0, and is at the end of partition 1.
func TestReadersOfABacklogGiveWay(t *testing.T) {
	const grows, free = 100 * time.Millisecond, 300 * time.Millisecond
	for name, c := range map[string]struct {
		backlog bool
		yield   time.Duration
		added   [2]int // records that each partition gets after a while
		took    time.Duration
	}{
		"new records":                       {false, free, [2]int{}, 0},
		"a backlog":                         {true, free, [2]int{}, free},
		"not for ever":                      {true, time.Hour, [2]int{}, maxGiveWay},
		"the partition grows slowly":        {true, free, [2]int{10, 0}, free},
		"the reader would not catch up":     {true, free, [2]int{11, 0}, grows},
		"another partition has new records": {true, free, [2]int{0, 1}, grows},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster(t)
				scheduler := &slowBacklog{delay: c.yield}
				h := handlerOver(f, Options{Scheduler: scheduler})
				parts := f.topic("orders", 2, nil)
				appendRecords(t, parts[0], make([]int64, 40)...)
				parts[0].backlog = c.backlog
				defer time.AfterFunc(grows, func() {
					for i, n := range c.added {
						for range n {
							appendRecords(t, parts[i], 1)
						}
					}
				}).Stop()
				req, began := waiting(0), time.Now()
				req.Topics = append(req.Topics, fetchOf("orders", 1, 0).Topics...)
				got := roundTrip[*kmsg.FetchResponse](t, h, req).Topics[0].Partitions[0].RecordBatches
				if len(values(t, got)) != 40 || time.Since(began) != c.took {
					t.Errorf("%d bytes after %v, want %v", len(got), time.Since(began), c.took)
				}
				if scheduler.charged+scheduler.asked != len(got) || (scheduler.asked > 0) != c.backlog {
					t.Errorf("of %d bytes, the scheduler has got %+v", len(got), scheduler)
				}
				if len(parts[0].watchers)+len(parts[1].watchers) != 0 {
					t.Error("a watcher is left")
				}
			})
		})
	}
}

// TestReadersOfABacklogLeaveReadsToOthers: a connection counts as such a reader after a response with old records.
func TestReadersOfABacklogLeaveReadsToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		h := handlerOver(f, Options{})
		p := f.topic("orders", 1, nil)[0]
		appendRecords(t, p, 1)
		for range cap(h.fetch.backlogReads) {
			h.fetch.backlogReads <- struct{}{}
		}

		conn := new(wire.ConnState)
		// waits reports whether a fetch needs one of the reads for a backlog.
		waits := func(backlog bool) bool {
			p.backlog = backlog
			answered := make(chan struct{})
			go h.Serve(t.Context(), conn, request(t, waiting(0)), func(kmsg.Response) { close(answered) })
			synctest.Wait()
			select {
			case <-answered:
				return false
			default:
			}

			<-h.fetch.backlogReads
			<-answered
			h.fetch.backlogReads <- struct{}{}
			return true
		}
		got := [...]bool{waits(false), waits(true), waits(true), waits(false), waits(false)}
		if got != [...]bool{false, false, true, true, false} || cap(h.fetch.backlogReads) >= cap(h.fetch.reads) {
			t.Errorf("these fetches have waited: %v", got)
		}
	})
}

func TestSharedRecordsAreCharged(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		scheduler := &slowBacklog{}
		r.h.shares.scheduler = scheduler
		a := r.join("a")
		r.want(a.fetch(), "")
		before := scheduler.charged

		r.produce(3)
		r.want(a.fetch(), "0-2x1")
		if before != 0 || scheduler.charged == 0 {
			t.Errorf("%d bytes are charged without records, and %d with them", before, scheduler.charged)
		}
	})
}

// The member has got 40 records of partition 0, and asks for the next ones.
func TestShareConsumersOfABacklogGiveWay(t *testing.T) {
	const grows, free = 100 * time.Millisecond, 300 * time.Millisecond
	for name, c := range map[string]struct {
		backlog        bool
		yield, maxWait time.Duration
		added          [2]int // records that each partition gets after a while
		took           time.Duration
	}{
		"new records":                       {false, free, time.Minute, [2]int{}, 0},
		"a backlog":                         {true, free, time.Minute, [2]int{}, free},
		"not for ever":                      {true, time.Hour, time.Minute, [2]int{}, maxGiveWay},
		"not longer than the client waits":  {true, free, free / 2, [2]int{}, free / 2},
		"the partition grows slowly":        {true, free, time.Minute, [2]int{5, 0}, free},
		"the reader would not catch up":     {true, free, time.Minute, [2]int{6, 0}, grows},
		"another partition has new records": {true, free, time.Minute, [2]int{0, 1}, grows},
	} {
		t.Run(name, func(t *testing.T) {
			withShareGroup(t, func(t *testing.T, r *shareRig) {
				scheduler := &slowBacklog{delay: c.yield}
				r.h.shares.scheduler = scheduler
				r.produce(40, 40)
				r.p.backlog = c.backlog

				a := r.join("a")
				a.records = 40
				first := a.request(0)
				first.Topics[0].Partitions = []kmsg.ShareFetchRequestTopicPartition{{Partition: 0}, {Partition: 1}}
				r.want(<-a.send(first), "0-39x1")
				if scheduler.asked > 0 || (scheduler.charged == 0) != c.backlog {
					t.Errorf("with locked records in the response, the scheduler has got %+v", scheduler)
				}

				defer time.AfterFunc(grows, func() {
					for i, n := range c.added {
						for range n {
							appendRecords(t, r.parts[i], 1)
						}
					}
				}).Stop()
				began := time.Now()
				answer := a.send(a.request(c.maxWait, ackOf(0, 39, accept)))
				r.want(r.start(), "start 40 lag 40") // the acknowledgement does not wait
				if got := <-answer; !strings.Contains(got, "40-79x1") || time.Since(began) != c.took {
					t.Errorf("%q after %v, want %v", got, time.Since(began), c.took)
				}
			})
		})
	}
}

// TestShareConsumerLocksNothingWhileItGivesWay: another member gets the records meanwhile. The first response is a part
// of a batch.
func TestShareConsumerLocksNothingWhileItGivesWay(t *testing.T) {
	withShareGroup(t, func(_ *testing.T, r *shareRig) {
		r.h.shares.scheduler = &slowBacklog{delay: time.Hour}
		r.produce(30)
		r.p.backlog = true
		a, b := r.join("a"), r.join("b")
		a.records, a.exact = 10, true
		b.records, b.exact = 10, true

		r.want(a.fetch(), "0-9x1")
		delayed := a.send(a.request(time.Minute))
		r.want(b.fetch(), "10-19x1")
		r.want(<-delayed, "20-29x1")
	})
}
