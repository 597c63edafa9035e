package metadata

import (
	"slices"

	"chronik/internal/base/ident"
)

// TargetNodes returns the nodes on which the group's replicas shall be, the preferred leader first: the nodes of its
// move, or ReplicaNodes if there is none or if it is only cancelled.
func (p *Partition) TargetNodes() []ident.NodeID {
	if p.Move != nil && len(p.Move.Nodes) > 0 {
		return p.Move.Nodes
	}
	return p.ReplicaNodes()
}

// begun returns the nodes of the move that is under way, also of a cancelled one. It returns nil if there is none.
func (p *Partition) begun() []ident.NodeID {
	switch {
	case p.Move == nil || !p.Move.Begun:
		return nil
	case p.Move.Cancelled:
		return p.Move.Abandoned
	default:
		return p.Move.Nodes
	}
}

// arrives reports whether r is a new replica of the move that is under way.
func (p *Partition) arrives(r *Replica) bool { return r.Joining && r.Replaces == 0 && p.begun() != nil }

// leaves reports whether the move that is under way takes r's seat away.
func (p *Partition) leaves(r *Replica) bool {
	nodes := p.begun()
	return nodes != nil && !slices.Contains(nodes, r.Node) && r.Node != p.begunWitness()
}

// hasMoved reports whether a configuration with these voters is the one that the move under way leads to, and
// whether the roles may change.
func (p *Partition) hasMoved(voters []ident.ReplicaID) bool {
	if p.begun() == nil {
		return false
	}
	for i := range p.Replicas {
		r := &p.Replicas[i]
		votes := slices.Contains(voters, r.ID)
		if (p.arrives(r) && !votes) || (p.leaves(r) && votes) || p.delaysRoles(r) {
			return false
		}
	}
	return true
}

// cancels reports whether the move under way must be undone: it is cancelled, and the configuration with these voters
// is still the old one. All new replicas become voters in one change. So if one of them votes, the cancellation came
// too late, and the move is completed.
func (p *Partition) cancels(voters []ident.ReplicaID) bool {
	if p.Move == nil || !p.Move.Cancelled || p.hasMoved(voters) {
		return false
	}
	return !slices.ContainsFunc(p.Replicas, func(r Replica) bool {
		return p.arrives(&r) && slices.Contains(voters, r.ID)
	})
}

// order puts the voters into the order of nodes. Other replicas follow.
func (p *Partition) order(nodes []ident.NodeID) {
	place := func(r Replica) int {
		if i := slices.Index(nodes, r.Node); i >= 0 && r.Voter() {
			return i
		}
		return len(nodes)
	}
	slices.SortStableFunc(p.Replicas, func(a, b Replica) int { return place(a) - place(b) })
}

// want stores an assignment for a group without a move under way. If the voters are on these nodes already, only their
// order changes.
func (p *Partition) want(nodes []ident.NodeID, witness ident.NodeID, reason string) {
	p.Move = nil
	if sameNodes(nodes, p.ReplicaNodes()) && witness == p.WitnessNode() {
		p.order(nodes)
	} else {
		p.Move = &Move{Nodes: nodes, Witness: witness, Reason: reason}
	}
}

// sameNodes reports whether two lists of distinct nodes differ at most in their order.
func sameNodes(a, b []ident.NodeID) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(n ident.NodeID) bool { return !slices.Contains(b, n) })
}

// AssignReplicas says on which nodes the replicas of groups shall be. Each group is changed independently: one may be
// refused and the next accepted. If only the order differs, it changes at once. Otherwise the assignment is stored as
// the group's Move. Result: *AssignReplicasResult.
type AssignReplicas struct {
	RaftGroups []NewAssignment `json:"groups"`
}

// Kind implements Command.
func (*AssignReplicas) Kind() string { return "assign_replicas" }

// NewAssignment is the wanted assignment of one group.
type NewAssignment struct {
	RaftGroup ident.RaftGroupID `json:"group"`
	// Generation, if it is not 0, is the group's in the Image of the planner. If it has changed: ErrStaleGeneration.
	Generation uint64 `json:"generation,omitempty"`
	// Nodes are the nodes of the replicas, the preferred leader first. Empty: the group's move is cancelled.
	Nodes []ident.NodeID `json:"nodes,omitempty"`
	// Witness is 0 for none. If it is nil, one of the present voters is the witness. It needs feature.Witnesses.
	Witness *ident.NodeID `json:"witness,omitempty"`
	Reason  string        `json:"reason,omitempty"`
}

// AssignReplicasResult answers AssignReplicas, in the command's order. An element is nil if the group was accepted.
type AssignReplicasResult struct {
	Errors []*Error `json:"errors"`
}

func (w *work) assignReplicas(c *AssignReplicas) *AssignReplicasResult {
	res := &AssignReplicasResult{Errors: make([]*Error, len(c.RaftGroups))}
	for i := range c.RaftGroups {
		res.Errors[i] = w.assign(&c.RaftGroups[i])
	}
	return res
}

func (w *work) assign(a *NewAssignment) *Error {
	old := w.img.Partition(a.RaftGroup)
	switch {
	case old == nil:
		return ErrUnknownRaftGroup.with("group %d", a.RaftGroup)
	case old.Kind == ident.KindMetadata:
		return ErrInvalidRequest.with("the replicas of %s follow from the nodes of the cluster and cannot be assigned",
			MetaTopic)
	case a.Generation != 0 && a.Generation != old.Generation:
		return ErrStaleGeneration.with("%s is at generation %d, not %d", old.Name(), old.Generation, a.Generation)
	}
	p := old.clone()
	adopted, err := p.adoptReplacement()
	if err != nil {
		return err
	}
	witness := w.img.witnessOf(p, a)
	if len(a.Nodes) == 0 {
		if p.Move == nil {
			return ErrNoMove.with("the replicas of %s are not being moved", p.Name())
		}
	} else if err := w.img.checkAssignment(p, a.Nodes, witness); err != nil {
		return err
	}
	if p.choosesFactor(a) {
		p.WantedReplicas = 0
	}
	if !p.redirect(a, witness) && !adopted && p.WantedReplicas == old.WantedReplicas {
		return nil
	}
	if witness != p.WitnessNode() && sameNodes(a.Nodes, p.ReplicaNodes()) {
		p.order(a.Nodes) // clients see no move for which they could wait
	}
	p.Generation++
	w.setPartition(p)
	return nil
}

// checkAssignment returns why the replicas of p cannot be on these nodes, or nil.
func (i *Image) checkAssignment(p *Partition, nodes []ident.NodeID, witness ident.NodeID) *Error {
	present := withWitness(p.ReplicaNodes(), witness) // the mover takes a witness off a node that drains
	nodes = withWitness(nodes, witness)
	for at, n := range nodes {
		b := i.Broker(n)
		switch {
		case b == nil:
			return ErrInvalidAssignment.with("%s: node %d is not in the cluster", p.Name(), n)
		case slices.Contains(nodes[:at], n):
			return ErrInvalidAssignment.with("%s: node %d is named twice; each replica needs a node of its own",
				p.Name(), n)
		case b.Draining && !slices.Contains(present, n):
			return ErrInvalidAssignment.with("%s: node %d is being drained and takes no new replicas", p.Name(), n)
		}
	}
	return nil
}

// redirect gives p the assignment a, or cancels its move if a names no nodes. It returns false if that changes nothing.
func (p *Partition) redirect(a *NewAssignment, witness ident.NodeID) bool {
	m := p.Move
	switch {
	case m == nil || !m.Begun:
		if slices.Equal(a.Nodes, p.TargetNodes()) && witness == p.TargetWitness() {
			return false
		}
		if len(a.Nodes) == 0 {
			p.Move = nil
		} else {
			p.want(a.Nodes, witness, a.Reason)
		}
	case slices.Equal(a.Nodes, m.Nodes) && witness == m.Witness:
		return false
	case !m.Cancelled && sameNodes(a.Nodes, m.Nodes) && witness == m.Witness: // only the order is new
		p.Move = &Move{Nodes: a.Nodes, Witness: witness, Begun: true, Reason: m.Reason}
	default:
		p.Move = &Move{
			Nodes: a.Nodes, Witness: witness, Begun: true, Reason: a.Reason,
			Cancelled: true, Abandoned: p.begun(), AbandonedWitness: p.begunWitness(),
		}
	}
	return true
}

// adoptReplacement turns the replacement of a replica by one on another node (ReplaceReplica with a Node) into a move
// that is under way. Both lead to the same configuration. It reports whether there is one.
func (p *Partition) adoptReplacement() (bool, *Error) {
	nodes := p.ReplicaNodes()
	adopted := 0
	for i := range p.Replicas {
		r := &p.Replicas[i]
		old := p.Replica(r.Replaces)
		if !r.Joining || old == nil || old.Node == r.Node {
			continue
		}
		nodes[slices.Index(nodes, old.Node)] = r.Node
		r.Replaces = 0
		adopted++
	}
	switch {
	case adopted == 0:
		return false, nil
	case adopted > 1: // they may end one after the other, and a move ends as a whole
		return false, ErrInvalidRequest.with("%d replicas of %s are being replaced by ones on other nodes; wait "+
			"until they are", adopted, p.Name())
	}
	p.Move = &Move{Nodes: nodes, Witness: p.WitnessNode(), Begun: true}
	return true, nil
}

// BeginMoves names the new replicas of stored moves. The leader of the metadata group decides when, so that only a few
// replicas move at once. Groups without a move that waits are skipped. Result: nil.
type BeginMoves struct {
	RaftGroups []ident.RaftGroupID `json:"groups"`
}

// Kind implements Command.
func (*BeginMoves) Kind() string { return "begin_moves" }

// beginMoves names the new replicas of stored moves.
func (w *work) beginMoves(c *BeginMoves) *Error {
	for _, g := range c.RaftGroups {
		if p := w.img.Partition(g); p != nil && p.Move != nil && !p.Move.Begun {
			w.beginMove(p.clone())
		}
	}
	return nil
}

func (w *work) beginMove(p *Partition) {
	move := *p.Move
	voters := p.TargetVoters()
	for _, n := range voters {
		if w.img.Broker(n) == nil {
			return // it was removed from the cluster
		}
	}
	for _, n := range voters {
		if p.OnNode(n) == nil {
			p.Replicas = append(p.Replicas, Replica{
				ID: w.nextReplica(), Node: n, DirectoryID: w.img.Broker(n).DirectoryID, Joining: true,
				Witness: n == move.Witness, CreatedAt: w.img.Index,
			})
		}
	}
	move.Begun = true
	p.Move = &move
	p.markFilling()
	p.Generation++
	w.setPartition(p)
}

// endMove completes or undoes the move under way if the reported configuration allows it. It reports whether p changed.
func (w *work) endMove(p *Partition, c *ReportMembership) bool {
	move := p.Move
	switch {
	case p.hasMoved(c.Voters):
		p.finishMove(c.Learners)
	case p.cancels(c.Voters):
		w.undoMove(p, c)
	default:
		return false
	}
	if move.Cancelled && len(move.Nodes) > 0 {
		p.want(move.Nodes, move.Witness, move.Reason)
	}
	return true
}

// finishMove removes the replicas that the move has taken out of the group. The new ones are voters now.
func (p *Partition) finishMove(learners []ident.ReplicaID) {
	nodes, witness := p.begun(), p.begunWitness()
	for _, r := range slices.Clone(p.Replicas) {
		switch {
		case p.arrives(&r):
			p.Replica(r.ID).Joining = false
		case p.leaves(&r):
			p.drop(r.ID, learners)
		}
	}
	p.Move = nil
	if len(nodes) >= int(p.WantedReplicas) {
		p.WantedReplicas = 0
	}
	p.setWitness(witness)
	p.order(nodes)
}

// undoMove removes the new replicas of a cancelled move. The group's leader has made sure that they are not in the
// group and cannot join it any more (Plan). Two kinds of the old replicas get successors: a lost one that the move
// would have replaced, and one that is missing in the group, because the move took place and its new replica was then
// lost.
func (w *work) undoMove(p *Partition, c *ReportMembership) {
	for _, r := range slices.Clone(p.Replicas) {
		if p.arrives(&r) {
			p.drop(r.ID, c.Learners)
		}
	}
	p.Move = nil
	p.setWitness(p.WitnessNode())
	for _, r := range slices.Clone(p.Replicas) {
		if r.Voter() && (r.Lost || !slices.Contains(c.Voters, r.ID)) && p.Successor(r.ID) == nil {
			w.markLost(p, r.ID, r.Node, w.img.DirectoryIDOf(r.Node))
		}
	}
}

// drop removes a replica that is no voter. If it is still a learner, the group's leader removes it there, too.
func (p *Partition) drop(id ident.ReplicaID, learners []ident.ReplicaID) {
	p.startRemoval(id)
	if !slices.Contains(learners, id) {
		p.Removing = p.Removing[:len(p.Removing)-1]
	}
}
