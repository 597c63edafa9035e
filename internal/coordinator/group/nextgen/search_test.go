//go:build integration

package nextgen

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// This file searches all orders of events for one partition and two members: requests that are lost, repeated and late,
// a deposed coordinator, an ended session and new target assignments. The decisions are those of Quick, Next, Install
// and Apply. In a Streams group the partition is a task, which a member can also have as a standby task.

var theOne = Partition{Topic: TopicID{1}}

// role says how a member has the partition.
type role uint8

const (
	lacks role = iota
	active
	standby
)

func (r role) list() []Partition { return [][]Partition{{}, {theOne}, {theOne.otherRole()}}[r] }

func roleIn(list []Partition) role {
	switch {
	case len(list) == 0:
		return lacks
	case list[0].IsStandby():
		return standby
	}
	return active
}

// phase is the next request of a client. Those with the new protocol only send heartbeats.
type phase uint8

const (
	heartbeats phase = iota
	joins
	syncs
)

type client struct {
	epoch int8
	phase phase
	owns  role
	// expired is true from the end of its session until it gets a newer answer. It may still read the partition.
	expired bool
}

type message struct {
	sent  bool
	epoch int8
	phase phase
	owns  role
}

type reply struct {
	sent, ok       bool
	assign, rejoin bool
	owns           role
	// old is true if the member's session has ended since.
	old   bool
	epoch int8
}

// version is a group without its Version, by its number in search.groups. 0 is none.
type version uint32

// entry is a Change on its way.
type entry struct {
	next    version
	touches [2]bool
	replies [2]reply
}

// world is a state of the search.
type world struct {
	applied, deposed  version
	onItsWay          entry
	deposedTouches    [2]bool
	clients           [2]client
	sent, late        [2]message // late ones are on connections that their client has given up
	replies           [2]reply
	targets, changes  int8 // the remaining numbers of such events
	expiries, repeats int8
}

type decision struct {
	quick bool
	entry
}

type question struct {
	of      version
	member  int
	touched bool
	message
}

type exhaustive struct {
	without string // the rule that is left out
	classic bool   // the first member has the classic protocol, and a cooperative assignor
	// processes are those of the members in a Streams group. They are empty in a consumer group.
	processes [2]string

	groups    []*Group
	numbers   map[string]version
	decisions map[question]decision
}

var (
	ids         = [2]string{"a", "b"}
	cooperative = &Classic{Protocols: []Protocol{{Name: "cooperative"}}}
)

func (s *exhaustive) number(g *Group) version {
	whole := g.Whole()
	whole.Version = 1
	key := string(whole.Append(nil))
	if _, ok := s.numbers[key]; !ok {
		s.numbers[key] = version(len(s.groups))
		s.groups = append(s.groups, whole.Group())
	}
	return s.numbers[key]
}

func (s *exhaustive) entryOf(from version, c *Change) entry {
	c.Version = 2
	next, err := Apply(s.groups[from], c)
	if err != nil {
		panic(err)
	}
	return entry{next: s.number(next), touches: [2]bool{c.Touches(ids[0]), c.Touches(ids[1])}}
}

func (s *exhaustive) request(member int, m message) *Request {
	r := &Request{Member: ids[member], Epoch: int32(m.epoch), Owned: m.owns.list()}
	if s.processes[member] != "" {
		r.Streams = &StreamsRequest{StreamsMember: StreamsMember{Process: s.processes[member]}, Topology: counting}
	}
	switch classic := s.classic && member == 0; {
	case classic && m.phase == joins:
		r.Op, r.Classic = Join, cooperative
	case classic:
		r.Op = Verify
	case m.epoch == 0:
		r.Op = Join
	}
	return r
}

// decide returns the coordinator's decision about a request.
func (s *exhaustive) decide(q question) decision {
	if d, ok := s.decisions[q]; ok {
		return d
	}
	g, r := s.groups[q.of], s.request(q.member, q.message)
	var onItsWay *Change
	if q.touched && s.without != "C3" {
		onItsWay = &Change{Removed: []string{r.Member}}
	}
	c, answers := Next(g, []*Request{r}, 1)
	d := decision{entry: s.entryOf(q.of, c)}
	_, d.quick = Quick(g, onItsWay, r)
	if s.without == "C4" {
		d.quick = d.next == q.of && onItsWay == nil
	}
	d.replies[q.member].sent = true
	if a := answers[0]; a.Err == nil {
		d.replies[q.member] = reply{
			sent: true, ok: true, epoch: int8(a.Member.Epoch), assign: a.Assign,
			owns: roleIn(Partitions(a.Member.Assigned)), rejoin: s.groups[d.next].MustRejoin(a.Member),
		}
	}
	s.decisions[q] = d
	return d
}

type step func(name string, next world)

func (s *exhaustive) steps(w world, take step) {
	for i := range w.clients {
		s.clientSteps(w, i, take)
		if w.sent[i].sent {
			n := w
			n.sent[i] = message{}
			if s.without != "C6" {
				n.late[i] = message{}
			}
			s.deliver(n, i, w.sent[i], true, take)
		}
		if w.late[i].sent {
			n := w
			n.late[i] = message{}
			s.deliver(n, i, w.late[i], false, take)
		}
	}
	if w.onItsWay.next == 0 {
		s.coordinatorSteps(w, take)
	} else {
		n := w
		n.applied, n.onItsWay = w.onItsWay.next, entry{}
		for i, r := range w.onItsWay.replies {
			if r.sent {
				n.replies[i] = r
			}
		}
		take("apply", n)
	}
	s.leaderSteps(w, take)
}

func (s *exhaustive) clientSteps(w world, i int, take step) {
	c, waits := w.clients[i], w.sent[i].sent || w.replies[i].sent || w.onItsWay.replies[i].sent
	n := w
	n.sent[i] = message{sent: true, epoch: c.epoch, phase: c.phase, owns: c.owns}
	n.replies[i], n.onItsWay.replies[i] = reply{}, reply{}
	switch {
	case !waits:
		take(ids[i]+" sends", n)
	case w.repeats > 0:
		n.repeats--
		if !s.classic || i > 0 { // the classic protocol has no rule against late requests
			n.late[i] = w.sent[i]
		}
		take(ids[i]+" repeats", n)
	}
	if r := w.replies[i]; r.sent {
		n = w
		n.replies[i], n.clients[i] = reply{}, c.after(r, s.classic && i == 0)
		take(ids[i]+" receives", n)
	}
}

func (c client) after(r reply, classic bool) client {
	switch {
	case !r.ok && classic:
		return client{phase: joins}
	case !r.ok:
		return client{}
	case !classic && r.assign:
		c.owns = r.owns
	case classic && c.phase == joins:
		c.phase = syncs
	case classic && c.phase == syncs:
		c.phase, c.owns = heartbeats, r.owns
	case classic && r.rejoin:
		c.phase = joins
	}
	c.epoch = r.epoch
	c.expired = c.expired && (r.old || (classic && c.phase == syncs)) // a classic one learns its partitions last
	return c
}

// deliver lets either coordinator handle a request. awaited is false if the client has given it up.
func (s *exhaustive) deliver(w world, i int, m message, awaited bool, take step) {
	answered := func(d decision) world {
		n := w
		if awaited {
			n.replies[i] = d.replies[i]
		}
		return n
	}
	switch d := s.decide(question{w.applied, i, w.onItsWay.touches[i], m}); {
	case d.quick:
		take(ids[i]+" is answered", answered(d))
	case w.onItsWay.next == 0:
		n := w
		if s.without == "C2" {
			n = answered(d)
		}
		n.onItsWay = d.entry
		if !awaited || s.without == "C2" {
			n.onItsWay.replies[i] = reply{}
		}
		take(ids[i]+" is proposed", n)
	}
	if w.deposed == 0 {
		return
	}
	if d := s.decide(question{w.deposed, i, w.deposedTouches[i], m}); d.quick {
		take(ids[i]+" is answered by the deposed one", answered(d))
	}
}

// coordinatorSteps proposes the end of a session, or a target assignment.
func (s *exhaustive) coordinatorSteps(w world, take step) {
	g := s.groups[w.applied]
	for at, m := range g.Members {
		i := slices.Index(ids[:], m.ID)
		if w.expiries > 0 && (w.deposed == 0 || s.without == "C5") {
			c, _ := Next(g, []*Request{{Op: Leave, Member: m.ID}}, 1)
			n := w
			n.onItsWay, n.expiries = s.entryOf(w.applied, c), w.expiries-1
			n.clients[i].expired, n.replies[i].old = true, w.replies[i].sent
			take(m.ID+" expires", n)
		}
		for _, roles := range s.targets() {
			if w.targets == 0 || roleIn(m.TargetAssignment) == roles[0] {
				continue
			}
			p := &Plan{from: g, targets: slices.Repeat([][]Partition{roles[1].list()}, len(g.Members))}
			p.targets[at] = roles[0].list()
			n := w
			n.onItsWay, n.targets = s.entryOf(w.applied, Install(g, p)), w.targets-1
			take(fmt.Sprint("target ", roles, " for ", m.ID), n)
		}
	}
}

// targets returns the possible target assignments, as the roles of one member and of the other one.
func (s *exhaustive) targets() [][2]role {
	switch s.processes[0] {
	case "":
		return [][2]role{{active, lacks}}
	case s.processes[1]:
		return [][2]role{{active, lacks}, {standby, lacks}}
	}
	return [][2]role{{active, standby}}
}

func (s *exhaustive) leaderSteps(w world, take step) {
	if w.deposed != 0 {
		n := w
		n.deposed, n.deposedTouches = 0, [2]bool{}
		take("the deposed one ends", n)
	}
	for _, committed := range []version{w.applied, w.onItsWay.next} {
		if w.changes == 0 || committed == 0 {
			continue
		}
		n := w
		n.deposed, n.deposedTouches = w.applied, w.onItsWay.touches
		n.applied, n.onItsWay, n.changes = committed, entry{}, w.changes-1
		if s.without != "C6" {
			n.late = [2]message{}
		}
		take("new coordinator", n)
	}
}

// fault returns the invariant that a world violates, or "".
func (s *exhaustive) fault(w world) string {
	g, holders := s.groups[w.applied], 0
	excludes := func(r role) bool { return r == active || (r == standby && s.processes[0] == s.processes[1]) }
	for _, m := range g.Members {
		if excludes(roleIn(m.Held())) { // an active task comes first
			holders++
		}
		if len(m.Assigned) > 1 {
			return "a member has both roles"
		}
		if m.Epoch > g.AssignmentEpoch || g.AssignmentEpoch > g.Epoch {
			return "epochs out of order"
		}
	}
	reads := func(c client) bool { return excludes(c.owns) && !c.expired }
	switch {
	case holders > 1:
		return "the coordinator has two owners"
	case reads(w.clients[0]) && reads(w.clients[1]):
		return "both clients read the partition"
	}
	return ""
}

// run returns the number of worlds, and the events that lead to the first fault; "" if there is none.
func (s *exhaustive) run(start world) (worlds int, fault string) {
	s.groups, s.numbers, s.decisions = []*Group{nil}, map[string]version{}, map[question]decision{}
	first := New("g", Consumer, 0)
	if s.classic {
		first, _ = FromClassic("g", 1, nil, []*Member{{ID: "a", Classic: cooperative, Assigned: []Owned{{theOne, 0}}}})
		start.clients[0] = client{epoch: 1, owns: active}
	}
	if s.processes[0] != "" {
		first = New("g", Streams, 0)
		first.Topology = counting
	}
	start.applied = s.number(first)
	queue, parents, seen := []world{start}, []int32{-1}, map[world]struct{}{start: {}}
	for at := 0; at < len(queue); at++ {
		if fault = s.fault(queue[at]); fault != "" {
			return len(queue), fault + ": " + s.path(queue, parents, int32(at))
		}
		s.steps(queue[at], func(_ string, n world) {
			if _, ok := seen[n]; !ok {
				seen[n] = struct{}{}
				queue, parents = append(queue, n), append(parents, int32(at))
			}
		})
	}
	return len(queue), ""
}

func (s *exhaustive) path(worlds []world, parents []int32, at int32) string {
	var names []string
	for ; parents[at] >= 0; at = parents[at] {
		found := ""
		s.steps(worlds[parents[at]], func(name string, n world) {
			if n == worlds[at] {
				found = name
			}
		})
		names = append(names, found)
	}
	slices.Reverse(names)
	return strings.Join(names, ", ")
}

// With CHRONIK_FULL=1, all kinds of faults meet in one search.
func TestNoOrderOfEventsGivesTwoOwners(t *testing.T) {
	starts := []world{
		{targets: 2, changes: 1, repeats: 1},
		{targets: 2, expiries: 1, repeats: 1},
		{targets: 2, changes: 1, expiries: 1},
	}
	if os.Getenv("CHRONIK_FULL") != "" {
		starts = []world{{targets: 2, changes: 1, expiries: 1, repeats: 1}}
	}
	for _, classic := range []bool{false, true} {
		for _, start := range starts {
			worlds, fault := (&exhaustive{classic: classic}).run(start)
			t.Logf("%d worlds", worlds)
			if fault != "" || worlds < 10_000 {
				t.Errorf("with a classic member: %v, after %d worlds: %s", classic, worlds, fault)
			}
		}
	}
}

func searchStreams(t *testing.T, starts ...world) {
	for _, processes := range [][2]string{{"p", "q"}, {"p", "p"}} {
		for _, start := range starts {
			worlds, fault := (&exhaustive{processes: processes}).run(start)
			t.Logf("%d worlds", worlds)
			if fault != "" || worlds < 1000 {
				t.Errorf("with the processes %v, after %d worlds: %s", processes, worlds, fault)
			}
		}
	}
}

// Rule C12, and one owner for an active task.
func TestNoOrderOfEventsGivesATaskTwice(t *testing.T) {
	searchStreams(t, world{targets: 2, repeats: 1})
}

func TestFull_NoOrderOfFaultsGivesATaskTwice(t *testing.T) {
	testkit.Full(t)
	searchStreams(t, world{targets: 3, repeats: 1}, world{targets: 2, changes: 1, repeats: 1},
		world{targets: 2, expiries: 1, repeats: 1}, world{targets: 2, changes: 1, expiries: 1})
}

func TestSearchFindsAFaultWithoutEachRule(t *testing.T) {
	for rule, start := range map[string]world{
		"C2": {targets: 2, changes: 1},
		"C3": {targets: 2, expiries: 1},
		"C4": {targets: 2, changes: 1, repeats: 1},
		"C5": {targets: 2, changes: 1, expiries: 1},
		"C6": {targets: 2, repeats: 1},
	} {
		worlds, fault := (&exhaustive{without: rule}).run(start)
		t.Log(fmt.Sprintf("without %s, after %d worlds:", rule, worlds), fault)
		if fault == "" {
			t.Errorf("the search does not need rule %s", rule)
		}
	}
}
