package controller

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// proposeTimeout bounds the wait for a change of membership. After it, the next look proposes what is still missing.
const proposeTimeout = 10 * time.Second

// change is the state of a group that this node leads, and whose membership is not that of the Image.
type change struct {
	replica *raftgroup.Replica
	// ticket is nil unless a replacement waits in the window, or has begun there.
	ticket *ticket
	// step is the last one that was taken, first at steppedAt. It is not repeated before repeatAt: for a moment, the
	// replica's status may not show its effect.
	step                metadata.Step
	steppedAt, repeatAt time.Time
	// outcome gets the result of the proposal that is under way. It is nil if there is none.
	outcome chan error
}

// look takes the next step towards the Image's membership in a group, if this node leads it.
func (cs *changes) look(ctx context.Context, g ident.RaftGroupID) {
	r, p := cs.c.leading(g), cs.img.Partition(g)
	if r == nil || p == nil {
		cs.forget(g)
		return
	}
	if g == ident.MetaRaftGroup {
		if swap := metadata.PlanMetaSwap(cs.img, cs.c.unfitToVote(cs.img)); swap != nil {
			cs.c.submitInBackground(ctx, swap)
		}
	}
	st := r.Status()
	if st.Serving && p.Settled() && !slices.ContainsFunc(st.Members, isLearner) {
		cs.forget(g)
		return
	}
	ch := cs.open[g]
	if ch == nil {
		ch = &change{}
		cs.open[g] = ch
	}
	ch.replica = r
	if cs.answered(ch) && !st.Changing && !cs.leavesSuccessor(r, p, st) {
		cs.advance(ctx, ch, p, groupStatus(st))
	}
	cs.schedule(g, ch)
}

// leading returns the replica of a group that leads here, or nil. After the return of a disk, that may be a lost one
// beside its successor.
func (v *view) leading(g ident.RaftGroupID) *raftgroup.Replica {
	for r := range v.groups.ReplicasOf(g) {
		if r.IsLeader() {
			return r
		}
	}
	return nil
}

// leavesSuccessor transfers the leadership of a replica whose successor is on this node, and so can get no snapshot
// from it. It returns false if no other voter can lead yet.
func (cs *changes) leavesSuccessor(r *raftgroup.Replica, p *metadata.Partition, st raftgroup.Status) bool {
	if newest := cs.c.groups.Replica(r.Group()); newest == nil || newest.ID() <= r.ID() {
		return false
	}

	leaves := metadata.Step{Kind: metadata.StepChangeVoters, Remove: []ident.ReplicaID{r.ID()}}
	target := transferTarget(p, leaves, groupStatus(st), cs.c.groups.Fitness)
	if target != 0 {
		r.TransferLeadership(target)
	}
	return target != 0
}

// answered reports whether no proposal is under way.
func (cs *changes) answered(ch *change) bool {
	if ch.outcome == nil {
		return true
	}
	select {
	case err := <-ch.outcome:
		ch.outcome, ch.repeatAt = nil, time.Now().Add(reconcileEvery)
		switch {
		case err == nil || errors.Is(err, raftgroup.ErrNotLeader) || errors.Is(err, raftgroup.ErrStopped):
		case errors.Is(err, raftgroup.ErrConfChangeRefused): // Raft has not applied the previous change yet
			ch.repeatAt = time.Now().Add(quickEvery)
		default:
			cs.failed.add(ch.replica.Group(), err.Error())
		}
		return true
	default:
		return false
	}
}

// advance takes the steps that are due. Only the first step of a replacement waits for the window. The metadata group
// never waits, and the mover has a bound of its own for moves.
func (cs *changes) advance(ctx context.Context, ch *change, p *metadata.Partition, st metadata.RaftGroupStatus) {
	isMeta := p.Kind == ident.KindMetadata
	inTurn := !isMeta && (p.Move == nil || !p.Move.Begun)
	if inTurn {
		st.Absent = cs.absent
	}
	adds, steps := false, metadata.Plan(cs.img, p.RaftGroup, st)
	for _, step := range steps {
		switch {
		case step.Kind == metadata.StepReport && isMeta:
			cs.c.submitInBackground(ctx, step.Report)
		case step.Kind == metadata.StepReport:
			cs.c.updates.report(step.Report)
			if len(steps) == 1 {
				ch.steppedAt = time.Time{} // the next Image brings the next look
			}
		case step.Kind == metadata.StepAddLearner && inTurn:
			adds = true
			if cs.hasTurn(ch, p, step.Add[0]) {
				cs.takeStep(ch, p, step, st)
			}
		default:
			cs.takeStep(ch, p, keepLeader(p, step, st), st)
		}
	}
	if t := ch.ticket; t != nil && !adds && (!t.begun || !slices.Contains(st.Learners, t.replica)) {
		cs.returnTicket(ch)
	}
}

// hasTurn reports whether a new replica may become a learner now. Otherwise it waits in the window.
func (cs *changes) hasTurn(ch *change, p *metadata.Partition, fresh metadata.Replica) bool {
	if t := ch.ticket; t != nil && (t.replica == fresh.ID || (t.begun && p.Replica(t.replica) != nil)) {
		return t.begun // a group that has begun gets all its new replicas
	}
	cs.returnTicket(ch)
	ch.ticket = &ticket{group: p.RaftGroup, node: fresh.Node, replica: fresh.ID}
	cs.window.enter(ch.ticket, ch.replica.InDemand())
	return false
}

func (cs *changes) returnTicket(ch *change) {
	if ch.ticket != nil {
		cs.window.leave(ch.ticket)
		ch.ticket = nil
	}
}

// schedule decides how often a group gets a look.
func (cs *changes) schedule(g ident.RaftGroupID, ch *change) {
	waits := ch.ticket != nil && !ch.ticket.begun
	switch {
	case time.Since(ch.steppedAt) < stallAfter:
		cs.slow.Delete(g)
		cs.quick.Set(g, ch)
	case waits && !slices.ContainsFunc(ch.replica.Status().Members, isLearner):
		cs.quick.Delete(g)
		cs.slow.Delete(g)
	default:
		cs.quick.Delete(g)
		cs.slow.Set(g, ch)
		if ch.ticket != nil {
			cs.window.stall(ch.ticket)
		}
	}
}

// forget ends the work on a group.
func (cs *changes) forget(g ident.RaftGroupID) {
	if ch := cs.open[g]; ch != nil {
		cs.returnTicket(ch)
		cs.quick.Delete(g)
		cs.slow.Delete(g)
		delete(cs.open, g)
	}
}

// unfitToVote returns for how long each node has been away, for metadata.PlanMetaSwap. A node that drains counts as
// away for long. So its vote in the metadata group goes to a node without one, and the node can be removed. A stalled
// node counts as away for a moment, so it gets no vote.
func (v *view) unfitToVote(img *metadata.Image) func(ident.NodeID) time.Duration {
	return func(node ident.NodeID) time.Duration {
		if drains(img, node) {
			return max(metadata.MetaVoterDeadAfter, v.away.since(node))
		}
		if v.groups.Fitness(node) == raftgroup.Stalled {
			return max(time.Nanosecond, v.away.since(node))
		}
		return v.away.since(node)
	}
}

func isLearner(m raftgroup.Member) bool { return m.Learner }

// groupStatus converts a leader's status for metadata.Plan.
func groupStatus(st raftgroup.Status) metadata.RaftGroupStatus {
	gs := metadata.RaftGroupStatus{
		Leader: st.Replica, Changing: st.Changing, ConfGeneration: st.ConfGeneration, Commit: st.CommitIndex,
		Progress: map[ident.ReplicaID]metadata.Progress{},
	}
	for _, m := range st.Members {
		if m.Learner {
			gs.Learners = append(gs.Learners, m.Replica)
		} else {
			gs.Voters = append(gs.Voters, m.Replica)
		}
	}
	gs.Progress[st.Replica] = metadata.Progress{Match: st.LastIndex, Active: true, Flaws: st.Flaws}
	for _, f := range st.Followers {
		gs.Progress[f.Replica] = metadata.Progress{Match: f.Match, Active: f.Alive, Flaws: f.Flaws()}
	}
	return gs
}

// takeStep proposes a membership change to the group, or hands the leadership to a replica that will.
func (cs *changes) takeStep(ch *change, p *metadata.Partition, step metadata.Step, st metadata.RaftGroupStatus) {
	if takesLiveVoter(p, step) && cs.c.opt.HasLoss(p.Name()) {
		return // the move had begun before the loss was noted
	}
	if !reflect.DeepEqual(step, ch.step) {
		ch.step, ch.steppedAt = step, time.Now()
	} else if time.Now().Before(ch.repeatAt) {
		return
	}
	ch.repeatAt = time.Now().Add(reconcileEvery)
	if cs.c.handOverLeadership(ch.replica, p, step, st) {
		return
	}
	if before := cs.c.opt.BeforeBackfill; before != nil && step.Kind == metadata.StepAddLearner &&
		p.MayBackfill(step.Add[0].ID) {
		before(p.RaftGroup)
	}
	outcome := make(chan error, 1)
	ch.outcome = outcome
	ch.replica.ProposeConfChange(confChange(step), raftgroup.ProposeOptions{Deadline: time.Now().Add(proposeTimeout)},
		waiterFunc(func(_ raftgroup.Result, err error) { outcome <- err }))
}

// confChange converts a step that is no report.
func confChange(step metadata.Step) raftgroup.ConfChange {
	change := raftgroup.ConfChange{Generation: step.Generation, Demote: step.Demote, Remove: step.Remove}
	for _, a := range step.Add {
		m := raftgroup.Member{Replica: a.ID, Node: a.Node, DirectoryID: a.DirectoryID}
		switch step.Kind {
		case metadata.StepAddLearner:
			change.AddLearner = append(change.AddLearner, m)
		case metadata.StepWithdraw:
			change.Withdraw = append(change.Withdraw, m)
		default:
			change.AddVoter = append(change.AddVoter, m)
		}
	}
	return change
}

// waiterFunc is a raftgroup.Waiter that does not use the place of the entry.
type waiterFunc func(raftgroup.Result, error)

// Applied implements raftgroup.Waiter.
func (f waiterFunc) Applied(_ ident.Index, _ ident.Term, res raftgroup.Result, err error) {
	f(res, err)
}
