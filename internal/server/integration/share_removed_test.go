//go:build integration

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/share/sharestate"
)

// Rule Q19.
func TestRemovalOfDelayedJobsIsReported(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(withDeliverAt())
		s.send(jobIn(48*time.Hour), jobIn(48*time.Hour))
		s.join("a").gets("")
		s.set("work", "retention.ms", "86400000")
		s.expectProblem(api.LevelNote, finding.JobsRemoved.Name)
		testkit.Must(s.admin.DeleteRecords(s.t.Context(), kadm.Offsets{"work": {0: {Topic: "work", At: 2}}}))
		s.expectRemoved(2)
	})
}

// expectRemoved checks the count of removed jobs on node 1, and the notes that follow from it.
func (s *shareSite) expectRemoved(jobs int) {
	s.t.Helper()
	time.Sleep(15 * time.Second) // the coordinator looks at the queue
	var page string
	testkit.NoErr(s.t, s.Get(1, "/metrics", &page))
	_, rest, _ := strings.Cut(page, "\nchronik_share_removed_jobs_total ")
	if got, _, _ := strings.Cut(rest, "\n"); got != fmt.Sprint(jobs) {
		s.t.Errorf("the metric counts %s removed jobs, want %d", got, jobs)
	}
	notes := s.problems()
	if jobs > 0 && !strings.Contains(notes, finding.JobsRemoved.Name) {
		s.t.Errorf("%d jobs were removed, and the notes are %q", jobs, notes)
	}
	testkit.GoldenStep(s.t, fmt.Sprint(jobs, " removed"), fmt.Sprint(notes, s.describe().Problems))
}

func compacted() map[string]*string { return map[string]*string{"cleanup.policy": new("compact")} }

// Rule Q19. The group finishes one job, and tries the next one. Compaction then removes that and two others.
func TestCompactionOfWaitingJobsIsReported(t *testing.T) {
	for name, settings := range map[string][]string{
		"backlog": nil,
		"backoff": {"share.release.backoff.mode", "fixed", "share.release.backoff.ms", "60000"},
		"order":   {"share.delivery.order", "key"},
	} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " with restart ", restarts), func(t *testing.T) {
				withShareSite(t, 1, func(s *shareSite) {
					s.create(nil, settings...)
					s.produce(s.client, 0, "done", "x", "x", "x", "x")
					a := s.join("a")
					a.most = 1
					a.gets("0-0x1")
					a.gets("1-1x1", ackOf(0, 0, sharestate.Accept))
					a.most = 0
					a.gets("", ackOf(1, 1, sharestate.Release))

					s.set("work", "cleanup.policy", "compact")
					s.expectProblem(api.LevelNote, finding.JobsRemoved.Name)
					time.Sleep(5 * time.Minute)
					if restarts {
						s.Stop(1)
						s.Start(1)
						s.AwaitReady()
					}
					if got := s.work(2 * time.Minute); got != "x@4" {
						s.t.Fatalf("the worker gets %q", got)
					}
					s.expectRemoved(3)
				})
			})
		}
	}
}

// The leader of a queue without a schedule locks whole batches, so only the client sees these gaps.
func TestCompactionWithinABatchIsReported(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(compacted())
		s.produce(s.client, 0, "done")
		s.work(20 * time.Second)
		var batch []*kgo.Record
		for _, key := range []string{"y", "x", "x", "x"} {
			batch = append(batch, &kgo.Record{Topic: "work", Key: []byte(key), Value: []byte("v")})
		}
		s.send(batch...)
		time.Sleep(4 * time.Minute)
		if got := s.work(20 * time.Second); got != "y@1 x@4" {
			s.t.Fatalf("the worker gets %q", got)
		}
		s.expectRemoved(2)
	})
}

func TestOldGapsAndMarkersAreNoRemovedJobs(t *testing.T) {
	for _, order := range []string{"none", "key"} {
		withShareSite(t, 1, func(s *shareSite) {
			s.create(compacted(), "share.delivery.order", order, "share.isolation.level", "read_committed")
			s.produce(s.client, 0, "x", "x", "x")
			time.Sleep(5 * time.Minute)
			if got := s.work(20 * time.Second); got != "x@2" {
				s.t.Fatalf("the worker gets %q", got)
			}

			s.set("work", "min.compaction.lag.ms", "3600000")
			producer := s.Client(kgo.TransactionalID("x"))
			testkit.NoErr(s.t, producer.BeginTransaction())
			s.produce(producer, 0, "aborted")
			testkit.NoErr(s.t, producer.EndTransaction(s.t.Context(), kgo.TryAbort))
			s.produce(s.client, 0, "y")
			s.join("b").gets("5-5x1")
			s.expectRemoved(0)
		})
	}
}

func TestRetentionOfJobsWithoutAScheduleIsReported(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		removeBelow := func(offset int64) {
			testkit.Must(s.admin.DeleteRecords(s.t.Context(), kadm.Offsets{"work": {0: {Topic: "work", At: offset}}}))
		}
		s.create(nil)
		s.produce(s.client, 0, "a", "b", "c")
		a := s.join("a")
		a.most = 1
		a.gets("0-0x1")
		testkit.NoErr(s.t, a.conn.Close())
		time.Sleep(5 * time.Second)
		removeBelow(2) // while no member fetches
		s.expectRemoved(2)

		s.join("b").gets("2-2x1")
		removeBelow(3) // while the job is in flight
		s.expectRemoved(3)

		s.set("work", "retention.ms", "60000")
		s.set("jobs", "share.release.backoff.mode", "fixed")
		s.set("jobs", "share.release.backoff.ms", "20000")
		s.expectProblem(api.LevelNote, finding.JobsRemoved.Name)
	})
}

func TestCompactionOfADelayedJobFreesItsKey(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(map[string]*string{"cleanup.policy": new("compact")},
			"share.delivery.delay.ms", "300000", "share.delivery.order", "key")
		s.produce(s.client, 0, "x", "y", "x", "z", "x")
		if got := s.work(6 * time.Minute); len(got) != len("y@1 z@3 x@4") || !strings.Contains(got, "x@4") {
			s.t.Fatalf("the worker gets %q", got)
		}
		s.expectProblem(api.LevelNote, finding.JobsRemoved.Name)
	})
}
