package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/rebalance"
	"chronik/internal/raft/raftgroup"
)

// ErrNotRead means that the cluster's metadata could not be read, so nothing was done.
var ErrNotRead = errors.New("nothing was changed, because this node reaches no leader of the cluster's metadata")

// notRead returns the ErrNotRead for an error of ReadMetadata, whose own text says nothing to an operator.
func notRead(cause error) error {
	return hint.With(api.Errorf(errors.Join(ErrNotRead, cause), "%v", ErrNotRead),
		"try again after an election; if this lasts, see docs/operate/runbooks.md#a-majority-of-the-nodes-is-down")
}

// ErrRefused matches errors about requests that cannot be carried out in the present cluster. Their advice
// names a change that would make it possible.
var ErrRefused = errors.New("refused")

// refusal is an error that matches ErrRefused.
type refusal string

func (r refusal) Error() string        { return string(r) }
func (r refusal) Is(target error) bool { return target == ErrRefused }

func refuse(advice, format string, args ...any) error {
	return hint.With(refusal(fmt.Sprintf(format, args...)), advice)
}

// Move takes a replica of a group from one node to another.
type Move struct {
	Partition *metadata.Partition
	Replica   ident.ReplicaID // the one on From
	From, To  ident.NodeID    // From is 0 for an additional replica, To for one that only goes
	Bytes     int64           // of the replica
	Witness   bool            // the replica is the witness
}

// LeaderMove takes the leadership of a group, whose replicas stay, to another node.
type LeaderMove struct {
	Partition *metadata.Partition
	From, To  ident.NodeID
}

// Moves are the moves of which a rebalance of the cluster consists.
type Moves struct {
	// Begun were stored by this call. The mover carries them out, without further calls.
	Begun []Move
	// UnderWay have begun and not ended. Planned have not begun: they wait for their turn, or are not stored yet.
	UnderWay, Planned []Move
	// Leaders are the leaderships that are not where they should be.
	Leaders []LeaderMove
	// InterimLeaders is the number of groups that get another order of voters, and whose preferred leader stays. So
	// other nodes will lead them after its death.
	InterimLeaders int
	// LeaderImbalance is the worst difference that no move can remove, nil if the leaderships are even.
	LeaderImbalance *rebalance.LeaderImbalance
	// Unreachable nodes take no part.
	Unreachable []ident.NodeID
	// Stalled nodes get no replicas.
	Stalled []ident.NodeID
}

// Plan has the changes that a request makes.
type Plan struct {
	Changes []rebalance.Change
	// Blocked cannot be changed. A request with such groups is refused, and changes nothing.
	Blocked []rebalance.Blocked
	// Stalled nodes get no replicas.
	Stalled []ident.NodeID
}

// requests carries out the requests of administrators.
type requests struct {
	*planner
	leaderships  *leaderships
	surveyLosses losses.Survey
}

// Rebalance stores the assignments that spread the replicas and the leaderships evenly, unless it is a dry run. The
// mover carries them out. After another call, those that the metadata refused because their groups had just changed are
// stored, too. It also spreads the voters of the metadata over the racks.
func (r *requests) Rebalance(ctx context.Context, dryRun bool) (Moves, error) {
	ctx, cancel := context.WithTimeout(ctx, SubmitTimeout)
	defer cancel()
	img, err := r.beginRequest(ctx)
	if err != nil {
		return Moves{}, err
	}
	var out Moves
	if !dryRun {
		changes := r.state(img).Even()
		if err := cmp.Or(r.checkLimit(img, changes), r.checkLosses(ctx, changes)); err != nil {
			return out, err
		}
		err := r.assign(ctx, assignments(changes, ReasonRebalance), func(i int) {
			out.Begun = append(out.Begun, r.known.movesOf(changes[i])...)
		})
		if err != nil {
			return out, err
		}
		swapped, err := r.swapAll(ctx)
		out.Begun = append(out.Begun, swapped...)
		if err != nil {
			return out, err
		}
		img = r.metadata.Image()
		r.leaderships.lead(ctx, r.misled(r.state(img), nil))
	}
	out.UnderWay, out.Planned = r.known.stored(img)
	s := r.state(img)
	out.Stalled = s.Stalled()
	for _, sw := range s.MetaSwaps(r.leaders.Get(ident.MetaRaftGroup).Node) {
		out.Planned = append(out.Planned, swapMove(img, sw))
	}
	planned := map[ident.RaftGroupID][]ident.NodeID{}
	for _, change := range s.Even() {
		out.Planned = append(out.Planned, r.known.movesOf(change)...)
		planned[change.Partition.RaftGroup] = change.Nodes
		if len(change.New()) == 0 && change.NewWitness() == 0 && change.Nodes[0] == change.Partition.ReplicaNodes()[0] {
			out.InterimLeaders++
		}
	}
	out.Leaders = r.misled(s, planned)
	if len(planned) == 0 {
		out.LeaderImbalance = s.LeaderImbalance()
	}
	for _, b := range img.Brokers() {
		if !s.Alive(b.Node) {
			out.Unreachable = append(out.Unreachable, b.Node)
		}
	}
	return out, nil
}

// electTimeout is the time that Rebalance waits for leaderships that move.
const electTimeout = 5 * time.Second

// lead hands leaderships over to their preferred leaders. Those that do not arrive in time follow by themselves, if
// cluster.balance_leaders is set, or with the next call.
func (l *leaderships) lead(ctx context.Context, moves []LeaderMove) {
	if len(moves) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, electTimeout)
	defer cancel()
	groups := make([]ident.RaftGroupID, 0, len(moves))
	for _, m := range moves {
		groups = append(groups, m.Partition.RaftGroup)
	}
	first := func(p *metadata.Partition) ident.NodeID { return l.firstToLead(p, p.ReplicaNodes()) }
	if failed := l.electAll(ctx, groups, first); len(failed) > 0 {
		l.log.Info("some leaderships have not moved yet", "groups", len(failed))
	}
}

// misled lists the groups that another node leads than should. planned has the nodes of the groups that get others, or
// another order.
func (r *requests) misled(s rebalance.State, planned map[ident.RaftGroupID][]ident.NodeID) []LeaderMove {
	var out []LeaderMove
	for p := range s.Image.RaftGroups() {
		nodes := p.ReplicaNodes()
		if p.Kind == ident.KindMetadata || p.Move != nil || len(nodes) == 0 {
			continue
		}
		want := r.firstToLead(p, nodes)
		if next := planned[p.RaftGroup]; next != nil {
			want = r.firstToLead(p, next)
		}
		leader := r.leaders.Get(p.RaftGroup).Node
		if leader != 0 && leader != want && s.Alive(want) && slices.Contains(nodes, want) {
			out = append(out, LeaderMove{Partition: p, From: leader, To: want})
		}
	}
	return out
}

// beginRequest returns the newest Image, after it has learned the sizes and loads of the groups.
func (r *requests) beginRequest(ctx context.Context) (*metadata.Image, error) {
	if err := r.ReadMetadata(ctx); err != nil {
		return nil, notRead(err)
	}
	r.askLoads(ctx, true)
	return r.metadata.Image(), nil
}

// assignments converts changes to the parts of a command.
func assignments(changes []rebalance.Change, reason string) []metadata.NewAssignment {
	out := make([]metadata.NewAssignment, 0, len(changes))
	for _, c := range changes {
		out = append(out, c.Assignment(reason))
	}
	return out
}

// stored lists the moves in the metadata: those under way, and those that wait.
func (k *knownLoads) stored(img *metadata.Image) (underWay, waiting []Move) {
	for p := range img.RaftGroups() {
		if p.Move != nil && !p.Move.Cancelled {
			moves := k.movesOf(rebalance.Change{Partition: p, Nodes: p.Move.Nodes, Witness: &p.Move.Witness})
			if p.Move.Begun {
				underWay = append(underWay, moves...)
			} else {
				waiting = append(waiting, moves...)
			}
			continue
		}
		for _, r := range p.Replicas {
			if old := p.Replica(r.Replaces); r.Joining && old != nil && old.Node != r.Node {
				underWay = append(underWay,
					Move{Partition: p, Replica: old.ID, From: old.Node, To: r.Node, Bytes: k.size(p.RaftGroup)})
			}
		}
	}
	return underWay, waiting
}

// movesOf lists the replicas that a change moves. Each new one takes the place of one that goes, as far as there are
// both.
func (k *knownLoads) movesOf(change rebalance.Change) []Move {
	p := change.Partition
	var out []Move
	for _, r := range p.Replicas {
		if r.Voter() && !r.Witness && !slices.Contains(change.Nodes, r.Node) {
			out = append(out, Move{Partition: p, Replica: r.ID, From: r.Node})
		}
	}
	for i, n := range slices.DeleteFunc(slices.Clone(change.Nodes), func(n ident.NodeID) bool {
		return slices.Contains(p.ReplicaNodes(), n)
	}) {
		if i == len(out) {
			out = append(out, Move{Partition: p})
		}
		out[i].To, out[i].Bytes = n, k.size(p.RaftGroup)
	}
	if to := change.Witness; to != nil && *to != p.WitnessNode() {
		out = append(out, Move{Partition: p, From: p.WitnessNode(), To: *to, Witness: true})
	}
	return out
}

// SetReplication gives each partition of a topic n replicas. With dryRun it only returns the plan.
func (r *requests) SetReplication(ctx context.Context, topic string, n int, dryRun bool) (Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, SubmitTimeout)
	defer cancel()
	switch {
	case topic == metadata.OffsetsTopic || topic == metadata.TxnTopic || topic == metadata.MetaTopic:
		return Plan{}, refuse("it adds replicas as soon as there are nodes for them",
			"the cluster itself sets the replication factor of %s", topic)
	case n < 1:
		return Plan{}, refuse("'chronik topic delete' removes a topic", "%d replicas: a partition needs at least one",
			n)
	}
	var kept []metadata.NewAssignment
	plan, err := r.change(ctx, dryRun, ReasonReplication, func(s situation) (Plan, error) {
		t := s.Image.Topic(topic)
		if t == nil {
			return Plan{}, refuse("'chronik topic list' shows the topics", "there is no topic %s", topic)
		}
		if least := s.internalReplicas(); topic == api.SchemasTopic && n < least {
			return Plan{}, refuse("a drain removes replicas of this topic by itself if too few nodes remain",
				"the cluster keeps at least %d replicas of %s", least, topic)
		}
		for _, p := range t.Partitions {
			if why := s.Image.MinReplication().Refusal(s.Image, topic, p, n); why != "" {
				return Plan{}, refuse("choose a higher factor, or lower that setting on each node", "%s", why)
			}
		}
		kept = keptFactors(t, n)
		changes, blocked := s.Replication(t.Partitions, n)
		plan := Plan{changes, blocked, s.Stalled()}
		err := cmp.Or(r.checkLimit(s.Image, changes), r.blockForLosses(ctx, &plan))
		return plan, err
	})
	if err != nil || dryRun {
		return plan, err
	}
	return plan, r.assign(ctx, kept, func(int) {})
}

// change stores the changes that plan returns, and plans again for groups that have changed in the meantime. It refuses
// if some groups are blocked. The result is the first plan.
func (r *requests) change(
	ctx context.Context, dryRun bool, reason string, plan func(situation) (Plan, error),
) (Plan, error) {
	img, err := r.beginRequest(ctx)
	if err != nil {
		return Plan{}, err
	}
	first, err := plan(r.situation(img))
	if err != nil || dryRun {
		return first, err
	}
	for next := first; ; {
		if len(next.Blocked) > 0 {
			return next, blockedError(next.Blocked)
		}
		accepted := 0
		if err := r.assign(ctx, assignments(next.Changes, reason), func(int) { accepted++ }); err != nil {
			return first, err
		}
		if accepted == len(next.Changes) {
			return first, nil
		}
		if next, err = plan(r.situation(r.metadata.Image())); err != nil {
			return first, err
		}
	}
}

// blockedError is the refusal of a request because of groups that cannot be changed.
func blockedError(blocked []rebalance.Blocked) error {
	more := ""
	if len(blocked) > 1 {
		more = fmt.Sprintf(" (and %d more partitions)", len(blocked)-1)
	}
	return refuse("a dry run lists all of them; see docs/reference/placement.md#rebalance-and-drain",
		"%s: %s%s", blocked[0].Partition.Name(), blocked[0].Reason, more)
}

// Drain sets whether a node is to be emptied. The mover then gives its replicas to other nodes, and its leaderships go
// to other voters at once. With on = false the node keeps the replicas that have not moved yet. The plan lists the
// groups that are concerned.
func (r *requests) Drain(ctx context.Context, node ident.NodeID, on, dryRun bool) (Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, SubmitTimeout)
	defer cancel()
	img, err := r.beginRequest(ctx)
	if err != nil {
		return Plan{}, err
	}
	s := r.situation(img)
	if err := s.mayLeave(node, on); err != nil {
		return Plan{}, err
	}
	var plan Plan
	if on {
		plan.Changes, plan.Blocked = s.drained(node)
		plan.Stalled = s.Stalled()
		if err := r.blockForLosses(ctx, &plan); err != nil {
			return Plan{}, err
		}
	} else {
		plan.Changes = s.stays(node)
	}
	switch {
	case dryRun:
		return plan, nil
	case len(plan.Blocked) > 0:
		return plan, blockedError(plan.Blocked)
	}
	_, err = r.Submit(ctx, &metadata.DrainBroker{Node: node, Draining: on})
	return plan, err
}

// stays lists the groups that leave a node only because it drains, with their present nodes.
func (s situation) stays(node ident.NodeID) []rebalance.Change {
	var out []rebalance.Change
	for p := range s.Image.RaftGroups() {
		if p.Move != nil && p.Move.Reason == ReasonDrain && p.OnNode(node) != nil &&
			!slices.Contains(p.TargetVoters(), node) {
			out = append(out, rebalance.Change{Partition: p, Nodes: p.ReplicaNodes(), Witness: new(p.WitnessNode())})
		}
	}
	return out
}

// mayLeave returns why a node cannot leave the cluster, or nil. If it does not leave, it only has to be known.
func (s situation) mayLeave(node ident.NodeID, leaves bool) error {
	if s.Image.Broker(node) == nil {
		return refuse("'chronik status' shows the nodes", "node %d is not in the cluster", node)
	}
	if !leaves {
		return nil
	}
	if err := s.Image.CheckLeaving(node); err != nil {
		return refuse("'chronik cluster maintenance NODE --cancel' ends a maintenance", "%s", err.Message)
	}
	var others []ident.NodeID
	var away []string
	for _, b := range s.Image.Brokers() {
		if b.Node == node {
			continue
		}
		others = append(others, b.Node)
		if s.Cluster.Condition(b.Node) >= availability.Stalled {
			away = append(away, b.Node.String())
		}
	}
	switch {
	case len(others) == 0:
		return refuse("add another node first", "node %d is the only node of the cluster", node)
	case !s.haveQuorum(others):
		verb := "start"
		if slices.ContainsFunc(s.Stalled(), func(n ident.NodeID) bool { return n != node }) {
			verb = "repair"
		}
		advice := fmt.Sprintf("%s node %s, or remove it first if it is lost", verb, strings.Join(away, " and node "))
		return refuse(advice, "without node %d, only %d of the other %d nodes would run, which is no majority", node,
			len(others)-len(away), len(others))
	}
	return nil
}

// RemoveNode removes a node from the cluster for good. It refuses while the node has replicas. If the node drains, its
// vote in the metadata group is on the way to another node, and RemoveNode waits for that.
func (r *requests) RemoveNode(ctx context.Context, node ident.NodeID) error {
	return r.RemoveNodeBy(ctx, &metadata.RetireBroker{Node: node, Forever: true}, node)
}

// RemoveNodeBy is RemoveNode with the given command, which contains the identity of the client that has asked for the
// removal.
func (r *requests) RemoveNodeBy(ctx context.Context, retire metadata.Command, node ident.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, SubmitTimeout)
	defer cancel()
	if err := r.ReadMetadata(ctx); err != nil {
		return notRead(err)
	}
	img := r.metadata.Image()
	if err := r.situation(img).mayLeave(node, true); err != nil {
		return err
	}
	if err := r.checkNoLoss(ctx, node); err != nil {
		return err
	}
	drain := fmt.Sprintf("'chronik cluster drain %d' moves them to other nodes", node)
	if hasOnlyWitnesses(img, node) {
		var err error
		if img, err = r.drainWitnesses(ctx, node); err != nil {
			return err
		}
	}
	if held := heldBy(img, node); len(held) > 0 {
		return refuse(drain, "node %d still has %d replicas, among them %s", node, len(held), held[0])
	}
	if onlyVoter(img, node) && !drains(img, node) {
		return refuse(drain, "node %d has the only replica of %s that votes", node, metadata.MetaTopic)
	}
	if _, err := r.metadata.WaitUntil(ctx,
		func(img *metadata.Image) bool { return !onlyVoter(img, node) }); err != nil {
		return fmt.Errorf("no other node has got a vote in %s yet: %w", metadata.MetaTopic, err)
	}
	r.awaitRedirected(ctx, node)
	_, err := r.Submit(ctx, retire)
	// since the check
	if inUse := (*metadata.Error)(nil); errors.Is(err, metadata.ErrBrokerInUse) && errors.As(err, &inUse) {
		return refuse(drain, "%s", inUse.Message)
	}
	return err
}

// ReadmitNode lets a node with a decommissioned id join again. It reports whether the id was refused until now.
func (r *requests) ReadmitNode(ctx context.Context, node ident.NodeID, dryRun bool) (changed bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, SubmitTimeout)
	defer cancel()
	if err := r.ReadMetadata(ctx); err != nil {
		return false, fmt.Errorf("%w: %w", ErrNotRead, err)
	}

	changed = r.metadata.Image().CheckAdmitted(node) != nil
	if !changed || dryRun {
		return changed, nil
	}
	_, err := r.Submit(ctx, &metadata.ReadmitBroker{Node: node})
	return true, err
}

// witnessPatience is how long a removal waits for the witnesses of its node. It leaves time for the rest.
const witnessPatience = SubmitTimeout / 2

// drainWitnesses drains a node that has only witnesses, because Kafka's tools can neither see nor move them.
func (r *requests) drainWitnesses(ctx context.Context, node ident.NodeID) (*metadata.Image, error) {
	if _, err := r.Submit(ctx, &metadata.DrainBroker{Node: node, Draining: true}); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, witnessPatience)
	defer cancel()
	img, err := r.metadata.WaitUntil(ctx, func(img *metadata.Image) bool { return len(heldBy(img, node)) == 0 })
	if err != nil {
		return nil, refuse("'chronik health' shows the moves", "node %d has only witnesses, which now move to other "+
			"nodes: repeat this later", node)
	}
	return img, nil
}

// hasOnlyWitnesses reports whether a node has witnesses, and no other replica but that of the metadata.
func hasOnlyWitnesses(img *metadata.Image, node ident.NodeID) (has bool) {
	for p, r := range img.PartitionsOn(node) {
		if p.Kind != ident.KindMetadata && !p.MayDrop(r.ID) {
			return false
		}
		has = has || r.Witness
	}
	return has
}

// redirectTimeout is the time that the mover has to give other targets to the moves to a node that drains.
const redirectTimeout = 5 * time.Second

// awaitRedirected waits a while until no move leads to a node that drains. After a restore, a node that never starts
// again can have such moves and no replica, so its drain is over before the mover has seen it.
func (r *requests) awaitRedirected(ctx context.Context, node ident.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, redirectTimeout)
	defer cancel()
	_, _ = r.metadata.WaitUntil(ctx, func(img *metadata.Image) bool { // RetireBroker names a move that is left
		return !drains(img, node) || !r.situation(img).wanted([]ident.NodeID{node})
	})
}

// heldBy lists the groups that have a replica on a node, except the metadata group.
func heldBy(img *metadata.Image, node ident.NodeID) []string {
	var held []string
	for p := range img.PartitionsOn(node) {
		if p.Kind != ident.KindMetadata {
			held = append(held, p.Name())
		}
	}
	return held
}

// onlyVoter reports whether no other node has a replica of the metadata group that votes and is not lost.
func onlyVoter(img *metadata.Image, node ident.NodeID) bool {
	return !slices.ContainsFunc(img.Meta.Replicas, func(r metadata.Replica) bool {
		return r.Node != node && r.Voter() && !r.Lost
	})
}

// keepLeader lets a leader that leaves stay for one more change if the replica that shall lead after the move gets its
// vote only now. Then the leadership moves once. Without that, an old voter would lead for a few seconds, and clients
// would wait for a new leader twice.
func keepLeader(p *metadata.Partition, step metadata.Step, st metadata.RaftGroupStatus) metadata.Step {
	moves := p != nil && p.Move != nil && p.Move.Begun
	if !moves || step.Kind != metadata.StepChangeVoters || !slices.Contains(step.Remove, st.Leader) {
		return step
	}
	next := successors(p)[0].ID
	if slices.ContainsFunc(step.Add, func(r metadata.Replica) bool { return r.ID == next }) {
		step.Remove = slices.DeleteFunc(slices.Clone(step.Remove),
			func(id ident.ReplicaID) bool { return id == st.Leader })
	}
	return step
}

// handOverLeadership transfers the leadership if step removes r, which leads, or makes it a learner. Without that, the
// group would wait an election timeout for a new leader. The new leader takes the step. It returns false if there is
// nothing to transfer or no voter is close enough to the end of the log.
func (c *Controller) handOverLeadership(
	r *raftgroup.Replica, p *metadata.Partition, step metadata.Step, st metadata.RaftGroupStatus,
) bool {
	target := transferTarget(p, step, st, c.groups.Fitness)
	if target == 0 || (r.Group() == ident.MetaRaftGroup && slices.Contains(step.Remove, st.Leader)) {
		return false
	}
	r.TransferLeadership(target)
	c.log.Info("handed over leadership of a replica that moves", "group", uint64(r.Group()), "replica",
		uint64(r.Spec().Replica), "to", uint64(target))
	return true
}

// transferTarget returns the voter that should lead when step takes the leader's vote, 0 if there is none. Of the
// fittest, it is the first in the order that the group will have, so that the leadership need not move again soon.
func transferTarget(
	p *metadata.Partition, step metadata.Step, st metadata.RaftGroupStatus,
	fitnessOf func(ident.NodeID) raftgroup.Fitness,
) ident.ReplicaID {
	leaving := slices.Concat(step.Remove, step.Demote)
	if step.Kind != metadata.StepChangeVoters || !slices.Contains(leaving, st.Leader) {
		return 0
	}
	order := successors(p)
	slices.SortStableFunc(order, func(a, b metadata.Replica) int {
		return cmp.Compare(fitnessOf(a.Node), fitnessOf(b.Node))
	})
	for _, r := range order {
		pr := st.Progress[r.ID]
		near := pr.Active && pr.Match+metadata.CatchUpEntries >= st.Commit
		flaws := (r.Flaws() | pr.Flaws) &^ replicastate.NoVote // the Image may not know yet that it votes
		if near && flaws.HasAllRecords() && slices.Contains(st.Voters, r.ID) && !slices.Contains(leaving, r.ID) {
			return r.ID
		}
	}
	return 0
}
