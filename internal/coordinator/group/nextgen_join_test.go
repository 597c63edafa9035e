package group

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/coordinator/group/nextgen"
)

// joinsWith joins, and compares the time until the answer and its number of partitions.
func (m *consumer) joinsWith(partitions int, after time.Duration) {
	m.s.t.Helper()
	began := time.Now()
	m.sendHeartbeat()
	if took := time.Since(began); took != after || len(m.Owned) != partitions {
		m.s.t.Fatalf("%s gets %v after %v, want %d partitions after %v", m.Member, m.Owned, took, partitions, after)
	}
}

func TestFirstAssignmentHasThePartitions(t *testing.T) {
	for _, kind := range []nextgen.Kind{nextgen.Consumer, nextgen.Share} {
		runScene(t, func(s *scene) {
			for _, id := range []string{"in a new group", "in an empty group"} {
				m := s.consumer(id)
				m.Kind = kind
				m.joinsWith(2, firstQuiet)
				m.sendHeartbeat().leave()
			}
		})
	}
}

func TestStreamsJoinWaitsOnlyWithoutAnInitialDelay(t *testing.T) {
	for delay, tasks := range map[string]int{"0": 2, "3000": 0} {
		runScene(t, func(s *scene) {
			s.setGroup("streams.initial.rebalance.delay.ms", delay)
			s.thread("a").joinsWith(tasks, 0)
		})
	}
}

func TestLaterMemberJoinsWithItsFreePartitions(t *testing.T) {
	runScene(t, func(s *scene) {
		s.cluster.create("u", 3)
		s.pair()
		m := s.consumer("c")
		m.Topics = []string{"u"}
		m.joinsWith(3, 0)
		s.consumer("within the assignment interval").joinsWith(0, 0)
	})
}

func TestHeldJoinIsAlwaysAnswered(t *testing.T) {
	for name, c := range map[string]struct {
		event  func(*scene, *consumer)
		want   *kerr.Error
		within time.Duration
	}{
		"no target comes": {func(s *scene, _ *consumer) { s.cluster.stale.Store(true) }, nil, maxJoinHold + tickEvery},
		"it leaves":       {func(_ *scene, m *consumer) { m.leave() }, nil, 0},
		"it joins again":  {func(_ *scene, m *consumer) { m.joinsWith(2, firstQuiet) }, nil, firstQuiet},
		"it is removed":   {func(s *scene, _ *consumer) { leave(s.c, "", str("i")) }, kerr.UnknownMemberID, 0},
		"a failover":      {func(s *scene, _ *consumer) { s.elect(-1) }, kerr.NotCoordinator, 0},
		"others keep joining": {func(s *scene, _ *consumer) {
			for _, id := range []string{"b", "c"} {
				time.Sleep(firstQuiet - time.Millisecond)
				s.consumer(id).send()
			}
		}, nil, heartbeatShort},
	} {
		runScene(t, func(s *scene) {
			m, began := s.consumer("a"), time.Now()
			m.Instance = "i"
			joined := m.send()
			if _, answered := joined.now(); answered {
				s.t.Fatal("the join is not held")
			}

			c.event(s, m)
			if a := joined.get(); a.Err != c.want || a.Assign != (c.want == nil) || time.Since(began) > c.within {
				s.t.Errorf("%s: %+v after %v", name, a, time.Since(began))
			}
		})
	}
}
