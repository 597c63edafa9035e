//go:build integration

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/coordinator/group/nextgen"
)

const (
	streamsEvery = 10 // seeds
	streamsGroup = "streams"
	// The application has two subtopologies. The first reads the load. The second has state, and reads a repartition
	// topic with so many partitions.
	repartitionTopic, statefulTasks = "streams-repartition", 3
	streamsProcesses                = 3
)

// streamsInputs has the topic that each subtopology reads.
var streamsInputs = map[string]string{"0": topic, "1": repartitionTopic}

var streamsTopology = &kmsg.StreamsGroupHeartbeatRequestTopology{
	Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: []string{topic}, RepartitionSinkTopics: []string{repartitionTopic}},
		{
			SubtopologyID:           "1",
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: repartitionTopic, NumPartitions: statefulTasks}},
			StateChangelogTopics:    []kmsg.TopicInfo{{Topic: "streams-changelog"}},
		},
	},
}

// streams is a Streams group with one standby task for each stateful task. Its processes come and go, and each has one
// or two members. The cluster creates its internal topics during the faults.
type streams struct {
	*crew

	mu sync.Mutex
	// threads are those that run, and started counts all.
	threads map[*streamThread]bool
	started int
}

// newStreams returns nil if the run has no such group.
func newStreams(w *world) *streams {
	if !w.has("streams", streamsEvery) {
		return nil
	}
	return &streams{crew: newCrew(w), threads: map[*streamThread]bool{}}
}

// prepare stores the settings of the group. The times are short, because members live only for seconds.
func (s *streams) prepare() bool {
	return s.w.configureGroup(streamsGroup, []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		{Name: "streams.num.standby.replicas", Value: new("1")},
		{Name: "streams.initial.rebalance.delay.ms", Value: new("0")},
		{Name: "streams.assignment.interval.ms", Value: new("0")},
	})
}

func (w *world) configureGroup(id string, configs []kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
	cl := w.client()
	defer cl.Close()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: id, Configs: configs,
	}}
	return w.await("the group "+id+" has its settings", convergence, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	})
}

func (s *streams) start() {
	for i := range streamsProcesses {
		name := fmt.Sprint("process-", i)
		s.repeat(name, crashEvery, func(ctx context.Context, p *program, rng *rand.Rand) {
			var wg sync.WaitGroup
			for range 1 + rng.IntN(2) {
				t := s.newThread(p, name)
				wg.Go(func() { t.run(ctx) })
			}
			wg.Wait()
		})
	}
}

// believers returns the threads that may work on their tasks. The lock is held.
func (s *streams) believers() (all []*streamThread) {
	for t := range s.threads {
		if !t.hasCrashed() && time.Since(t.heard) < session {
			all = append(all, t)
		}
	}
	return all
}

// checkTasks compares the tasks that a thread has just got with those of the others. The lock is held.
func (s *streams) checkTasks(t *streamThread) {
	for _, other := range s.believers() {
		for task, active := range t.tasks {
			switch alsoActive, has := other.tasks[task]; {
			case other == t || !has || t.hasCrashed():
			case active && alsoActive:
				s.w.fail("one member runs a task", "%s gets %v, which %s has", t.id, task, other.id)
			case other.process == t.process:
				s.w.fail("no process runs a task twice", "%s gets %v, which %s has", t.id, task, other.id)
			}
		}
	}
}

// step checks the group as its coordinators have it.
func (s *streams) step() {
	if s == nil {
		return
	}
	for _, sh := range s.w.shards() {
		if g, _ := sh.NextGenGroup(streamsGroup); g != nil {
			s.w.checkEpochs(sh, g)
			s.checkOwners(sh, g)
		}
	}
}

// checkOwners allows a member both roles of a task, because it changes from one to the other in one step.
func (s *streams) checkOwners(sh shard, g *nextgen.Group) {
	type claim struct {
		streamTask
		process string // empty for the claim to the active task
	}
	owners := map[claim]*nextgen.Member{}
	take := func(check string, c claim, m *nextgen.Member) {
		if other := owners[c]; other != nil && other != m {
			s.w.fail(check, "node %d: %s and %s have %v", sh.node, other.ID, m.ID, c)
		}
		owners[c] = m
	}
	for _, m := range g.Members {
		for task, active := range tasksOf(g.Topology.Tasks(m.Held())) {
			take("no process has a task twice", claim{task, m.Streams.Process}, m)
			if active {
				take("an active task has one owner", claim{task, ""}, m)
			}
		}
	}
}

// settled returns nil if the threads have all tasks and all standby tasks, and the group is stable.
func (s *streams) settled() error {
	stable := false
	for _, sh := range s.w.shards() {
		g, _ := sh.NextGenGroup(streamsGroup)
		stable = stable || (g != nil && g.State() == "Stable")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	count := map[bool]int{} // by whether the tasks are active
	for _, t := range s.believers() {
		for _, active := range t.tasks {
			count[active]++
		}
	}
	if !stable || count[true] != partitions+statefulTasks || count[false] != statefulTasks {
		return fmt.Errorf("stable: %v, %d active tasks, %d standby tasks", stable, count[true], count[false])
	}
	return nil
}

func (s *streams) end() {
	s.w.await("the Streams group has all tasks", convergence, s.settled)
	s.finish()
}
