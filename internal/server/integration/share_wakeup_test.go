//go:build integration

package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/test/lib/harness/inproc"
)

// roundRobinWorker fetches as librdkafka does: from the leader of one partition after the other, each for up to 500 ms.
type roundRobinWorker struct {
	*shareSite
	leaders  []int // by partition
	conns    map[int]*inproc.Conn
	epochs   map[int]int32
	fetches  int
	accepted int
}

// spreadQueue creates the queue with its leaders on all three nodes, and returns its only worker.
func (s *shareSite) spreadQueue(partitions int32, settings ...string) *roundRobinWorker {
	s.create(nil, settings...)
	testkit.Must(s.admin.UpdatePartitions(s.t.Context(), int(partitions), "work"))
	s.heartbeat("a", 0)
	time.Sleep(10 * time.Second) // for the elections

	w := &roundRobinWorker{shareSite: s, conns: map[int]*inproc.Conn{}, epochs: map[int]int32{}}
	for p := range partitions {
		leader := testkit.Must(s.Leader("work", p))
		w.leaders = append(w.leaders, leader)
		if w.conns[leader] == nil {
			w.conns[leader] = testkit.Must(s.r.Connect(s.Addr(leader)))
		}
	}
	if len(w.conns) != 3 {
		s.t.Fatalf("the leaders are %v", w.leaders)
	}
	return w
}

// request sends a ShareFetch for all partitions of a node, and returns the records that it gets in partition 0.
func (w *roundRobinWorker) request(node int, records int32, acks []ack) (accepts []ack) {
	topic := kmsg.ShareFetchRequestTopic{TopicID: w.topic}
	for p, leader := range w.leaders {
		if leader == node {
			topic.Partitions = append(topic.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: int32(p)})
		}
	}
	topic.Partitions[0].AcknowledgementBatches = acks
	resp := testkit.Must(w.conns[node].Request(&kmsg.ShareFetchRequest{
		Version: 1, GroupID: new("jobs"), MemberID: new("a"), ShareSessionEpoch: w.epochs[node],
		MaxBytes: 1 << 20, MaxRecords: records, MaxWaitMillis: 500, Topics: []kmsg.ShareFetchRequestTopic{topic},
	})).(*kmsg.ShareFetchResponse)
	w.epochs[node]++

	testkit.NoErr(w.t, kerr.ErrorForCode(resp.ErrorCode))
	p := resp.Topics[0].Partitions[0]
	testkit.NoErr(w.t, kerr.ErrorForCode(max(p.ErrorCode, p.AcknowledgeErrorCode)))
	for _, a := range p.AcquiredRecords {
		accepts = append(accepts, ackOf(a.FirstOffset, a.LastOffset, sharestate.Accept))
	}
	return accepts
}

// workFor accepts jobs for some time, one in each poll. It counts them and its fetches anew.
func (w *roundRobinWorker) workFor(d time.Duration) {
	w.fetches, w.accepted = 0, 0
	for end := time.Now().Add(d); time.Now().Before(end) && w.fetches < 10_000; w.fetches++ {
		node := w.leaders[w.fetches%len(w.leaders)]
		if accepts := w.request(node, 1, nil); accepts != nil {
			w.request(node, 0, accepts)
			w.accepted++
		}
	}
}

// Rule Q21. Without wakeups, the worker finishes about one job each second.
func TestIdleLeadersDoNotDelayTheJobsOfAnother(t *testing.T) {
	for _, c := range []struct {
		partitions int32
		order      string
	}{{3, "key"}, {12, "key"}, {3, "none"}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			withShareSite(t, 3, func(s *shareSite) {
				const jobs = 50
				w := s.spreadQueue(c.partitions, "share.delivery.order", c.order)
				w.workFor(2 * time.Second)
				for range jobs {
					s.produce(s.client, 0, "hot")
				}
				w.workFor(2 * time.Second)
				if w.accepted != jobs {
					s.t.Errorf("%d of %d jobs are done", w.accepted, jobs)
				}

				// A worker without jobs uses up its last wakeups, and then waits at each leader.
				w.workFor(10 * time.Second)
				if w.fetches > 20+int(c.partitions) {
					s.t.Errorf("an idle worker sends %d fetches in 10 s", w.fetches)
				}
			})
		})
	}
}

// The member never comes for the jobs, which arrive one after the other.
func TestAbsentMemberGetsOneWakeup(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		w := s.spreadQueue(3)
		w.workFor(2 * time.Second)

		early := 0
		for range 10 {
			s.produce(s.client, 0, "job")
			began := time.Now()
			w.request(w.leaders[1], 1, nil)
			if time.Since(began) < 500*time.Millisecond {
				early++
			}
		}
		if early != 1 {
			s.t.Errorf("%d fetches were answered early, want 1", early)
		}
	})
}
