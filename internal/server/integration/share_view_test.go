//go:build integration

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/coordinator/share/sharestate"
)

func (s *shareSite) describe() (g adminapi.GroupDetail) {
	s.t.Helper()
	testkit.NoErr(s.t, s.Get(s.Running()[0], "/v1/groups/describe?group=jobs", &g))
	return g
}

// sees compares the queue of the group, whose oldest job is in hours, and its locks: "3-5x1 a 7s+23s".
func (s *shareSite) sees(want string) {
	s.t.Helper()
	g := s.describe()
	q := *g.Queue
	if q.OldestSeconds > 0 {
		q.OldestSeconds = float64(int(q.OldestSeconds / 3600))
	}
	got := fmt.Sprintf("{%d %d %d %d %d %v}", q.Waiting, q.InFlight, q.Retried, q.Failed, q.UnwrittenDeadLetters,
		q.OldestSeconds)
	for _, l := range g.Locks {
		got += fmt.Sprintf(" %d-%dx%d %s %.0fs+%.0fs", l.FirstOffset, l.LastOffset, l.Try, l.Member, l.HeldSeconds,
			l.LeftSeconds)
	}
	if got != want {
		s.t.Fatalf("the operator sees %q, want %q; %s", got, want, g.Partitions[0].QueueUnknown)
	}
}

// expectMetrics waits for the next sample, and compares the series of the group on all nodes.
func (s *shareSite) expectMetrics(want string) {
	s.t.Helper()
	time.Sleep(13 * time.Second)
	var got []string
	for _, id := range s.Running() {
		var page string
		testkit.NoErr(s.t, s.Get(id, "/metrics", &page))
		for line := range strings.Lines(page) {
			var value int
			name, text, ok := strings.Cut(line, `{group="jobs",topic="work"} `)
			if _, err := fmt.Sscan(text, &value); ok && err == nil && name != lagSeconds {
				if strings.HasSuffix(name, "_seconds") {
					value /= 3600
				}
				got = append(got, fmt.Sprint(strings.TrimPrefix(name, "chronik_share_"), "=", value))
			}
		}
	}
	if strings.Join(got, " ") != want {
		s.t.Fatalf("the metrics are %v, want %s", got, want)
	}
}

// produceAged writes one batch whose records are so many hours old.
func (s *shareSite) produceAged(cl *kgo.Client, partition int32, hours ...time.Duration) {
	var records []*kgo.Record
	for _, h := range hours {
		at := time.Now().Add(-h * time.Hour)
		records = append(records, &kgo.Record{Topic: "work", Partition: partition, Timestamp: at})
	}
	testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), records...).FirstErr())
}

func TestOperatorSeesTheQueue(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, deadLetterTopic, "dlq.absent")
		s.produceAged(s.client, 0, 9, 8, 7, 6)
		s.produceAged(s.client, 0, 5)
		s.produceAged(s.client, 0, 4, 3)
		a, b := s.join("a"), s.join("b")
		a.most, b.most = 1, 1
		a.gets("0-3x1")
		time.Sleep(5 * time.Second)
		b.gets("4-4x1")
		s.sees("{2 5 0 0 0 9} 0-3x1 a 5s+25s 4-4x1 b 0s+30s")
		time.Sleep(2 * time.Second)
		a.gets("5-6x1", ackOf(0, 0, sharestate.Reject), ackOf(1, 1, sharestate.Accept))
		a.most, a.wait = 0, 0 // else the same request could get the released records again
		a.gets("", ackOf(2, 3, sharestate.Release))
		s.sees("{2 3 2 1 1 7} 4-4x1 b 2s+28s 5-6x1 a 0s+30s")
		time.Sleep(time.Second)
		b.gets("2-3x2")
		s.sees("{0 5 2 1 1 7} 4-4x1 b 3s+27s 5-6x1 a 1s+29s 2-3x2 b 0s+30s")
		s.expectMetrics("delayed_jobs=0 given_up_jobs=1 jobs_in_work=5 oldest_job_seconds=7 retried_jobs=2 " +
			"unwritten_dead_letters=1 waiting_jobs=0")

		s.Crash(testkit.Must(s.Leader("work", 0)))
		time.Sleep(10 * time.Second) // for the elections
		s.sees("{5 0 2 1 1 7}")
	})
}

// No leader loads the queue of a group without members. The partitions have different leaders, and no other replicas.
func TestQueueWithoutMembersAndWithoutALeader(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		testkit.Must(s.admin.CreateTopic(s.t.Context(), 3, 1, nil, "work"))
		for p := range int32(3) {
			s.produceAged(s.client, p, time.Duration(p+2), 1)
		}
		s.heartbeat("a", 0) // creates the coordinators
		s.heartbeat("a", -1)
		reset := func(to string) {
			testkit.NoErr(s.t, s.Post(1, "/v1/groups/reset?group=jobs&topic=work&to="+to, &adminapi.ResetResult{}))
		}
		reset("latest")
		s.sees("{0 0 0 0 0 0}")
		reset("earliest")
		s.sees("{6 0 0 0 0 4}")
		s.expectMetrics("delayed_jobs=0 given_up_jobs=0 jobs_in_work=0 oldest_job_seconds=4 retried_jobs=0 " +
			"unwritten_dead_letters=0 waiting_jobs=6")

		s.Crash(testkit.Must(s.Leader("work", 1)))
		time.Sleep(10 * time.Second)
		s.sees("{-1 -1 -1 0 0 -1}")
		if p := s.describe().Partitions; p[0].Queue.Waiting != 2 || !strings.Contains(p[1].QueueUnknown, "leader") {
			s.t.Errorf("%+v", p)
		}
		s.expectMetrics("given_up_jobs=0 unwritten_dead_letters=0")
	})
}

// A leader keeps a queue while a share session is open, also after a reset.
func TestResetQueueIsSeenAtOnce(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil)
		s.produceAged(s.client, 0, 2, 1)
		a := s.join("a")
		a.gets("0-1x1")
		a.gets("", ackOf(0, 1, sharestate.Reject))
		s.sees("{0 0 0 2 0 0}")
		s.heartbeat("a", -1)
		testkit.NoErr(s.t, s.Post(1, "/v1/groups/reset?group=jobs&topic=work&to=1", &adminapi.ResetResult{}))
		s.sees("{1 0 0 0 0 1}")
	})
}

func TestAbortedRecordIsNotTheOldestJob(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, "share.isolation.level", "read_committed")
		s.join("a").gets("")
		producer := s.Client(kgo.TransactionalID("x"))
		testkit.NoErr(s.t, producer.BeginTransaction())
		s.produceAged(producer, 0, 5)
		s.sees("{1 0 0 0 0 5}")
		testkit.NoErr(s.t, producer.EndTransaction(s.t.Context(), kgo.TryAbort))
		time.Sleep(time.Second) // for the marker
		s.sees("{2 0 0 0 0 0}")
		s.produceAged(s.client, 0, 3)
		s.sees("{3 0 0 0 0 3}")
		s.set("jobs", "share.isolation.level", "read_uncommitted")
		s.sees("{3 0 0 0 0 5}")
	})
}
