//go:build long

package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// The node that fails coordinates all groups. The other one never fails.
const victim, survivor = 3, 1

// scene has three nodes, a producer and the judge.
type scene struct {
	t       *testing.T
	cluster *harness.Cluster
	client  *kgo.Client
	judge   *judge
}

func newScene(t *testing.T, o harness.Options) *scene {
	t.Helper()
	o.Set = append(o.Set, "cluster.balance_leaders=false") // the test chooses the leaders
	s := &scene{
		t: t, cluster: harness.Start(t, o),
		judge: &judge{workers: map[string]*worker{}, gaps: map[string]bool{}},
	}
	// The producer soon leaves a node that does not answer. Otherwise its pause would hide that of the workers.
	s.client = s.cluster.Client(kgo.UnknownTopicRetries(-1), kgo.ProducerBatchCompression(kgo.ZstdCompression()),
		kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(time.Second))
	return s
}

// await repeats f until it returns nil. It ends the test as soon as the judge has seen a fault.
func (s *scene) await(what string, f func() error) {
	s.t.Helper()
	s.cluster.Eventually(40*time.Second, what, func() error {
		err := f()
		if fault := s.judge.failure(); fault != nil {
			s.t.Fatalf("while waiting until %s:\n%v", what, fault)
		}
		return err
	})
}

// awaitEach waits until f returns nil for all queues. No event arrives while f runs.
func (s *scene) awaitEach(what string, queues []*queue, f func(*queue) error) {
	s.t.Helper()
	s.await(what, func() (all error) {
		s.judge.look(func() {
			for _, q := range queues {
				if err := f(q); err != nil {
					all = errors.Join(all, fmt.Errorf("%s: %w", q.name, err))
				}
			}
		})
		return all
	})
}

// createTopic returns the name of a new topic that this node leads. The name ends in a number with which the victim
// coordinates a group of the same name.
func (s *scene) createTopic(prefix string, leader int32) (name string) {
	s.t.Helper()
	admin := kadm.NewClient(s.client)
	var names []string
	for n := range 30 {
		names = append(names, fmt.Sprint(prefix, "-", n))
	}
	s.await("the victim coordinates a group", func() error {
		found := admin.FindGroupCoordinators(s.t.Context(), names...)
		at := slices.IndexFunc(names, func(name string) bool { return found[name].NodeID == victim })
		if at < 0 {
			return fmt.Errorf("the coordinators are %v", found)
		}
		name = names[at]
		return nil
	})
	replicas := []int32{leader, leader%3 + 1, (leader+1)%3 + 1}
	req := kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}}
	resp, err := req.RequestWith(s.t.Context(), s.client)
	testkit.NoErr(s.t, err)
	testkit.NoErr(s.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	s.await("the first replica leads", func() error {
		topics, err := admin.ListTopics(s.t.Context(), name)
		if err != nil || topics[name].Partitions[0].Leader == leader {
			return err
		}
		_, err = admin.ElectLeaders(s.t.Context(), kadm.ElectPreferredReplica, topics.TopicsSet())
		return errors.Join(fmt.Errorf("not in %s", name), err)
	})
	return name
}

// createQueue returns a queue without jobs whose workers have not started.
func (s *scene) createQueue(library, role string, leader int32) *queue {
	s.t.Helper()
	q := &queue{
		name: s.createTopic(library+"-"+role, leader), library: library, allowed: limit,
		runs: map[int64]int{}, confirmed: map[int64]bool{},
	}
	s.judge.look(func() {
		for _, suffix := range []string{"-a", "-b"} {
			w := &worker{queue: q, id: q.name + suffix}
			q.workers, s.judge.workers[w.id] = append(q.workers, w), w
		}
	})
	return q
}

// send writes n jobs with this value in one batch, and returns when they are stored.
func (s *scene) send(q *queue, n int, value string) {
	var jobs []*kgo.Record
	s.judge.look(func() {
		for range n {
			number := fmt.Append(nil, q.sent())
			job := &kgo.Record{Topic: q.name, Key: number, Value: []byte(value)}
			job.Headers = []kgo.RecordHeader{{Key: "number", Value: number}}
			jobs, q.checksums = append(jobs, job), append(q.checksums, checksum(job))
		}
	})
	if err := s.client.ProduceSync(s.t.Context(), jobs...).FirstErr(); err != nil {
		s.judge.fault(fmt.Errorf("a job for %s: %w", q.name, err))
	}
}

// stream sends ten short jobs a second to each queue, until stop is called.
func (s *scene) stream(queues []*queue) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	for _, q := range queues {
		wg.Go(func() {
			for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
				s.send(q, 1, shortJob)
			}
		})
	}
	stop = func() { cancel(); wg.Wait() }
	s.t.Cleanup(stop)
	return stop
}

// noLag returns an error unless the cluster knows that all jobs of a queue are done.
func (s *scene) noLag(q *queue) error {
	req := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: q.name,
		Topics:  []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: q.name, Partitions: []int32{0}}},
	}}}
	resp, err := req.RequestWith(s.t.Context(), s.client)
	if err != nil {
		return err
	}
	if g := resp.Groups[0]; len(g.Topics) != 1 || g.Topics[0].Partitions[0].StartOffset != q.sent() {
		return fmt.Errorf("%d jobs were sent: %+v", q.sent(), g)
	}
	return nil
}
