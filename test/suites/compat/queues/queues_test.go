//go:build long

// Package queues runs the workers of four libraries side by side, with limits and renewals, while a node fails. Each
// library has two queues. The node that fails leads one of them, and coordinates both. One judge checks that:
//
//   - no poll exceeds the limit,
//   - a long job whose lock is renewed runs once, as long as its leader lives,
//   - no job is lost, and only those that were in flight at the fault run twice.
//
// The tests print how long each queue paused. They do not judge that, because it depends on the machine.
//
// CHRONIK_TEST_CLIENTS names the libraries, and "java" includes Spring Kafka. 'make compat' installs them and kills a
// leader. 'make compat WHAT=queues' adds the other faults, and a job of ten minutes.
package queues

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/test/lib/harness"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	limit   = 5  // records for a poll
	backlog = 20 // jobs that wait before the workers start

	shortJob, longJob = "short", "long"
	shortLock         = 4 * time.Second
)

func libraries(t *testing.T) []string {
	t.Helper()
	names := strings.Fields(os.Getenv("CHRONIK_TEST_CLIENTS"))
	if len(names) == 0 {
		t.Skip("needs other programs: make compat")
	}
	return names
}

func long(t *testing.T) {
	t.Helper()
	if os.Getenv("CHRONIK_FULL") == "" {
		t.Skip("takes long: make compat WHAT=queues")
	}
}

// plan describes one run.
type plan struct {
	// lock is the duration of a lock, 0 for the default. job is that of the long jobs on the survivor.
	lock, job time.Duration
	// fault takes the leadership of these queues from the victim.
	fault func(c *harness.Cluster, queues []*queue)
	// sockets is true if the fault needs the sockets of 'chronik dev'.
	sockets bool
}

func kill(c *harness.Cluster, _ []*queue) { c.Kill(victim) }

func TestLeaderIsKilled(t *testing.T) {
	play(t, plan{lock: shortLock, job: 3 * shortLock, fault: kill})
}

func TestJobOfTenMinutes(t *testing.T) {
	long(t)
	play(t, plan{job: 10 * time.Minute, fault: kill})
}

func TestOtherFaults(t *testing.T) {
	long(t)
	dev := func(c *harness.Cluster, args ...string) {
		if _, err := c.CLI(slices.Concat([]string{"dev"}, args, []string{"--data-dir", c.Dir})...); err != nil {
			c.TB.Error(err)
		}
	}
	for name, fault := range map[string]func(*harness.Cluster, []*queue){
		"stop":    func(c *harness.Cluster, _ []*queue) { c.Stop(victim) },
		"freeze":  func(c *harness.Cluster, _ []*queue) { dev(c, "freeze", fmt.Sprint(victim)) },
		"cut-off": func(c *harness.Cluster, _ []*queue) { dev(c, "cut-off", fmt.Sprint(victim)) },
		"move": func(c *harness.Cluster, queues []*queue) {
			// The long jobs keep both workers of a queue busy until this returns, so all leaders move at once.
			var wg sync.WaitGroup
			for _, q := range queues {
				wg.Go(func() { dev(c, "move-leader", "--topic", q.name) })
			}
			wg.Wait()
		},
	} {
		t.Run(name, func(t *testing.T) { play(t, plan{fault: fault, sockets: true}) })
	}
}

func play(t *testing.T, p plan) {
	t.Helper()
	names := libraries(t)
	o, renewal := harness.Options{Faults: p.sockets}, 5*time.Second
	settings := []string{"--config=share.auto.offset.reset=earliest"}
	if p.lock > 0 {
		o.Set, renewal = []string{"group.share.min.record.lock.duration.ms=1000"}, p.lock/10
		settings = append(settings, fmt.Sprint("--config=share.record.lock.duration.ms=", p.lock.Milliseconds()))
	}
	s := newScene(t, o)
	programs := s.startPrograms(names, renewal)
	var steady, failing []*queue
	for _, library := range slices.Sorted(maps.Keys(programs)) {
		steady = append(steady, s.createQueue(library, "steady", survivor))
		failing = append(failing, s.createQueue(library, "failing", victim))
	}
	all := slices.Concat(steady, failing)
	for _, q := range all {
		s.cluster.Must(append([]string{"group", "alter", q.name}, settings...)...)
	}
	for _, q := range all {
		s.sendBacklog(q, slices.Contains(failing, q))
		for _, w := range q.workers {
			programs[q.library](fmt.Sprintf("start %s %s %s", q.name, w.id, q.library))
		}
	}
	s.awaitEach("the backlog is done", all, (*queue).done)

	s.beginLongJobs(all)
	end := time.Now().Add(p.job)
	stop := s.stream(all)
	s.awaitEach("a second worker does short jobs", all, func(q *queue) error { return q.passed(backlog + 5) })
	s.judge.loseLeader(failing, func() { p.fault(s.cluster, failing) })
	for _, q := range failing {
		programs[q.library]("finish " + q.name)
	}
	s.awaitEach("all workers go on with the new leader", failing, (*queue).goesOn)
	stop()

	for time.Now().Before(end) && s.judge.failure() == nil {
		time.Sleep(100 * time.Millisecond) // the long jobs are in flight
	}
	for _, q := range steady {
		programs[q.library]("finish " + q.name)
	}
	s.awaitEach("all jobs are done", all, (*queue).done)
	for _, q := range all {
		s.await(q.name+" has no lag", func() error { return s.noLag(q) })
	}
	s.report(steady, failing)
}

// sendBacklog writes one large, compressed batch that exceeds the limit. confluent-kafka has no exact limit, and gets
// whole batches. So one of its queues shows that, and the other one that the limit holds for batches of one record.
func (s *scene) sendBacklog(q *queue, single bool) {
	large := strings.Repeat(shortJob, 4000)
	switch {
	case q.library != confluent:
		s.send(q, backlog, large)
	case single:
		for range backlog {
			s.send(q, 1, shortJob)
		}
	default:
		s.judge.look(func() { q.allowed = backlog })
		s.send(q, backlog, large)
	}
}

// beginLongJobs returns when one worker of each queue has a long job. confluent-kafka cannot renew, and gets none.
func (s *scene) beginLongJobs(queues []*queue) {
	s.t.Helper()
	queues = slices.DeleteFunc(slices.Clone(queues), func(q *queue) bool { return q.library == confluent })
	for _, q := range queues {
		s.send(q, 1, longJob)
	}
	s.awaitEach("the long jobs have begun", queues, func(q *queue) error {
		if q.runs[backlog] == 0 {
			return errors.New("not yet")
		}
		return nil
	})
}

func (q *queue) passed(offset int64) error {
	if !q.confirmed[offset] {
		return fmt.Errorf("job %d is not confirmed", offset)
	}
	return nil
}

// goesOn returns an error unless each worker has begun a job that only the new leader can have handed out.
func (q *queue) goesOn() error {
	for _, w := range q.workers {
		if w.newest < q.old {
			return fmt.Errorf("%s is at job %d, and the fault came at %d", w.id, w.newest, q.old)
		}
	}
	return nil
}

func (s *scene) report(steady, failing []*queue) {
	s.t.Helper()
	s.judge.look(func() {
		for i, q := range failing {
			s.t.Logf("%s paused for %.1f s, and %d of %d jobs ran twice; the largest poll had %d",
				q.library, q.pause.Seconds(), q.repeats(), q.sent(), max(q.largest, steady[i].largest))
		}
		for _, gap := range slices.Sorted(maps.Keys(s.judge.gaps)) {
			s.t.Log(gap)
		}
	})
}

// TestTransactionsSurviveRestart restarts the coordinator of a group whose offsets librdkafka commits in transactions.
// The client would hang if that node left its list of brokers meanwhile.
func TestTransactionsSurviveRestart(t *testing.T) {
	long(t)
	if !slices.Contains(libraries(t), confluent) {
		t.Skip("needs " + confluent)
	}
	s := newScene(t, harness.Options{})
	name := s.createTopic("copy", victim)
	var commits atomic.Int64
	count := func(event string) {
		if event == "committed" {
			commits.Add(1)
		} else {
			s.judge.event(event)
		}
	}
	external(t, count, python, "testdata/transactions.py", strings.Join(s.cluster.Bootstrap(), ","), name)
	goOn := func(what string) {
		want := commits.Load() + 10
		s.await(what, func() error {
			if n := commits.Load(); n < want {
				return fmt.Errorf("%d of %d transactions", n, want)
			}
			return nil
		})
	}
	goOn("transactions are committed")
	s.cluster.Kill(victim)
	time.Sleep(2 * time.Second) // the node is away for so long, and the client asks for Metadata meanwhile
	s.cluster.Restart(victim)
	goOn("transactions are committed after the restart")
}
