//go:build long

package queues

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/check/waiting"
	"chronik/test/lib/harness"
)

// TestWaitingJobs kills the leader and coordinator of queues with pauses, delays and order by key, while jobs wait.
func TestWaitingJobs(t *testing.T) {
	names := libraries(t)
	s := newScene(t, harness.Options{Set: []string{"group.share.min.record.lock.duration.ms=1000"}})
	programs := s.startPrograms(names, time.Second)
	var queues []*queue
	for _, library := range slices.Sorted(maps.Keys(programs)) {
		q := s.createQueue(library, "waiting", victim)
		s.judge.look(func() { q.waiting = &waiting.Judge{} })
		s.cluster.Must("topic", "alter", q.name, "--config="+waiting.TopicSetting+"=true")
		alter := []string{"group", "alter", q.name}
		for _, setting := range waiting.GroupSettings() {
			alter = append(alter, "--config="+setting[0]+"="+setting[1])
		}
		s.cluster.Must(alter...)
		for _, w := range q.workers {
			programs[library](fmt.Sprintf("start %s %s %s", q.name, w.id, library))
		}
		queues = append(queues, q)
	}
	for round := range 4 { // in the first one, the workers still start
		for _, q := range queues {
			s.sendWaiting(q)
		}
		if round == 2 {
			time.Sleep(400 * time.Millisecond) // some jobs are done by then, and others wait for each of the reasons
			s.cluster.Kill(victim)
		}
		s.awaitEach("all jobs are done", queues, func(q *queue) error {
			err := q.waiting.Check(q.stored)
			if err != nil && !errors.Is(err, waiting.ErrUnfinished) {
				t.Fatalf("%s: %v", q.name, err)
			}
			return err
		})
	}
	for _, q := range queues {
		s.await(q.name+" has no lag", func() error { return s.noLag(q) })
	}
}

// sendWaiting writes one batch with several jobs of each key. The number of a job is its offset.
func (s *scene) sendWaiting(q *queue) {
	var jobs []*kgo.Record
	s.judge.look(func() {
		for range backlog {
			job := q.waiting.NewJob(q.name)
			jobs = append(jobs, job)
			q.checksums = append(q.checksums, checksum(job))
			q.stored = append(q.stored, waiting.Number(job))
		}
	})
	testkit.NoErr(s.t, s.client.ProduceSync(s.t.Context(), jobs...).FirstErr())
}
