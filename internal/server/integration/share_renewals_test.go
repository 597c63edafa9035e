//go:build integration

package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

// The preferred leader comes back during the job. It gets the partition only afterwards.
func TestBalancingWaitsForALongJob(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, "share.record.lock.duration.ms", "15000")
		s.heartbeat("first", 0) // the coordinators are created while all nodes run
		s.heartbeat("first", -1)
		s.produce(s.client, 0, "long")
		preferred := testkit.Must(s.Leader("work", 0))
		s.Stop(preferred)
		worker := s.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("work"), kgo.ShareMaxRecords(1),
			kgo.ShareMaxRecordsStrict(), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
				if err := results.Error(); err != nil {
					s.t.Errorf("acknowledge: %v", err)
				}
			}))
		defer worker.Close()
		job := worker.PollFetches(s.t.Context()).Records()[0]
		for i := range 6 {
			job.Ack(kgo.AckRenew)
			testkit.NoErr(s.t, worker.FlushAcks(s.t.Context()))
			if i == 0 {
				s.Start(preferred)
			}
			time.Sleep(10 * time.Second)
		}
		if testkit.Must(s.Leader("work", 0)) == preferred {
			s.t.Fatal("the partition has moved during the job")
		}
		job.Ack(kgo.AckAccept)
		testkit.NoErr(s.t, worker.FlushAcks(s.t.Context()))
		s.r.Eventually(time.Minute, "the preferred leader leads", func() error {
			if leader, err := s.Leader("work", 0); leader != preferred {
				return fmt.Errorf("node %d leads: %w", leader, err)
			}
			return nil
		})
	})
}

func TestBalancingWaitsForJobsWithOrder(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, "share.delivery.order", "key", "share.delivery.delay.ms", "90000")
		s.heartbeat("first", 0)
		s.heartbeat("first", -1)
		s.produce(s.client, 0, "x")
		preferred := testkit.Must(s.Leader("work", 0))
		s.Stop(preferred)
		wait := s.workers(1, 150*time.Second, func(*kgo.Record) kgo.AckStatus { return kgo.AckAccept })
		time.Sleep(20 * time.Second)
		s.Start(preferred)
		time.Sleep(50 * time.Second)
		if testkit.Must(s.Leader("work", 0)) == preferred {
			s.t.Error("the partition has moved while a job waited")
		}
		wait()
		if testkit.Must(s.Leader("work", 0)) != preferred {
			s.t.Error("the partition has not moved after the last job")
		}
	})
}
