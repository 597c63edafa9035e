//go:build integration

package integration

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/record"
)

func withDeliverAt() map[string]*string {
	return map[string]*string{topicconfig.DeliverAt: new("true")}
}

func jobIn(d time.Duration) *kgo.Record {
	at := fmt.Append(nil, time.Now().Add(d).UnixMilli())
	return &kgo.Record{Topic: "work", Headers: []kgo.RecordHeader{{Key: record.DeliverAtHeader, Value: at}}}
}

func (s *shareSite) send(jobs ...*kgo.Record) {
	s.t.Helper()
	testkit.NoErr(s.t, s.client.ProduceSync(s.t.Context(), jobs...).FirstErr())
	time.Sleep(10 * time.Millisecond) // a schedule has read them all
}

// getsBetween is gets with one waiting request, whose answer must come in a span of time from now.
func (m *member) getsBetween(least, most time.Duration, want string, acks ...ack) {
	m.t.Helper()
	began := time.Now()
	m.wait = most
	m.gets(want, acks...)
	m.wait = time.Second
	if took := time.Since(began); took < least {
		m.t.Fatalf("%s gets %q after %v, want at least %v", m.id, want, took, least)
	}
}

func (s *shareSite) restartAll() {
	s.Crash(1, 2, 3)
	s.Start(1, 2, 3)
	s.AwaitReady()
	time.Sleep(10 * time.Second) // for the elections
}

// workers runs real clients for some time. They call work one after the other.
func (s *shareSite) workers(n int, d time.Duration, work func(*kgo.Record) kgo.AckStatus) (wait func()) {
	var all sync.WaitGroup
	var mu sync.Mutex
	for range n {
		worker := s.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("work"))
		all.Go(func() {
			defer worker.Close()
			ctx, cancel := context.WithTimeout(s.t.Context(), d)
			defer cancel()
			for ctx.Err() == nil {
				worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
					mu.Lock()
					defer mu.Unlock()
					r.Ack(work(r))
				})
				_ = worker.FlushAcks(ctx) // it fails at the end
			}
		})
	}
	return all.Wait
}

func TestPauseGrowsAndOutlivesItsLeader(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, "share.release.backoff.mode", "exponential", "share.release.backoff.ms", "5000")
		s.produce(s.client, 0, "a")
		a, release := s.join("a"), ackOf(0, 0, sharestate.Release)
		a.gets("0-0x1")
		a.getsBetween(5*time.Second, 6200*time.Millisecond, "0-0x2", release)
		a.getsBetween(10*time.Second, 12200*time.Millisecond, "0-0x3", release)
		s.produce(s.client, 0, "b")
		a.gets("1-1x1", release)
		a.gets("", ackOf(1, 1, sharestate.Accept))
		s.restartAll()
		s.join("b").getsBetween(5*time.Second, 25*time.Second, "0-0x4")
	})
}

// The settings are those of the first queue in docs/develop/queues.md.
func TestOutageOfAMinuteCostsNoJob(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, "share.release.backoff.mode", "exponential", "share.delivery.count.limit", "10")
		back, done := time.Now().Add(time.Minute), map[int64]bool{}
		wait := s.workers(2, 4*time.Minute, func(r *kgo.Record) kgo.AckStatus {
			if time.Now().Before(back) {
				return kgo.AckRelease
			}
			done[r.Offset] = true
			return kgo.AckAccept
		})
		for i := range 120 {
			s.produce(s.client, 0, "job")
			time.Sleep(250 * time.Millisecond)
			if i == 100 {
				s.Crash(testkit.Must(s.Leader("work", 0)))
			}
		}
		wait()
		if len(done) != 120 {
			s.t.Errorf("%d of 120 jobs are done", len(done))
		}
	})
}

func TestDelayedJobsComeAtTheirTime(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(withDeliverAt())
		a := s.join("a")
		a.gets("")
		last := time.Now().Add(2 * time.Minute)
		s.send(jobIn(2*time.Minute), jobIn(5*time.Second), jobIn(-time.Hour), &kgo.Record{Topic: "work"})
		a.gets("2-3x1")
		a.getsBetween(time.Until(last)-115001*time.Millisecond, 5100*time.Millisecond, "1-1x1")
		a.gets("", ackOf(1, 3, sharestate.Accept))
		s.restartAll()
		time.Sleep(20 * time.Second) // no member asks the new leader
		s.expectMetrics("delayed_jobs=1 given_up_jobs=0 jobs_in_work=0 oldest_job_seconds=0 retried_jobs=0 " +
			"unwritten_dead_letters=0 waiting_jobs=0")
		time.Sleep(time.Until(last) - 15*time.Second)
		b := s.join("b")
		b.getsBetween(time.Until(last)-time.Millisecond, time.Until(last)+100*time.Millisecond, "0-0x1")
	})
}

func TestJobBehindADelayedOneOfItsKeyHasAnAge(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(withDeliverAt(), "share.delivery.order", "key")
		first, second := jobIn(3*time.Hour), jobIn(time.Minute)
		first.Key, second.Key = []byte("x"), []byte("x")
		s.send(first, second)
		s.join("a").gets("")
		if q := s.describe().Queue; q.Delayed != 2 || q.DueBehindKey != 0 || q.OldestSeconds != 0 {
			s.t.Errorf("before a job is due: %+v", q)
		}

		time.Sleep(2 * time.Minute)
		q := s.describe().Queue
		if q.Delayed != 2 || q.DueBehindKey != 1 || q.OldestSeconds < 60 || q.OldestSeconds > 70 {
			s.t.Errorf("a minute after the second job was due: %+v", q)
		}
		s.lagsAfter(time.Minute, 2*time.Minute)
		s.wantHistory(2, 1)
	})
}

func TestSettingsChangeWhileJobsWait(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil)
		s.send(jobIn(time.Hour)) // the topic does not ask for the header
		a := s.join("a")
		a.gets("0-0x1")
		s.set("jobs", "share.delivery.delay.ms", "3600000")
		s.produce(s.client, 0, "b")
		a.gets("")
		s.set("jobs", "share.delivery.delay.ms", "10000")
		a.getsBetween(5*time.Second, 10*time.Second, "1-1x1", ackOf(0, 0, sharestate.Accept))
		s.produce(s.client, 0, "c")
		s.set("jobs", "share.delivery.delay.ms", "0")
		a.gets("2-2x1")
		s.produce(s.client, 0, "d")
		a.gets("3-3x1")
	})
}

// Rules Q15 and Q17.
func TestKeyHasOneRecordInFlight(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, "share.delivery.order", "key", "share.delivery.count.limit", "10")
		s.heartbeat("b", 0)
		time.Sleep(35 * time.Second) // the first leader has settled
		s.produce(s.client, 0, "x", "x", "y", "x")
		a, b := s.join("a"), s.join("b")
		a.gets("0-0x1 2-2x1")
		a.gets("0-0x2", ackOf(0, 0, sharestate.Release), ackOf(2, 2, sharestate.Accept))
		a.gets("1-1x1", ackOf(0, 0, sharestate.Reject))

		testkit.NoErr(s.t, a.conn.Close()) // a may still work
		time.Sleep(20 * time.Second)
		b.getsBetween(9*time.Second, 12*time.Second, "1-1x2")
		b.epoch = -1 // b says that it does not
		b.gets("")
		s.join("c").gets("1-1x3")

		lockEnds := time.Now().Add(30 * time.Second)
		s.restartAll()
		s.produce(s.client, 0, "z")
		d := s.join("d")
		d.gets("4-4x1")
		d.getsBetween(time.Until(lockEnds), 29*time.Second, "1-1x3", ackOf(4, 4, sharestate.Accept))
		d.gets("3-3x1", ackOf(1, 1, sharestate.Accept))
	})
}

// Rule Q17: the others may have a new leader by now.
func TestLeaderWithoutAMajorityLocksNoKey(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, "share.delivery.order", "key")
		s.produce(s.client, 0, "x", "y")
		a := s.join("a")
		a.most = 1
		a.gets("0-0x1")
		leader := testkit.Must(s.Leader("work", 0))
		time.Sleep(200 * time.Millisecond) // the lease ends
		s.Crash(leader%3+1, (leader+1)%3+1)
		resp := testkit.Must(a.conn.Request(&kmsg.ShareFetchRequest{
			Version: 1, GroupID: new("jobs"), MemberID: &a.id, ShareSessionEpoch: a.epoch, MaxBytes: 1000, MaxRecords: 1,
		})).(*kmsg.ShareFetchResponse)
		if p := resp.Topics[0].Partitions[0]; p.ErrorCode == 0 || len(p.AcquiredRecords) > 0 {
			s.t.Errorf("the answer is %+v", p)
		}
	})
}

// Real clients get parts of compressed batches, with all three kinds of waiting, while leaders die.
func TestOrderAndTimesHoldWhileLeadersDie(t *testing.T) {
	const jobs, keys = 1500, 300
	withShareSite(t, 3, func(s *shareSite) {
		s.create(withDeliverAt(), "share.delivery.order", "key", "share.release.backoff.mode", "fixed",
			"share.delivery.count.limit", "10", "share.record.lock.duration.ms", "15000")
		var sent []*kgo.Record
		for i := range jobs {
			job := jobIn(time.Duration(i*7919%61) * time.Second)
			job.Key, job.Value = fmt.Append(nil, i%keys), bytes.Repeat(fmt.Append(nil, i), 100)
			sent = append(sent, job)
		}
		s.send(sent...)
		seen, done := map[int64]bool{}, map[int64]bool{}
		wait := s.workers(3, 4*time.Minute, func(r *kgo.Record) kgo.AckStatus {
			seen[r.Offset] = true
			switch due, _ := record.ParseDeliverAt(r.Headers[0].Value); {
			case time.Now().UnixMilli() < due, !bytes.Equal(r.Value, sent[r.Offset].Value):
				s.t.Errorf("offset %d is early or changed", r.Offset)
			case r.Offset >= keys && !done[r.Offset-keys], seen[r.Offset+keys]:
				s.t.Errorf("offset %d is out of order", r.Offset)
			case r.Offset%7 == 0 && r.DeliveryCount() == 1:
				return kgo.AckRelease
			}
			done[r.Offset] = true
			return kgo.AckAccept
		})
		for range 2 {
			time.Sleep(25 * time.Second)
			leader := testkit.Must(s.Leader("work", 0))
			s.Crash(leader)
			time.Sleep(5 * time.Second)
			s.Start(leader)
		}
		wait()
		if len(done) != jobs {
			s.t.Errorf("%d of %d jobs are done", len(done), jobs)
		}
	})
}

func TestAbortedJobHoldsBackNoKey(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, "share.isolation.level", "read_committed", "share.delivery.order", "key")
		producer, a := s.Client(kgo.TransactionalID("x")), s.join("a")
		testkit.NoErr(s.t, producer.BeginTransaction())
		s.produce(producer, 0, "a")
		s.produce(s.client, 0, "a")
		a.gets("")
		testkit.NoErr(s.t, producer.EndTransaction(s.t.Context(), kgo.TryAbort))
		a.gets("1-1x1")
		a.gets("", ackOf(1, 1, sharestate.Accept))
		s.expectStart(3, 0)
	})
}

func TestQueueIsKnownWithAPartitionThatNoMemberHasFetched(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(withDeliverAt())
		s.send(jobIn(time.Hour))
		s.join("a").gets("")
		testkit.Must(s.admin.UpdatePartitions(s.t.Context(), 2, "work"))
		time.Sleep(10 * time.Second)
		if g := s.describe(); g.Queue.Delayed != 1 || len(g.Problems) > 0 {
			s.t.Errorf("%+v in %+v", g.Queue, g)
		}
	})
}

// The jobs that do not fit into a response come with the next one, and lose no try.
func TestLargeJobsComeInSeveralResponses(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(withDeliverAt())
		a := s.join("a")
		a.gets("")
		s.client = s.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range 2 {
			large := make([]byte, 300<<10)
			s.send(&kgo.Record{Topic: "work", Value: large}, jobIn(time.Hour), &kgo.Record{Topic: "work", Value: large})
		}
		a.gets("0-0x1 2-3x1")
		a.gets("5-5x1")
	})
}
