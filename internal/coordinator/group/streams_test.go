package group

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/group/topology"
)

func streamsRequest(process, source string) *nextgen.StreamsRequest {
	t := &topology.Topology{Subtopologies: []topology.Subtopology{{ID: "0", Sources: []string{source}}}}
	return &nextgen.StreamsRequest{
		StreamsMember: nextgen.StreamsMember{Process: process}, Topology: nextgen.NewTopology(t),
	}
}

// streamsEntry creates the Streams group "s".
func streamsEntry() []byte {
	join := &nextgen.Request{Op: nextgen.Join, Member: "a", Streams: streamsRequest("p", "t")}
	c, _ := nextgen.Next(nextgen.New("s", nextgen.Streams, 0), []*nextgen.Request{join}, 1)
	c.Version = 1
	return encodeChange(1, c)
}

// thread returns a member of a Streams group that reads "t" in a process of its own.
func (s *scene) thread(id string) *consumer {
	m := s.consumer(id)
	m.Kind, m.Topics, m.Streams = nextgen.Streams, nil, streamsRequest(id, "t")
	return m
}

// expectStatuses sends a heartbeat, and compares the codes of its statuses.
func (m *consumer) expectStatuses(want ...int8) {
	m.s.t.Helper()
	a := m.send().get()
	var got []int8
	if a.Layout.Status != nil {
		got = append(got, a.Layout.Status.Code)
	}
	for _, status := range a.Statuses {
		got = append(got, status.Code)
	}
	if a.Err != nil || !bytes.Equal(fmt.Append(nil, got), fmt.Append(nil, want)) {
		m.s.t.Fatalf("%s gets %v with the statuses %v, want %v", m.Member, a.Err, got, want)
	}
}

func (s *scene) setGroup(name, value string) {
	s.cluster.apply(&metadata.AlterGroupConfigs{Resources: []metadata.AlterResource{{
		Type: metadata.ResourceGroup, Name: "g", Ops: []metadata.ConfigAlterOp{{Name: name, Value: &value}},
	}}})
}

func TestShutdownSurvivesTheCoordinator(t *testing.T) {
	for _, op := range []nextgen.Op{nextgen.Heartbeat, nextgen.Leave} {
		runScene(t, func(s *scene) {
			a, b := s.thread("a"), s.thread("b")
			b.Instance = "i"
			work(aRebalance, a, b)
			before := s.entries()
			work(aRebalance, a, b)
			if s.entries() != before {
				t.Fatal("a settled group writes entries")
			}
			a.Op, a.Streams.Shutdown = op, true
			a.sendHeartbeat()
			s.failOver()
			b.expectStatuses(topology.ShutdownApplication)
			if op != nextgen.Leave {
				a.leave()
			}
			b.Op = nextgen.Pause
			b.sendHeartbeat()
			b = s.thread("c")
			b.Instance = "i"
			b.expectStatuses()
		})
	}
}

func TestStatusesOfAStreamsGroup(t *testing.T) {
	runScene(t, func(s *scene) {
		s.setGroup("streams.initial.rebalance.delay.ms", "8000")
		a := s.thread("a")
		a.Streams = streamsRequest("a", "u")
		s.cluster.stale.Store(true) // the topic may only seem to be missing
		a.expectStatuses(topology.AssignmentDelayed)
		s.cluster.stale.Store(false)
		work(7*time.Second, a)
		a.expectStatuses(topology.MissingSourceTopics, topology.AssignmentDelayed)
		if a.interval != 5*time.Second {
			t.Errorf("the client waits only for two times %v", a.interval)
		}
		work(2*time.Second, a)
		s.expect("streams NotReady")

		s.cluster.create("u", 3)
		a.sendHeartbeat()
		time.Sleep(a.interval)
		a.sendHeartbeat()
		if len(a.Owned) != 3 || a.interval > heartbeatShort {
			t.Fatalf("%d tasks, and the next heartbeat after %v", len(a.Owned), a.interval)
		}
		a.expectStatuses()
		s.setGroup("streams.rack.aware.assignment.tags", "zone")
		a.expectStatuses(topology.MissingClientTags)
		a.Streams.Tags = []nextgen.Tag{{Key: "zone"}}
		a.expectStatuses()
	})
}

// Rule C7 for tasks.
func TestCommitsOfAStreamsMember(t *testing.T) {
	runScene(t, func(s *scene) {
		a := s.thread("a")
		work(aRebalance, a)
		old := a.Epoch
		work(aRebalance, a, s.thread("b"))
		kept := a.Owned[0].Number
		s.wantCode(commitCode(s.commit("a", old, kept)), nil)
		s.wantCode(commitCode(s.commit("a", old, 1-kept)), kerr.StaleMemberEpoch)
		s.wantCode(pend(t, s.c, txn{1, 1}, "a", old, tp{"t", kept, 8}), nil)
		s.wantCode(pend(t, s.c, txn{1, 1}, "a", old, tp{"t", 1 - kept, 8}), kerr.IllegalGeneration)
		s.wantCode(pend(t, s.c, txn{1, 1}, "a", a.Epoch, tp{"t", 1 - kept, 8}), kerr.IllegalGeneration)
		s.wantCode(s.c.MayFetch("g", "a", a.Epoch), nil)
		s.wantCode(s.c.MayFetch("g", "a", old), kerr.StaleMemberEpoch)

		s.wantCode(leave(s.c, "a", nil), nil) // as an operator does it
		s.wantCode(commitCode(s.commit("a", a.Epoch, kept)), kerr.UnknownMemberID)
	})
}

func TestGroupBecomesAStreamsGroupAndClassicAgain(t *testing.T) {
	runScene(t, func(s *scene) {
		old := s.classicConsumer()
		s.wantCode(commitCode(s.commit(old.id, old.generation, 0)), nil)
		a := s.thread("a")
		a.expectError(kerr.GroupIDNotFound)
		s.wantCode(leave(s.c, old.id, nil), nil)
		synctest.Wait()
		work(aRebalance, a)
		s.expect("streams Stable")
		s.wantCode((&classicConsumer{s: s}).sendJoin().get().ErrorCode, kerr.InconsistentGroupProtocol)
		s.consumer("c").expectError(kerr.GroupIDNotFound)

		a.leave()
		s.expect("streams Empty")
		s.classicConsumer()
		s.expect("classic Stable")
		if got := fetchAll(s.c, "g"); got != "t-0=7 " {
			t.Error(got)
		}
	})
}

func TestStreamsMemberJoinsBeforeTheEmptyClassicGroupIsStored(t *testing.T) {
	runScene(t, func(s *scene) {
		old := s.classicConsumer()
		s.set(func() { s.hold = true })
		s.wantCode(leave(s.c, old.id, nil), nil)
		joined := s.thread("a").send()
		s.release()
		if a := joined.get(); a.Err != nil {
			t.Fatal(a.Err)
		}
		s.expect("streams Assigning")
	})
}

func TestStreamsGroupExpiresOnlyWithoutMembers(t *testing.T) {
	runScene(t, func(s *scene) {
		a := s.thread("a")
		work(aRebalance, a)
		s.wantCode(commitCode(s.commit("a", a.Epoch, 0)), nil)
		deleted := newAnswer[int16](t)
		s.c.Delete(context.Background(), "g", deleted.reply)
		s.wantCode(deleted.get(), kerr.NonEmptyGroup)
		for range 150 {
			time.Sleep(30 * time.Second)
			a.sendHeartbeat()
		}
		if got := fetchAll(s.c, "g"); got != "t-0=7 " {
			t.Error(got)
		}
		time.Sleep(time.Minute)
		s.expect("streams Empty")
		time.Sleep(90 * time.Minute)
		s.expect("none")
	})
}

func TestRestoredStreamsGroupHasItsTopologyAndNoMembers(t *testing.T) {
	m := &StateMachine{st: newState()}
	testkit.NoErr(t, m.st.apply(streamsEntry()))
	m.DropMembers(time.UnixMilli(1234))
	if g := reread(m).nextGen("s"); len(g.Members) > 0 || g.Topology.Inputs()[0] != "t" {
		t.Errorf("%+v", g)
	}
	if b := stateBytes(t, m.st); !bytes.HasPrefix(b, []byte("CHRKGRP5")) || streamsEntry()[1] != 13 {
		t.Errorf("an older release would take the group for corruption: %q", b)
	}
}
