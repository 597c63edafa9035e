package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/rebalance"
	"chronik/internal/raft/raftgroup"
)

// Reasons of assignments that the controller makes. The metadata stores them with a move. Moves for the first three
// end when their reason does: see outdated and uselessForRacks.
const (
	ReasonDrain       = metadata.ReasonDrain
	ReasonAway        = metadata.ReasonAway
	ReasonRacks       = "rack awareness"
	ReasonRebalance   = "rebalance"
	ReasonReplication = metadata.ReasonReplication
	ReasonGrowth      = metadata.ReasonGrowth
	ReasonWitness     = "witness"
	ReasonEnded       = "the reason to move has ended"
)

const (
	// movesAtOnce bounds the groups whose replicas move at the same time in the cluster, and movesEach those for each
	// living node. Each new replica is a snapshot that a node sends and another stores, besides their other work. With
	// more at once, the disks of a small cluster would make producers wait. How many transfers run, and how fast, is
	// for the nodes to decide: snapshot.max_concurrent and snapshot.max_bytes_per_second.
	movesAtOnce = 16
	movesEach   = 2
	// moveEvery is the time between two passes of the mover if the metadata does not change, movePause the shortest
	// one.
	moveEvery = 5 * time.Second
	movePause = 200 * time.Millisecond
	// planAgainAfter is how long a node must be away or stalled before its moves get other nodes. A restart is
	// shorter.
	planAgainAfter = time.Minute
	// leadersEvery is the time between two looks at the preferred leaders.
	leadersEvery = 20 * time.Second
	// goneAfter is how long a node must be away before the preferred leaders of the others are made even without it.
	goneAfter = 10 * time.Minute
	// assignAtOnce bounds the groups in one command.
	assignAtOnce = 1000
)

// planner makes plans from the state of the cluster, and stores their assignments.
type planner struct {
	*view
	commands
	served   interface{ Led() []Led }
	known    *knownLoads
	askLoads func(ctx context.Context, sizes bool)
	limit    metadata.Limit          // Options.ReplicaLimit
	hasLoss  func(group string) bool // Options.HasLoss
}

// mover carries out moves. The mover on the next node needs nothing of its state.
type mover struct {
	*planner
	jobs    *jobs.Runner
	traffic *traffic

	noted    []string        // the notes of the last pass, which are logged once
	measured time.Time       // when this node's traffic was measured last
	asked    time.Time       // when the loads of all groups were asked for last
	even     *metadata.Image // the last one for which the leaders were planned
	calm     bool            // situation.calm at that time
	rest     time.Duration   // the time before the next pass: see restAfter

	racksSeen    time.Time                  // when the racks of all groups were looked at last
	stalledSince map[ident.NodeID]time.Time // since when each pass has found a node stalled

	overloaded map[ident.NodeID]time.Time // since when each look has found a relief for a node: see relieve
	relieved   atomic.Uint64              // leaderships that were moved for their load
	paused     atomic.Pointer[time.Time]  // no leaders are planned before this time; nil: there was no pause
}

// PauseBalancing keeps this node from planning the preferred leaders for a time.
func (c *Controller) PauseBalancing(pause time.Duration) {
	c.mover.paused.Store(new(time.Now().Add(pause)))
}

// run carries out the moves that the metadata stores, and plans those that need no request: see situation.next. It
// acts only on the node that leads the metadata group, whose Image is current.
func (m *mover) run(ctx context.Context) {
	m.jobs.Run(ctx, jobs.Job{
		Name: "move-replicas", Do: m.pass, Pause: func() time.Duration { return max(m.rest, moveEvery) },
		Wake:    []jobs.Event{m.metadata.Changed},
		Settle:  func(ctx context.Context) { m.Pause(ctx, max(m.rest, movePause)) },
		Failure: "planned moves of replicas or leaderships are not stored", Severity: jobs.Minor, Needs: jobs.Majority,
	})
}

// pass takes the steps that are due.
func (m *mover) pass(ctx context.Context) error {
	if time.Since(m.measured) >= measureEvery {
		m.measured = time.Now()
		m.traffic.measure(m.measured, m.served.Led())
	}
	if !m.mayMove() {
		clear(m.overloaded)
		clear(m.stalledSince)
		return nil
	}
	img := m.metadata.Image()
	s := m.situation(img)
	if !m.view.overloaded() && m.leadersDue(ctx, img, s.calm()) {
		s.State, s.balance = m.state(img), true
	}
	s.spread = !m.view.overloaded() && m.racksDue()
	s.stuck = m.stalledForLong(s.Stalled())
	next := s.next()
	next.begin = beginNow(next.begin, s.atOnce())
	if err := m.carryOut(ctx, next); err != nil {
		return err
	}
	if s.balance && len(next.assign) == 0 {
		return m.relieve(ctx, s)
	}
	return nil
}

// stalledForLong returns those of the stalled nodes that each pass within planAgainAfter has found stalled.
func (m *mover) stalledForLong(stalled []ident.NodeID) nodeSet {
	before, long := m.stalledSince, nodeSet{}
	m.stalledSince = map[ident.NodeID]time.Time{}
	for _, n := range stalled {
		m.stalledSince[n] = cmp.Or(before[n], time.Now())
		long[n] = time.Since(m.stalledSince[n]) >= planAgainAfter
	}
	return long
}

// leadersDue reports whether the leaders are to be planned now. While all groups are idle, their number decides, and
// that changes only with the Image and with the nodes that are away.
func (m *mover) leadersDue(ctx context.Context, img *metadata.Image, calm bool) bool {
	if until := m.paused.Load(); until != nil && time.Now().Before(*until) {
		return false
	}
	if !img.ClusterSettings().BalanceLeaders || time.Since(m.asked) < leadersEvery {
		return false
	}
	m.asked = time.Now()
	m.askLoads(ctx, false)
	if img == m.even && calm && m.calm && !m.known.busy() {
		clear(m.overloaded)
		return false
	}
	m.even, m.calm = img, calm
	return true
}

// mayMove reports whether this node is the one that carries out moves now.
func (m *mover) mayMove() bool {
	return m.leaders.Get(ident.MetaRaftGroup).Node == m.node && m.metadata.Image().ClusterID != ""
}

// situation is all that the next steps depend on.
type situation struct {
	rebalance.State
	away         func(ident.NodeID) time.Duration // how long a node has been out of reach; 0: it is connected
	connectedFor func(ident.NodeID) time.Duration // the opposite of away
	stuck        nodeSet                          // the nodes that have been stalled for planAgainAfter
	metaLeader   ident.NodeID
	replaceAfter time.Duration // cluster.replace_after
	replication  int           // cluster.replication_factor
	balanceRacks bool          // cluster.balance_racks
	balance      bool          // leaders are to be made even now
	spread       bool          // the racks of all groups are to be looked at now
}

func (p *planner) situation(img *metadata.Image) situation {
	settings := img.ClusterSettings()
	return situation{
		State: p.state(img), away: p.away.since, connectedFor: p.away.connectedFor,
		metaLeader: p.leaders.Get(ident.MetaRaftGroup).Node, replaceAfter: settings.ReplaceAfter,
		replication: settings.ReplicationFactor, balanceRacks: settings.BalanceRacks,
	}
}

// state returns the planner's arguments. They do not change while a plan is made.
func (p *planner) state(img *metadata.Image) rebalance.State {
	loads := p.known.now()
	return rebalance.State{
		Image:   img,
		Cluster: img.Cluster(p.conditionOf),
		Size:    func(g ident.RaftGroupID) int64 { return loads[g].size },
		Load:    func(g ident.RaftGroupID) int64 { return loads[g].rate },
		Limit:   p.limit,
		HasLoss: p.hasLoss,
	}
}

// conditionOf returns the condition of a node as this one sees it. A node that it does not reach is down.
func (p *planner) conditionOf(node ident.NodeID) availability.Condition {
	switch fitness := p.groups.Fitness(node); {
	case !p.Alive(node):
		return availability.Down
	case fitness == raftgroup.Stalled:
		return availability.Stalled
	case p.groups.Full(node):
		return availability.Full
	case fitness == raftgroup.Slow:
		return availability.Slow
	}
	return availability.Healthy
}

// steps are the results of one pass of the mover.
type steps struct {
	assign []metadata.NewAssignment
	begin  []ident.RaftGroupID // stored moves
	swap   *metadata.SwapMetaVoter
	notes  []string // reasons why replicas cannot move
}

// next returns the next steps. It is a pure function.
func (s situation) next() steps {
	var out steps
	planned := map[ident.RaftGroupID]bool{} // one assignment for each group in a pass
	add := func(reason string, changes []rebalance.Change) {
		for _, c := range changes {
			if !planned[c.Partition.RaftGroup] {
				planned[c.Partition.RaftGroup] = true
				out.assign = append(out.assign, c.Assignment(reason))
			}
		}
	}
	moving := false
	for p := range s.Image.RaftGroups() {
		moving = moving || p.Move != nil
		if s.outdated(p) || s.uselessForRacks(p) {
			add(ReasonEnded, []rebalance.Change{{Partition: p}})
		}
	}
	dead := func(n ident.NodeID) bool { return s.away(n) >= planAgainAfter || s.stuck[n] }
	if moving && slices.ContainsFunc(s.Image.Brokers(), func(b *metadata.Broker) bool { return dead(b.Node) }) {
		for _, c := range s.Repair(dead) {
			add(c.Partition.Move.Reason, []rebalance.Change{c})
		}
	}
	if nodes := s.draining(); s.wanted(nodes) {
		changes, blocked := s.drained(nodes...)
		add(ReasonDrain, changes)
		out.note(nodes, blocked)
	}
	if nodes := s.replaced(&out.notes); s.wanted(nodes) {
		changes, blocked := s.Evacuate(nodes...)
		add(ReasonAway, changes)
		out.note(nodes, blocked)
	}
	add(ReasonReplication, s.growInternal())
	add(ReasonGrowth, s.growTopics())
	for _, c := range s.Witnesses() {
		add(cmp.Or(c.Partition.Move, &metadata.Move{Reason: ReasonWitness}).Reason, []rebalance.Change{c})
	}
	add(ReasonRacks, s.rackMoves())
	out.swap = s.metaSwap()
	switch {
	case !s.balance || len(out.assign) > 0:
	case s.calm():
		add(ReasonRebalance, s.Leaders())
	default:
		add(ReasonRebalance, s.InterimLeaders())
	}
	if moving {
		out.begin = slices.DeleteFunc(s.MayBegin(s.atOnce()), func(g ident.RaftGroupID) bool { return planned[g] })
	}
	return out
}

// atOnce returns how many groups may move at the same time.
func (s situation) atOnce() int {
	alive := 0
	for _, b := range s.Image.Brokers() {
		if s.Alive(b.Node) {
			alive++
		}
	}
	return min(movesAtOnce, movesEach*alive)
}

// outdated reports whether the group moves for a reason that has ended: the node that it leaves does not drain any
// more, or is back.
func (s situation) outdated(p *metadata.Partition) bool {
	if p.Move == nil || p.Move.Cancelled || (p.Move.Reason != ReasonDrain && p.Move.Reason != ReasonAway) {
		return false
	}
	return !slices.ContainsFunc(p.VoterNodes(), func(n ident.NodeID) bool {
		if slices.Contains(p.Move.Nodes, n) || (n == p.WitnessNode() && n == p.Move.Witness) {
			return false
		}
		b := s.Image.Broker(n)
		return b == nil || b.Draining || (p.Move.Reason == ReasonAway && !s.Alive(n))
	})
}

// wanted reports whether a group has a replica on one of the nodes and no move that takes it away. A plan for all
// groups takes much longer than this look, and there is a pass after each change of the metadata.
func (s situation) wanted(nodes []ident.NodeID) bool {
	if len(nodes) == 0 {
		return false
	}
	for p := range s.Image.RaftGroups() {
		if p.Kind != ident.KindMetadata &&
			slices.ContainsFunc(p.TargetVoters(), func(n ident.NodeID) bool { return slices.Contains(nodes, n) }) {
			return true
		}
	}
	return false
}

// draining lists the nodes that are to be emptied.
func (s situation) draining() []ident.NodeID {
	var out []ident.NodeID
	for _, b := range s.Image.Brokers() {
		if b.Draining {
			out = append(out, b.Node)
		}
	}
	return out
}

// replaced lists the nodes that have been away for so long that other nodes get their replicas. If half of the nodes or
// more are away, the network or a common cause is more likely than so many dead disks: then it lists none.
func (s situation) replaced(notes *[]string) []ident.NodeID {
	if s.replaceAfter <= 0 {
		return nil
	}
	var out []ident.NodeID
	all, away := s.Image.Brokers(), 0
	for _, b := range all {
		if s.Alive(b.Node) {
			continue
		}
		away++
		if s.away(b.Node) >= s.replaceAfter && !b.Draining {
			out = append(out, b.Node)
		}
	}
	if len(out) > 0 && len(all)-away < availability.Majority(len(all)) {
		*notes = append(*notes,
			fmt.Sprintf("%d of %d nodes are unreachable: none is replaced, because the network is the likelier cause",
				away,
				len(all)))
		return nil
	}
	return out
}

// note records why replicas stay on nodes that they should leave.
func (s *steps) note(nodes []ident.NodeID, blocked []rebalance.Blocked) {
	if len(blocked) > 0 {
		s.notes = append(s.notes, fmt.Sprintf("%d partitions stay on nodes %v, among them %s: %s",
			len(blocked), nodes, blocked[0].Partition.Name(), blocked[0].Reason))
	}
}

// drained returns assignments without the nodes. If too few others remain for an internal group, it gets fewer
// replicas, so that the cluster can shrink. A node that is full or away still remains, and the drain waits for it.
func (s situation) drained(nodes ...ident.NodeID) ([]rebalance.Change, []rebalance.Blocked) {
	changes, blocked := s.Evacuate(nodes...)
	internal := metadata.RaftGroupsOf(s.internalGroups())
	remaining := 0
	for _, b := range s.Image.JoinedBrokers() {
		if !b.Draining && !slices.Contains(nodes, b.Node) {
			remaining++
		}
	}

	var rest []rebalance.Blocked
	for _, b := range blocked {
		left := slices.DeleteFunc(b.Partition.ReplicaNodes(),
			func(n ident.NodeID) bool { return slices.Contains(nodes, n) })
		shrinks := slices.Contains(internal, b.Partition.RaftGroup) && remaining < len(b.Partition.ReplicaNodes())
		if shrinks && s.haveQuorum(left) {
			changes = append(changes, rebalance.Change{Partition: b.Partition, Nodes: left})
		} else {
			rest = append(rest, b)
		}
	}
	return changes, rest
}

// haveQuorum reports whether a group with voters on these nodes could commit.
func (s situation) haveQuorum(nodes []ident.NodeID) bool {
	voters := make([]availability.Voter, len(nodes))
	for i, n := range nodes {
		voters[i].Node = n
	}
	return s.Cluster.HasQuorum(voters, availability.Full)
}

// internalGroups returns the groups with the cluster's own state, except the metadata, which sizes itself.
func (s situation) internalGroups() []*metadata.Partition {
	groups := slices.Concat(s.Image.Coordinators, s.Image.TxnCoordinators)
	if schemas := s.Image.TopicPartition(api.SchemasTopic, 0); schemas != nil {
		groups = append(groups, schemas)
	}
	return groups
}

// internalReplicas returns how many replicas the internal groups should have at least.
func (s situation) internalReplicas() int {
	return availability.InternalReplicas(s.replication, s.livingNodes())
}

// livingNodes counts the nodes that run and do not drain.
func (s situation) livingNodes() int {
	nodes := 0
	for _, b := range s.Image.Brokers() {
		if s.Alive(b.Node) && !b.Draining {
			nodes++
		}
	}
	return nodes
}

// calm reports whether no node has just come or gone. Preferred leaders are not planned around a node that restarts.
// Until then, the other nodes only share its leaderships.
func (s situation) calm() bool {
	return !slices.ContainsFunc(s.Image.Brokers(), func(b *metadata.Broker) bool {
		return !s.Alive(b.Node) && s.away(b.Node) < goneAfter
	})
}

// carryOut submits the steps, and logs the notes that are new.
func (m *mover) carryOut(ctx context.Context, s steps) error {
	groups := map[string]int{} // by reason
	err := m.assign(ctx, s.assign, func(i int) { groups[s.assign[i].Reason]++ })
	for reason, n := range groups {
		m.log.Info("assigned replicas to nodes", "groups", n, "reason", reason)
	}
	if err == nil && s.swap != nil {
		_, err = m.swap(ctx, s.swap)
	}
	m.rest = 0
	if err == nil && len(s.begin) > 0 {
		began := time.Now()
		if _, err = m.Submit(ctx, &metadata.BeginMoves{RaftGroups: s.begin}); err == nil {
			m.rest = restAfter(time.Since(began))
			m.log.Info("replicas begin to move", "groups", len(s.begin), "rest", m.rest)
		}
	}
	for _, n := range s.notes {
		if !slices.Contains(m.noted, n) {
			m.log.Warn("cannot move replicas", "err", n)
		}
	}
	m.noted = s.notes
	return err
}

// assign stores assignments. Those that the metadata refuses, because the group has changed since they were planned,
// are skipped. It calls accepted for each of the others.
func (p *planner) assign(ctx context.Context, all []metadata.NewAssignment, accepted func(i int)) error {
	done := 0
	for part := range slices.Chunk(all, assignAtOnce) {
		res, err := p.Submit(ctx, &metadata.AssignReplicas{RaftGroups: part})
		if err != nil {
			return err
		}
		answer, ok := res.(*metadata.AssignReplicasResult)
		if !ok || len(answer.Errors) != len(part) {
			return errors.New("the metadata leader answered wrongly to assign_replicas")
		}
		for i, refused := range answer.Errors {
			if refused == nil {
				accepted(done + i)
				continue
			}
			p.log.Info("replicas not assigned", "group", uint64(part[i].RaftGroup), "err", refused)
		}
		done += len(part)
	}
	return nil
}
