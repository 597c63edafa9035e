//go:build integration

package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/raft/raftgroup"
)

const (
	// degradedEvery has no factor in common with the number of degradations, so a sweep gets to all of them.
	degradedEvery = 7 // seeds
	// Only one of fullLoadEvery such runs may have the costly clients that copy and compact.
	fullLoadEvery = 4
	// servedWithin is the time within which clients must get past a stalled node.
	servedWithin = 5 * time.Second
	// fastAfter is the time after which clients must not feel a slow node any more.
	fastAfter = 15 * time.Second
	// measuredFor is the time over which delays are measured.
	measuredFor = 6 * time.Second
	// startEnds comes before the first measurement. Then the fault begins more than 10 s after the start of the nodes, so
	// that a lag is no part of a rejoin, which would excuse it (rule U3).
	startEnds = 7 * time.Second
	// chanceDelay is what a checkpoint or a new file may add to the few operations of that time.
	chanceDelay = 10 * time.Millisecond
	// curedWithin is the time without a fault after which a node must lead again. Each relapse doubles it.
	curedWithin = time.Minute
	// agreedWithin is the time that nodes have to hear of each other's demotions.
	agreedWithin = time.Second
	// degradedStep is the time between two checks. These runs are long, so it is more than a step.
	degradedStep = 4 * step
	// nodesCured is in the result of every run, so that a sweep notices if it stays 0.
	nodesCured = "degraded nodes that led again"
)

var (
	// degradations are the long faults. The seeds take turns with them.
	degradations = []string{
		"hung-data", "hung-log", "slow-data", "slow-log", "narrow-in", "narrow-out", "loss", "throttle", "flapping",
		"all-slow", "no-clients", "none",
	}
	// secondFaults hit another node during a degradation. Only own-power hits the degraded one.
	secondFaults = []string{
		"own-power", "own-power", "own-power", "power", "roll", "pause", "isolate", "hung-data", "slow-data",
	}
)

// degradedOptions are the flags of the part degraded. The seed decides those that are empty.
type degradedOptions struct {
	kind, second string
	demote       bool
}

func (o *degradedOptions) addFlags() {
	oneOf := func(to *string, name, usage string, values []string) {
		flag.Func(name, fmt.Sprintf("%s: one of %v", usage, values), func(value string) error {
			if !slices.Contains(values, value) {
				return errors.New("no such fault")
			}
			*to = value
			return nil
		})
	}
	oneOf(&o.kind, "degradation", "long fault of the part degraded", degradations)
	oneOf(&o.second, "second", "fault during the degradation", slices.Compact(append([]string{"none"}, secondFaults...)))
	flag.BoolVar(&o.demote, "demote", true, "the setting cluster.demote_sick_nodes")
}

// hasDegraded reports whether a run has the part degraded. Like overload, it yields to the parts that are asked for.
func (o *options) hasDegraded() bool {
	if o.always[0] == "" && o.plan == nil {
		return o.seed%degradedEvery == 0
	}
	return slices.Contains(o.always, "degraded")
}

// degraded is a run in which one node has a long fault but goes on running. Clients must be served meanwhile.
type degraded struct {
	degradedOptions
	w       *world
	node    *node
	clients []*timedClient
	// suspects are the nodes that may be demoted.
	suspects []*node
	// excusedUntil is the time before which the waits of clients do not count.
	excusedUntil time.Time
	// manyDemoted is the time since which at least half of the nodes are demoted; zero: fewer are.
	manyDemoted time.Time
}

// newDegraded gives the world three to five nodes with the default timeouts.
func newDegraded(w *world) *degraded {
	s := &degraded{degradedOptions: w.opt.degraded, w: w}
	rng := w.rand("degraded")
	s.kind = cmp.Or(s.kind, degradations[(w.opt.seed-1)%uint64(len(degradations))])
	if second := secondFaults[rng.IntN(len(secondFaults))]; rng.IntN(2) == 0 {
		s.second = cmp.Or(s.second, second)
	}
	if w.opt.skip[0] {
		s.kind = "none"
	}
	if w.opt.skip[1] || s.second == "" || s.isHarmless() || s.kind == "flapping" {
		s.second = "none"
	}
	w.check, w.large = newChecker(w), newLarge(w)
	nodes := cmp.Or(w.opt.nodes, []int{3, 3, 3, 3, 4, 5}[rng.IntN(6)])
	twoDisks := rng.IntN(3) > 0 || strings.HasSuffix(s.kind, "-log")
	for id := 1; id <= nodes; id++ {
		n := newNode(w, id, nodes)
		n.cfg.Raft.ElectionTimeout = config.Default().Raft.ElectionTimeout
		// With smaller files, a slow disk does little else than begin new ones. Its node then never ends a rejoin,
		// which excuses it (rule U3).
		n.cfg.Raftlog.FileBytes, n.cfg.Raftlog.MaxBytes = 4*logFileBytes, 4<<20
		if twoDisks {
			n.addLogDisk()
		}
		w.nodes = append(w.nodes, n)
	}
	w.say("degraded", "nodes", nodes, "two_disks", twoDisks)
	w.load = newPlainLoad(w)
	if w.has("full-load", fullLoadEvery) {
		w.load.txns, w.load.keys = newTransactions(w), newCompaction(w)
	}
	return s
}

// isHarmless reports whether no node is worse than the others.
func (s *degraded) isHarmless() bool { return s.kind == "none" || s.kind == "all-slow" }

// limit returns the time within which clients must get past the fault.
func (s *degraded) limit() time.Duration {
	switch s.kind {
	case "hung-data", "hung-log", "narrow-in", "narrow-out", "flapping", "none":
		return servedWithin
	}
	return fastAfter
}

func (s *degraded) run() {
	w := s.w
	if !w.load.create(timedTopic, int32(len(w.nodes)), nil) {
		return
	}
	if s.kind == "no-clients" {
		w.startProbe("127.0.0.2")
		if s.second != "none" { // after a restart, the silence of clients is no witness
			w.startProbe("127.0.0.3")
		}
	}
	s.clients = startTimedClients(w)
	s.pass(startEnds)
	usual := s.measure()
	if !w.await("a leader is chosen for the fault", convergence, s.chooseNode) {
		return
	}
	switch {
	case s.isHarmless():
		end := s.begin(s.kind)
		s.pass(fastAfter + measuredFor)
		if s.kind == "all-slow" {
			s.checkNamed()
		}
		end()
		s.finishLoad()
	case s.kind == "flapping":
		s.flap()
	default:
		s.degrade(usual)
		s.finishLoad()
		s.awaitCure(curedWithin)
	}
	if w.await("the cluster is whole", convergence, w.whole) &&
		w.await("without a fault the cluster is healthy", convergence, w.healthy) {
		w.check.end()
	}
}

// chooseNode chooses the leader of the metadata or of a coordinator.
func (s *degraded) chooseNode() error {
	groups := s.w.nodes[0].source().Cluster().Internal
	g := groups[s.w.rand("degraded").IntN(len(groups))]
	if g.Leader <= 0 {
		return fmt.Errorf("%s has no leader", g.RaftGroup)
	}
	s.node = s.w.nodes[g.Leader-1]
	s.w.check.atRisk.Store(g.Leader)
	if !s.isHarmless() {
		s.suspects = []*node{s.node}
	}
	return nil
}

// begin starts a fault of the degraded node. The returned function ends it.
func (s *degraded) begin(kind string) (end func()) { return s.beginAt(s.node, kind) }

func (s *degraded) beginAt(n *node, kind string) (end func()) {
	f := newFault(s.w, s.w.rand("plan"), []string{kind})
	f.node, f.span = n.id, time.Hour
	return f.begin()
}

// degrade lets the fault last until clients must be as fast as usual, and checks that they are.
func (s *degraded) degrade(usual []time.Duration) {
	w := s.w
	end := s.begin(s.kind)
	defer end()
	if s.second != "none" {
		s.passUpTo(8 * time.Second)
	}
	switch s.second {
	case "none":
	case "own-power":
		s.excusedUntil = time.Now()
		restart := s.begin("power")
		s.passUpTo(servedWithin)
		if strings.HasPrefix(s.kind, "hung-") { // no node starts with such a disk
			end()
			restart()
			return
		}
		restart()
	default:
		s.disturbOther()
	}
	if !s.passLimit() {
		return
	}
	for i, delay := range s.measure() {
		w.say("delay", "of", s.clients[i].name, "usual", usual[i], "now", delay)
		counts := s.second == "none" && s.clients[i].name != settingsClient
		if counts && delay > 2*usual[i]+chanceDelay {
			w.fail("a degraded node delays no client", "%s takes %v with %s of node %d, and %v without",
				s.clients[i].name, delay, s.kind, s.node.id, usual[i])
		}
	}
	if led := s.node.led(); len(led) > 0 {
		w.fail("a degraded node leads nothing", "node %d has %s, and leads %v", s.node.id, s.kind, led)
	}
	s.checkNamed()
}

// passLimit lets the time of the limit pass. A rejoin after a restart excuses a delay (rule U3), so that time begins
// after it. The result is false if the node is too slow to end its rejoin.
func (s *degraded) passLimit() (isJudged bool) {
	began := time.Now()
	for since := began; time.Since(since) < s.limit() && !s.w.failed(); {
		s.pass(min(degradedStep, s.limit()-time.Since(since)))
		if src := s.node.source(); s.second == "own-power" && src != nil && src.Rejoining() {
			since = time.Now()
			if since.Sub(began) > 2*fastAfter {
				return false
			}
		}
	}
	return true
}

// disturbOther gives another node the second fault. Meanwhile a Raft group may lack its majority.
func (s *degraded) disturbOther() {
	other := s.neighbour()
	s.suspects = append(s.suspects, other)
	s.excusedUntil = time.Now().Add(time.Hour)
	end := s.beginAt(other, s.second)
	s.passUpTo(10 * time.Second)
	end()
	s.excusedUntil = time.Now().Add(attemptTimeout)
	s.pass(attemptTimeout)
}

// neighbour returns one of the nodes beside the degraded one.
func (s *degraded) neighbour() *node {
	nodes := s.w.nodes
	return nodes[(s.node.id+s.w.rand("degraded").IntN(len(nodes)-1))%len(nodes)]
}

// checkNamed checks that the verdict of another node names the degraded one.
func (s *degraded) checkNamed() {
	other := s.neighbour()
	h, _ := other.verdict()
	// A node accepts a restarted peer only after a write to its raftlog. Until then, that peer finds the link broken.
	logHangs := s.kind == "hung-log" || (s.kind == "hung-data" && s.node.cfg.Raftlog.Dir == "")
	refused := logHangs && (s.second == "roll" || s.second == "power") && slices.Contains(s.suspects, other)
	names := func(p api.Problem) bool {
		named := p.Kind == "node_sick" || (refused && (p.Kind == "node_down" || p.Kind == "broken_link"))
		return named && slices.Contains(p.Nodes, int32(s.node.id))
	}
	if !slices.ContainsFunc(h.Problems, names) {
		s.w.fail("health names a degraded node", "node %d has %s, and node %d says: %+v", s.node.id, s.kind, other.id,
			h.Problems)
	}
}

// flap lets a disk hang again and again. The node must not lead in short pauses, and must wait longer after a relapse.
func (s *degraded) flap() {
	hang := func() {
		end := s.begin("hung-data")
		s.pass(servedWithin)
		end()
	}
	for range 2 {
		hang()
		s.passUpTo(10 * time.Second)
		if led := s.node.led(); len(led) > 0 {
			s.w.fail("leaderships move ever more rarely", "node %d leads %v between two faults", s.node.id, led)
		}
	}
	s.finishLoad()
	hang()
	first := s.awaitCure(curedWithin)
	hang()
	if second := s.awaitCure(2 * curedWithin); second < first*3/2 {
		s.w.fail("leaderships move ever more rarely", "node %d led again after %v, and after %v the next time",
			s.node.id, first, second)
	}
}

// finishLoad ends the clients when the node has had time to catch up. The long wait for its cure is cheap without them.
func (s *degraded) finishLoad() {
	s.pass(3 * time.Second)
	s.clients = nil
	s.w.load.finish()
}

// awaitCure returns the time until the node leads again.
func (s *degraded) awaitCure(limit time.Duration) time.Duration {
	began := time.Now()
	for !s.w.failed() && (s.node.isDemoted() || len(s.node.led()) == 0) {
		if time.Since(began) > limit {
			s.w.fail("a cured node leads again", "node %d does not, %v after %s", s.node.id, limit, s.kind)
		}
		time.Sleep(time.Second)
		s.step()
	}
	s.w.say("the node leads again", "took", time.Since(began))
	s.w.count(nodesCured, 1)
	return time.Since(began)
}

// measure returns the delay of each client in the next seconds.
func (s *degraded) measure() (delays []time.Duration) {
	for _, c := range s.clients {
		c.takeDelay()
	}
	s.pass(measuredFor)
	for _, c := range s.clients {
		delays = append(delays, c.takeDelay())
	}
	return delays
}

func (s *degraded) passUpTo(d time.Duration) {
	s.pass(time.Duration(s.w.rand("degraded").Int64N(int64(d))))
}

func (s *degraded) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && !s.w.failed(); {
		time.Sleep(min(degradedStep, time.Until(end)))
		s.step()
	}
}

// step checks that clients are served, and that only nodes with a fault are demoted.
func (s *degraded) step() {
	w := s.w
	w.check.step()
	for _, c := range s.clients {
		limit := s.limit()
		if s.second == "own-power" && c.name == settingsClient {
			limit = fastAfter // it may choose the starting node several times, and waits for its own timeout each time
		}
		if age, err := c.waiting(); min(age, time.Since(s.excusedUntil)) > limit {
			w.fail("clients are served beside a degraded node", "%s has waited for %v with %s and %s; last error: %v",
				c.name, age, s.kind, s.second, err)
		}
	}
	var demoted []int
	for _, n := range w.nodes {
		if !n.isDemoted() {
			continue
		}
		demoted = append(demoted, n.id)
		if !slices.Contains(s.suspects, n) {
			w.fail("no healthy node is demoted", "node %d is, with %s and %s", n.id, s.kind, s.second)
		}
	}
	s.checkMinority(demoted)
}

// checkMinority checks that fewer than half of the nodes refuse to lead, as soon as they can have heard of each other.
func (s *degraded) checkMinority(demoted []int) {
	switch {
	case 2*len(demoted) < len(s.w.nodes):
		s.manyDemoted = time.Time{}
	case s.manyDemoted.IsZero():
		s.manyDemoted = time.Now()
	case time.Since(s.manyDemoted) > agreedWithin:
		s.w.fail("no majority is demoted", "the nodes %v of %d refuse to lead", demoted, len(s.w.nodes))
	}
}

// seesDemoted returns the nodes that this one takes for degraded or recovering. Full disks do not count.
func (n *node) seesDemoted() (ids []int) {
	r := n.current()
	if r == nil {
		return nil
	}
	host, _ := r.groups()
	if host == nil {
		return nil
	}
	for _, other := range n.w.nodes {
		if f := host.Fitness(other.cfg.Node.ID); f.Demoted() && f != raftgroup.Full {
			ids = append(ids, other.id)
		}
	}
	return ids
}

func (n *node) isDemoted() bool { return slices.Contains(n.seesDemoted(), n.id) }

// led returns the names of the Raft groups that the node leads.
func (n *node) led() (names []string) {
	for _, r := range n.replicas() {
		if r.IsLeader() {
			names = append(names, r.Status().Name)
		}
	}
	return names
}
