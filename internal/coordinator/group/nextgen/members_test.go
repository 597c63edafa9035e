package nextgen

import (
	"errors"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"
)

// topics is a Catalog. The first byte of a name is that of the id.
type topics map[string]int32

func (c topics) Topic(name string) (Topic, bool) {
	n, ok := c[name]
	return Topic{TopicID{name[0]}, name, n}, ok
}

func (c topics) Topics(Client) iter.Seq[Topic] {
	return func(yield func(Topic) bool) {
		for name := range c {
			t, _ := c.Topic(name)
			if !yield(t) {
				return
			}
		}
	}
}

// Standbys takes the number from an entry that is no topic.
func (c topics) Standbys(string) int { return int(c["#standbys"]) }

// stored is a group whose Changes are applied at once, after they were encoded.
type stored struct {
	*Group
	topics topics
}

func newStored(kind Kind, all topics) *stored { return &stored{New("g", kind, 0), all} }

func (s *stored) apply(c *Change) {
	if c == nil {
		return
	}
	c.Version = s.Version + 1
	c, err := decode(c.Append(nil))
	if err == nil {
		s.Group, err = Apply(s.Group, c)
	}
	if err != nil {
		panic(err)
	}
}

func (s *stored) ask(r Request) Answer {
	c, answers := Next(s.Group, []*Request{&r}, 77)
	s.apply(c)
	return answers[0]
}

func (s *stored) join(id string, names ...string) Answer {
	return s.ask(Request{Op: Join, Member: id, Topics: names})
}

// heartbeat sends a heartbeat that lists the assigned partitions.
func (s *stored) heartbeat(id string) Answer {
	m := s.Member(id)
	return s.ask(Request{Member: id, Epoch: m.Epoch, RebalanceMs: -1, Owned: Partitions(m.Assigned)})
}

func (s *stored) plan() {
	if p := NewPlan(s.Group, s.topics); p != nil {
		s.apply(Install(s.Group, p))
	}
}

func (s *stored) settle() {
	s.plan()
	for range 3 {
		for _, m := range s.Members {
			s.heartbeat(m.ID)
		}
	}
}

// has returns the partitions of all members, as "a: t0 t1; b:".
func (s *stored) has() string {
	var all []string
	for _, m := range s.Members {
		text := m.ID + ":"
		for _, o := range m.Assigned {
			text += fmt.Sprintf(" %c%d", o.Topic[0], o.Number)
		}
		all = append(all, text)
	}
	return strings.Join(all, "; ")
}

func (s *stored) expect(t *testing.T, state, has string) {
	t.Helper()
	if s.State() != state || s.has() != has {
		t.Fatalf("%s with %q, want %s with %q", s.State(), s.has(), state, has)
	}
}

func part(n int32) Partition { return Partition{TopicID{'t'}, n} }

func TestStepsOfARebalance(t *testing.T) {
	s := newStored(Consumer, topics{"t": 2})
	s.join("a", "t")
	s.expect(t, "Assigning", "a:")
	s.settle()
	s.expect(t, "Stable", "a: t0 t1")
	s.join("b", "t")
	s.plan()
	before := s.Member("a").Epoch
	if a := s.heartbeat("a"); !a.Assign || a.Member.Epoch != before || len(a.Member.Revoking) != 1 {
		t.Fatalf("a must first give a partition back: %+v", a.Member)
	}
	s.ask(Request{Member: "a", Epoch: before, RebalanceMs: -1}) // without a list, it has them as before
	s.heartbeat("b")
	s.expect(t, "Reconciling", "a: t0; b:")
	s.heartbeat("a")
	s.heartbeat("b")
	s.expect(t, "Stable", "a: t0; b: t1")
	s.ask(Request{Op: Leave, Member: "a"})
	s.ask(Request{Op: Leave, Member: "b"})
	if s.State() != "Empty" || s.EmptySinceMs != 77 || s.AssignmentEpoch != s.Epoch {
		t.Fatalf("%+v", s.Head)
	}
}

func TestChangeForAnotherVersionIsRefused(t *testing.T) {
	s := newStored(Consumer, topics{"t": 1})
	s.join("a", "t")
	overtaken, _ := Next(s.Group, []*Request{{Op: Join, Member: "b"}}, 1)
	s.join("c", "t")
	overtaken.Version = 100
	if _, err := Apply(s.Group, overtaken); !errors.Is(err, ErrConflict) {
		t.Fatalf("rule C1: %v", err)
	}
}

func TestMemberThatMissesAnswersIsNotFenced(t *testing.T) {
	s := newStored(Consumer, topics{"t": 4})
	s.join("a", "t")
	s.settle()
	known := Request{Member: "a", Epoch: s.Member("a").Epoch, RebalanceMs: -1, Owned: s.Member("a").TargetAssignment}
	for _, other := range []string{"b", "c", "d"} { // each one raises the epoch, and each answer to a is lost
		s.join(other, "x")
		s.plan()
		if a := s.ask(known); a.Err != nil {
			t.Fatalf("rule C8, after %s has joined: %v", other, a.Err)
		}
	}
	known.Owned = append(slices.Clone(known.Owned), part(4))
	if a := s.ask(known); a.Err != kerr.FencedMemberEpoch {
		t.Errorf("the previous epoch with another partition: %v", a.Err)
	}
	known.Epoch = s.Epoch + 1
	if a := s.ask(known); a.Err != kerr.FencedMemberEpoch {
		t.Errorf("a newer epoch: %v", a.Err)
	}
}

func TestWhichCommitsAreAccepted(t *testing.T) {
	s := newStored(Consumer, topics{"t": 2})
	s.join("a", "t")
	s.settle()
	first := s.Member("a").Epoch
	s.join("b", "t")
	s.plan()
	s.heartbeat("a")
	expect := func(want *kerr.Error, id string, epoch, partition int32) {
		t.Helper()
		if got := s.MayCommit(id, epoch, slices.Values([]Partition{part(partition)})); got != want {
			t.Errorf("%s with epoch %d for partition %d: %v, want %v", id, epoch, partition, got, want)
		}
	}
	expect(nil, "a", first, 1) // while it gives the partition back
	s.settle()
	s.expect(t, "Stable", "a: t0; b: t1")
	expect(nil, "a", first, 0)
	expect(kerr.StaleMemberEpoch, "a", first, 1)
	expect(kerr.StaleMemberEpoch, "a", s.Epoch, 1)
	expect(kerr.StaleMemberEpoch, "a", s.Epoch+1, 0)
	expect(kerr.StaleMemberEpoch, "b", first, 1)
	expect(nil, "b", s.Epoch, 1)
	expect(nil, "b", s.Epoch, 9)
	expect(kerr.StaleMemberEpoch, "b", first, 9)
	expect(kerr.UnknownMemberID, "c", s.Epoch, 0)
}

func TestStaticMemberKeepsItsPartitions(t *testing.T) {
	s := newStored(Consumer, topics{"t": 2})
	join := func(id, replaces string) Answer {
		return s.ask(Request{Op: Join, Member: id, Instance: "i", Topics: []string{"t"}, Replaces: replaces})
	}
	join("a", "")
	s.join("z", "t")
	s.settle()
	epoch := s.Epoch
	if err := join("b", "").Err; err != kerr.UnreleasedInstanceID {
		t.Fatalf("the instance is in use: %v", err)
	}
	s.ask(Request{Op: Pause, Member: "a"})
	s.expect(t, "Reconciling", "a: t0; z: t1")
	join("b", "")
	join("c", "b")
	s.expect(t, "Stable", "c: t0; z: t1")
	a := s.ask(Request{Member: "b", Instance: "i", Epoch: epoch})
	if a.Err != kerr.FencedInstanceID || s.Epoch != epoch {
		t.Errorf("the old member gets %v, and the epoch went from %d to %d", a.Err, epoch, s.Epoch)
	}
	if a := s.ask(Request{Op: Pause, Member: "z"}); a.Err != kerr.InvalidRequest {
		t.Errorf("a dynamic member pauses: %v", a.Err)
	}
}

func TestTargetFollowsAStaticMemberThatHasReturnedMeanwhile(t *testing.T) {
	s := newStored(Consumer, topics{"t": 2})
	s.ask(Request{Op: Join, Member: "a", Instance: "i", Topics: []string{"t"}})
	p := NewPlan(s.Group, s.topics)
	s.ask(Request{Op: Join, Member: "b", Instance: "i", Topics: []string{"t"}, Replaces: "a"})
	s.apply(Install(s.Group, p))
	s.heartbeat("b")
	s.expect(t, "Stable", "b: t0 t1")
}

func TestTargetsFollowTopics(t *testing.T) {
	s := newStored(Consumer, topics{"t": 1, "ux": 1})
	s.ask(Request{Op: Join, Member: "a", Topics: []string{"t", "v"}, Expression: new("u|w.")})
	s.settle()
	s.expect(t, "Stable", "a: t0")
	if NewPlan(s.Group, s.topics) != nil {
		t.Fatal("a plan without a change")
	}
	s.topics = topics{"t": 2, "v": 1, "wx": 1}
	s.settle()
	s.expect(t, "Stable", "a: t0 t1 v0 w0")
	delete(s.topics, "t")
	s.settle()
	s.expect(t, "Stable", "a: v0 w0")
	s.ask(Request{Member: "a", Epoch: s.Epoch, Topics: []string{}})
	s.expect(t, "Assigning", "a: w0") // it does not wait for the next target assignment
}

func TestExpressions(t *testing.T) {
	for expression, want := range map[string]bool{"ab|abc": true, `\Qabc`: true, "(^a.*)|(^x)": true, "b": false} {
		if matches, err := Matcher(expression); err != nil || matches("abc") != want {
			t.Errorf("%s: %v, want %v", expression, err, want)
		}
	}
	for _, expression := range []string{"a)(b", "(?!x)a", strings.Repeat("a{1000}", 100)} {
		if _, err := Matcher(expression); err == nil {
			t.Errorf("%.20s is accepted", expression)
		}
	}
}

func TestMembersChooseTheAssignor(t *testing.T) {
	s := newStored(Consumer, topics{"t": 3, "u": 3})
	s.ask(Request{Op: Join, Member: "a", Topics: []string{"t", "u"}, Assignor: new(Range)})
	s.join("b", "t", "u")
	s.settle()
	if s.Assignor != Range {
		t.Fatal(s.Assignor)
	}
	s.expect(t, "Stable", "a: t0 t1 u0 u1; b: t2 u2")
}

func TestMembersOfAShareGroupShareAPartition(t *testing.T) {
	s := newStored(Share, topics{"t": 1})
	s.join("a", "t")
	s.settle()
	s.join("b", "t")
	s.plan()
	s.heartbeat("b")
	s.expect(t, "Stable", "a: t0; b: t0")
}

func TestGroupFitsIntoAnEntry(t *testing.T) {
	s := newStored(Consumer, nil)
	large := &Classic{Protocols: []Protocol{{"p", make([]byte, MaxBytes/2)}}}
	if a := s.ask(Request{Op: Join, Member: "a", Classic: large}); a.Err != nil {
		t.Fatal(a.Err)
	}
	if a := s.ask(Request{Op: Join, Member: "b", Classic: large}); a.Err != kerr.GroupMaxSizeReached {
		t.Fatal(a.Err)
	}
}

// Requests come in batches, and target assignments are installed late. No partition ever has two owners, and in the end
// each has one.
func TestRandomRequests(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newStored(Consumer, topics{"t": 5, "u": 2})
		var late *Plan
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 4).Draw(t, "step") {
			case 0:
				late = NewPlan(s.Group, s.topics)
			case 1:
				if late != nil && len(s.Members) > 0 {
					s.apply(Install(s.Group, late))
				}
				late = nil
			default:
				c, _ := Next(s.Group, rapid.SliceOfN(randomRequest(s.Group), 1, 4).Draw(t, "requests"), 1)
				s.apply(c)
			}
			countOwned(t, s.Group)
		}
		wanted := map[string]int32{}
		for _, m := range s.Members {
			s.ask(Request{Op: Join, Member: m.ID, Instance: m.Instance, Topics: m.Topics})
			for _, name := range m.Topics {
				wanted[name] = s.topics[name]
			}
		}
		s.settle()
		if n := countOwned(t, s.Group); n != int(wanted["t"]+wanted["u"]) {
			t.Fatalf("%d partitions have an owner, want those of %v: %s", n, wanted, s.has())
		}
	})
}

func randomRequest(g *Group) *rapid.Generator[*Request] {
	return rapid.Custom(func(t *rapid.T) *Request {
		names := rapid.SampledFrom([]string{"a", "b", "c", "d"})
		r := &Request{
			Op:     rapid.SampledFrom([]Op{Heartbeat, Heartbeat, Heartbeat, Join, Join, Leave, Pause}).Draw(t, "op"),
			Member: names.Draw(t, "member"), Replaces: names.Draw(t, "replaces"),
			Instance: rapid.SampledFrom([]string{"", "", "i", "j"}).Draw(t, "instance"),
			Topics:   rapid.SampledFrom([][]string{nil, {"t"}, {"t"}, {"t", "u"}}).Draw(t, "topics"),
		}
		if m := g.Member(r.Member); m != nil && r.Op == Heartbeat {
			r.Epoch, r.Instance = m.Epoch, m.Instance
			if rapid.Bool().Draw(t, "lists") {
				r.Owned = Partitions(m.Assigned)
			}
		}
		return r
	})
}

func countOwned(t *rapid.T, g *Group) int {
	owners := map[Partition]string{}
	for _, m := range g.Members {
		for _, o := range slices.Concat(m.Assigned, m.Revoking) {
			if other, taken := owners[o.Partition]; taken {
				t.Fatalf("%s and %s have %v", other, m.ID, o.Partition)
			}
			owners[o.Partition] = m.ID
		}
	}
	return len(owners)
}

func TestMemoryOfALargeGroup(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	s := newStored(Consumer, topics{"t": 10_000})
	for i := range 1000 {
		client := Client{"consumer-billing-1", "/192.0.2.1", "User:billing"}
		s.ask(Request{Op: Join, Member: fmt.Sprintf("%022d", i), Client: client, Topics: []string{"t"}})
	}
	s.plan()
	var all []*Request
	for _, m := range s.Members {
		all = append(all, &Request{Member: m.ID, Epoch: m.Epoch, Client: m.Client})
	}
	c, _ := Next(s.Group, all, 1)
	s.apply(c)
	used := heap() - before
	t.Logf("1,000 members with 10,000 partitions need %d bytes", used)
	if used > 2<<20 || s.State() != "Stable" {
		t.Errorf("%s, with %d bytes", s.State(), used)
	}
}
