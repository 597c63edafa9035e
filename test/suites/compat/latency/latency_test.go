//go:build long

// Package latency runs idempotent producers of three libraries at a distance from the nodes, so that several of their
// batches are always in flight. Meanwhile topics refuse records, consumers read from a follower, and nodes are killed.
// Each response may be correct alone, while their sequence makes a client duplicate, reorder or drop records. So the
// test judges what real clients do next. TestKafka does the same with Apache Kafka, as a check of the judge.
//
// CHRONIK_TEST_CLIENTS names the libraries, and CHRONIK_TEST_PROGRAM another build. CHRONIK_FULL=1 runs more rounds.
// A failed stream prints its failed batches, and writes all its batches into the directory CHRONIK_TEST_KEEP.
package latency

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/test/lib/check"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	roundTrip      = 50 * time.Millisecond
	recordInterval = 5 * time.Millisecond // of each producer
	// partitions is for the rounds with a kill. With fewer, each would get so many records that librdkafka has only one
	// batch in flight: it sends no other one while five records of the partition are unacknowledged.
	partitions = 8
	// downtime is longer than the 2 s after which leaders call the consumers of a dead follower back.
	downtime = 4 * time.Second
	// deliveryTimeout is the age at which a record counts as timed out. The clients keep their longer defaults.
	deliveryTimeout = 45 * time.Second
)

func TestChronik(t *testing.T) {
	names := libraries(t)
	play(t, startChronik(t), names)
}

func TestKafka(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_KAFKA") == "" {
		t.Skip("needs Apache Kafka: make compat WHAT=latency")
	}
	names := libraries(t)
	play(t, startKafka(t), names)
}

func libraries(t *testing.T) []string {
	t.Helper()
	names := strings.Fields(os.Getenv("CHRONIK_TEST_CLIENTS"))
	if len(names) == 0 {
		t.Skip("needs other programs: make compat")
	}
	return names
}

// plan describes a round. Each library runs each workload with a new topic, producer and consumer.
type plan struct {
	name      string
	workloads []workload
	victim    int // the node that is killed; 0 for none
}

// plans returns the rounds. Those with a kill take turns with the rules.
func plans(rules []*rule) []plan {
	refusals := plan{name: "refusals"}
	for _, r := range rules {
		refusals.workloads = append(refusals.workloads, workload{rule: r, partitions: 1, withInvalid: true})
	}
	all, repetitions := []plan{refusals}, 1
	if os.Getenv("CHRONIK_FULL") != "" {
		repetitions = 2
	}

	turn := 0
	for range repetitions {
		all = append(all, refusals)
		for _, victim := range []int{follower, 1, follower, 3, follower} {
			r := rules[turn%len(rules)]
			turn++
			valid := workload{partitions: partitions}
			if r == noSchema { // a leader also makes valid batches wait, while it asks the registry
				valid.rule = r
			}
			invalid := workload{rule: r, partitions: partitions, withInvalid: true}
			p := plan{name: "leader-dies", workloads: []workload{valid, invalid}, victim: victim}
			if victim == follower {
				p.name = "follower-dies"
			}
			all = append(all, p)
		}
	}
	return all
}

func play(t *testing.T, c *cluster, libraries []string) {
	programs := map[string]program{}
	for _, library := range libraries {
		programs[library] = startProgram(t, library, c.seeds, c.streams.event)
	}
	rules := []*rule{nullKey, tooLarge}
	if !c.isKafka {
		rules = append(rules, noSchema)
	}

	for i, p := range plans(rules) {
		t.Run(fmt.Sprint(i, "-", p.name), func(t *testing.T) {
			r := &round{t: t, cluster: c, plan: p, programs: programs}
			for _, library := range libraries {
				for _, w := range p.workloads {
					r.all = append(r.all, &stream{
						workload: w, library: library, topic: fmt.Sprint(i, "-", library, "-", w),
						consumed: map[int][]check.Read{},
					})
				}
			}
			if i > 0 { // the topics of the first round are older than all producer ids
				c.reserveProducerIDs(t)
			}
			c.createTopics(t, r.all)
			r.run()
			r.judge()
		})
	}
}

// round is a plan that runs.
type round struct {
	*cluster
	plan
	t        *testing.T
	programs map[string]program
	all      []*stream
}

// run lets the producers write during the fault, and returns when all records are reported or have timed out.
func (r *round) run() {
	ctx, cancel := context.WithCancel(r.t.Context())
	var wg sync.WaitGroup
	stop := func() { cancel(); wg.Wait() }
	defer stop()
	for _, s := range r.all {
		send := r.programs[s.library]
		r.streams.add(s)
		send(fmt.Sprint("start ", s.topic, " ", s.partitions))
		r.t.Cleanup(func() { send("stop " + s.topic) })
		wg.Go(func() { r.streams.produce(ctx, s, send) })
	}

	r.awaitReports(1)
	r.awaitEach("the consumers read from the follower", func(s *stream) bool { return s.followerFetches >= 3 })
	if r.victim == 0 {
		r.awaitReports(3 * invalidEvery)
	} else {
		r.killAndRestart()
		r.electPreferredLeaders(r.t, r.all) // a planned change of the leader, with batches in flight
		r.awaitReports(invalidEvery / 2)
	}

	stop()
	r.awaitReports(0)
}

func (r *round) killAndRestart() {
	r.kill(r.victim)
	defer r.restart(r.victim) // also after a failure, for the next rounds
	r.t.Logf("%s node %d is dead", time.Now().Format("15:04:05.000"), r.victim)
	time.Sleep(downtime)
	r.awaitReports(0)
}

// awaitReports waits until each producer has reported the records that are sent by now, and so many more.
func (r *round) awaitReports(more int) {
	r.t.Helper()
	goals := map[*stream]int{}
	for _, s := range r.all {
		r.streams.update(s.topic, func(s *stream) { goals[s] = len(s.outcomes) + more })
	}
	r.awaitEach("the producers report their records", func(s *stream) bool { return s.settled >= goals[s] })
}

// awaitEach waits until each stream is done or has stalled. The judge reports the latter.
func (r *round) awaitEach(what string, done func(*stream) bool) {
	r.t.Helper()
	err := poll(func() (waiting error) {
		for _, s := range r.all {
			r.streams.update(s.topic, func(s *stream) {
				if !done(s) && !s.stalled() {
					waiting = errors.Join(waiting, fmt.Errorf("not in %s", s.topic))
				}
			})
		}
		return waiting
	})
	if err != nil {
		r.t.Errorf("while waiting until %s: %v", what, err)
	}
}

func (r *round) judge() {
	stored := map[*stream]map[int][]check.Read{}
	for _, s := range r.all {
		stored[s] = r.readTopic(r.t, s)
	}
	r.awaitEach("the consumers have all records", func(s *stream) bool {
		for partition, reads := range stored[s] {
			if len(s.consumed[partition]) < len(reads) {
				return len(s.errors) > 0
			}
		}
		return true
	})

	leaderDied := !slices.Contains([]int{0, follower}, r.victim)
	for _, s := range r.all {
		r.streams.remove(s)
		v := &verdict{stream: s, stored: stored[s], leaderDied: leaderDied}
		violations := v.judge()
		r.t.Log(v.summary())
		report := r.t.Error
		if r.isKafka && (r.victim != 0 || v.beganWithLaterBatch()) {
			// Kafka does not meet all of the judge's demands, so these are only logged for comparison. It accepts any
			// first sequence number: a second batch overtakes a first one that is split or retried. And after a change
			// of the leader, librdkafka may raise its epoch.
			report = r.t.Log
		}
		for _, violation := range violations {
			report(violation)
		}
		if len(violations) > 0 {
			r.t.Logf("the first failed batches of %s:\n%s", s.topic, s.trace(30))
			r.keep(s)
		}
	}
}

// keep writes all attempts of a stream into the directory CHRONIK_TEST_KEEP.
func (r *round) keep(s *stream) {
	dir := os.Getenv("CHRONIK_TEST_KEEP")
	if dir == "" {
		return
	}
	var text []byte
	for _, a := range s.attempts {
		text = fmt.Appendln(text, a)
	}
	test, _, _ := strings.Cut(r.t.Name(), "/")
	testkit.NoErr(r.t, os.WriteFile(filepath.Join(dir, test+"_"+s.topic+".log"), text, 0o644))
}
