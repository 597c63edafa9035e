package nextgen

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"

	"chronik/internal/coordinator/group/topology"
)

// reading returns a topology that reads a topic, and has its state in the topic "log".
func reading(topic string, epoch int32) *Topology {
	return NewTopology(&topology.Topology{Epoch: epoch, Subtopologies: []topology.Subtopology{
		{ID: "0", Sources: []string{topic}, Changelogs: []topology.Internal{{Name: "log"}}},
	}})
}

var counting = reading("t", 0)

func streamsJoin(id, process string, t *Topology) Request {
	member := StreamsMember{Process: process, TopologyEpoch: t.Epoch}
	return Request{Op: Join, Member: id, Streams: &StreamsRequest{StreamsMember: member, Topology: t}}
}

func newStreams(tasks, standbys int32) *stored {
	return newStored(Streams, topics{"t": tasks, "u": tasks, "log": tasks, "#standbys": standbys})
}

// expectTasks compares the assigned tasks of all members with a text such as "a: 0 (1); b:". Standby tasks are in
// brackets.
func (s *stored) expectTasks(t *testing.T, want string) {
	t.Helper()
	var all []string
	for _, m := range s.Members {
		text := m.ID + ":"
		for _, o := range m.Assigned {
			text += fmt.Sprintf(map[bool]string{false: " %d", true: " (%d)"}[o.IsStandby()], o.Number)
		}
		all = append(all, text)
	}
	if got := strings.Join(all, "; "); got != want {
		t.Fatalf("%q, want %q", got, want)
	}
}

func (s *stored) retarget(targets ...[]Partition) {
	s.apply(Install(s.Group, &Plan{from: s.Group, targets: targets}))
}

func TestTaskChangesItsRoleWithOneAnswer(t *testing.T) {
	s := newStreams(1, 1)
	s.ask(streamsJoin("a", "p", counting))
	s.settle()
	s.ask(streamsJoin("b", "q", counting))
	s.settle()
	s.expectTasks(t, "a: 0; b: (0)")
	task, epoch := Task("0", 0, false), s.Epoch
	s.retarget([]Partition{task.otherRole()}, []Partition{task})
	s.heartbeat("b")
	s.heartbeat("a")
	s.heartbeat("b")
	s.expectTasks(t, "a: (0); b: (0)")
	if err := s.MayCommit("a", epoch, slices.Values([]Partition{task})); err != nil {
		t.Fatal("the last commit before it gives the task back:", err)
	}
	s.heartbeat("a")
	s.heartbeat("b")
	s.expectTasks(t, "a: (0); b: 0")
	if s.MayCommit("a", epoch, slices.Values([]Partition{task})) == nil {
		t.Fatal("a standby task may commit")
	}

	s.settle()
	s.ask(Request{Op: Leave, Member: "b"})
	s.plan()
	missed := Request{Member: "a", Epoch: s.Member("a").Epoch, Owned: []Partition{task.otherRole()}}
	for range 2 { // rule C8
		if a := s.ask(missed); a.Err != nil || !a.Assign {
			t.Fatalf("%+v", a)
		}
	}
	s.expectTasks(t, "a: 0")
}

// Rule C13.
func TestTopologyChangesOnlyWithoutMembers(t *testing.T) {
	s := newStreams(1, 0)
	s.ask(streamsJoin("a", "p", reading("t", 1)))
	late := NewPlan(s.Group, s.topics)
	for _, other := range []*Topology{reading("u", 1), reading("t", 2)} {
		if a := s.ask(streamsJoin("b", "q", other)); a.Err != kerr.InvalidRequest || a.Expected == nil {
			t.Fatalf("%+v", a)
		}
	}
	leave, join := Request{Op: Leave, Member: "a"}, streamsJoin("a", "p", reading("u", 1))
	c, _ := Next(s.Group, []*Request{&leave, &join}, 1)
	s.apply(c)
	if Install(s.Group, late) != nil {
		t.Fatal("a target assignment of the old topology is installed")
	}
	s.ask(streamsJoin("b", "q", reading("t", 0)))
	s.ask(leave)
	s.settle()
	s.expectTasks(t, "b:")
	if subscribed := s.Subscribed(); !s.IsStale(s.Member("b")) || !subscribed("u") || subscribed("t") {
		t.Fatalf("%+v", s.Topology.Topology)
	}
}

func TestTasksFollowTheTopicsAndTheSettings(t *testing.T) {
	s := newStored(Streams, topics{"t": 1})
	s.ask(streamsJoin("a", "p", counting))
	for _, step := range []struct {
		change       func()
		state, tasks string
	}{
		{func() {}, "NotReady", "a:"},
		{func() { s.topics["log"] = 1 }, "Stable", "a: 0"},
		{func() { s.ask(streamsJoin("b", "q", counting)) }, "Stable", "a: 0; b:"},
		{func() { s.topics["#standbys"] = 1 }, "Stable", "a: 0; b: (0)"},
		{func() { s.topics["t"] = 2 }, "NotReady", "a:; b:"},
	} {
		step.change()
		s.settle()
		s.expectTasks(t, step.tasks)
		if s.State() != step.state || NewPlan(s.Group, s.topics) != nil {
			t.Fatalf("%s with %s", s.State(), step.tasks)
		}
	}
}

func TestMemberGetsTheTasksOnItsDisk(t *testing.T) {
	for number, want := range []string{"a: 0; b: 1", "a: 1; b: 0"} {
		s, join := newStreams(2, 0), streamsJoin("a", "p", counting)
		join.Streams.Stored = []Partition{Task("0", int32(number), false)}
		s.ask(join)
		s.ask(streamsJoin("b", "q", counting))
		s.settle()
		s.expectTasks(t, want)
	}
}

func TestStaticMemberKeepsItsTasksInANewProcess(t *testing.T) {
	s, join := newStreams(2, 0), streamsJoin("a", "p", counting)
	join.Instance = "i"
	s.ask(join)
	s.settle()
	s.ask(Request{Op: Pause, Member: "a"})
	join = streamsJoin("b", "q", counting)
	join.Instance = "i"
	s.ask(join)
	s.expectTasks(t, "b: 0 1")
	moved := Request{Member: "b", Epoch: s.Member("b").Epoch, Streams: streamsJoin("b", "p", counting).Streams}
	if a := s.ask(moved); a.Err != kerr.FencedMemberEpoch {
		t.Fatalf("a heartbeat from another process: %+v", a)
	}
}

// Rule C12.
func TestStaticMemberWaitsForATaskThatItsNewProcessHas(t *testing.T) {
	s, join := newStreams(1, 1), streamsJoin("a", "p", counting)
	join.Instance = "i"
	s.ask(join)
	s.settle()
	s.ask(streamsJoin("b", "q", counting))
	s.settle()
	join.Streams = streamsJoin("a", "q", counting).Streams
	s.ask(join)
	s.expectTasks(t, "a:; b: (0)")
}

// Requests come in batches, members change their processes, and target assignments are installed late. Rule C12 always
// holds, and in the end each task runs.
func TestRandomStreamsRequests(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newStreams(3, 1)
		s.ask(streamsJoin("a", "p", counting))
		var late *Plan
		for range rapid.IntRange(20, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 5).Draw(t, "step") {
			case 0:
				late = NewPlan(s.Group, s.topics)
			case 1:
				if late != nil && len(s.Members) > 0 {
					s.apply(Install(s.Group, late))
				}
				late = nil
			case 2:
				if len(s.Members) > 0 {
					s.settle()
				}
			default:
				requests := rapid.SliceOfN(randomRequest(s.Group), 1, 4).Draw(t, "requests")
				for _, r := range requests {
					r.Topics = nil
					if r.Op == Join {
						process := rapid.SampledFrom([]string{"p", "q"}).Draw(t, "process")
						r.Streams = streamsJoin("", process, counting).Streams
					}
				}
				c, _ := Next(s.Group, requests, 1)
				s.apply(c)
			}
			countActive(t, s.Group)
		}
		s.ask(streamsJoin("e", "p", counting))
		for _, m := range s.Members {
			if m.Away {
				s.ask(Request{Op: Leave, Member: m.ID})
			}
		}
		s.settle()
		s.settle()
		if n := countActive(t, s.Group); n != 3 || s.State() != "Stable" {
			t.Fatalf("%s with %d active tasks", s.State(), n)
		}
	})
}

func countActive(t *rapid.T, g *Group) (n int) {
	holders := map[string]string{}
	claim := func(m *Member, what ...any) {
		key := fmt.Sprint(what...)
		if other := holders[key]; other != "" && other != m.ID {
			t.Fatalf("%s and %s have %s", other, m.ID, key)
		}
		holders[key] = m.ID
	}
	for _, m := range g.Members {
		for _, p := range m.Held() {
			claim(m, "task ", p.Number, " in process ", m.Streams.Process)
			if !p.IsStandby() {
				claim(m, "active task ", p.Number)
				n++
			}
		}
		for _, o := range m.Assigned {
			if _, both := find(m.Assigned, o.otherRole()); both {
				t.Fatalf("%s has task %d in both roles", m.ID, o.Number)
			}
		}
	}
	return n
}

func TestTasksStayWhenATopicIsMissingForAMoment(t *testing.T) {
	s := newStreams(2, 0)
	for _, id := range []string{"b", "a"} {
		s.ask(streamsJoin(id, id, counting))
		s.settle()
	}
	s.expectTasks(t, "a: 1; b: 0")
	s.apply(Install(s.Group, NewPlan(s.Group, topics{"t": 2})))
	s.apply(Install(s.Group, NewPlan(s.Group, topics{"t": 2, "log": 2})))
	s.settle()
	s.expectTasks(t, "a: 1; b: 0")
}
