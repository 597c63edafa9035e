package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// reconcileMembers takes the next step towards the Image's membership in each group that this node leads.
func (c *Controller) reconcileMembers(ctx context.Context, img *metadata.Image) {
	for _, r := range c.opt.Host.Replicas() {
		if !r.IsLeader() {
			continue
		}
		if r.Group() == ident.MetaRaftGroup {
			if swap := metadata.PlanMetaSwap(img, c.unfitToVote(img)); swap != nil {
				c.submitInBackground(ctx, swap)
			}
		}
		st := r.Status()
		p := img.Partition(r.Group())
		if p != nil && p.Settled() && !slices.ContainsFunc(st.Members, isLearner) {
			continue
		}
		status := groupStatus(st)
		for _, step := range metadata.Plan(img, r.Group(), status) {
			step = keepLeader(p, step, status)
			if !c.handOverLeadership(r, p, step, status) {
				c.takeStep(ctx, r, step)
			}
		}
	}
}

// unfitToVote returns for how long each node has been away, for metadata.PlanMetaSwap. A node that drains counts as
// away for long. So its vote in the metadata group goes to a node without one, and the node can be removed.
func (v *view) unfitToVote(img *metadata.Image) func(ident.NodeID) time.Duration {
	return func(node ident.NodeID) time.Duration {
		if drains(img, node) {
			return max(metadata.MetaVoterDeadAfter, v.away.since(node))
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
	gs.Progress[st.Replica] = metadata.Progress{Match: st.LastIndex, Active: true}
	for _, f := range st.Followers {
		gs.Progress[f.Replica] = metadata.Progress{Match: f.Match, Active: f.Alive, Halted: f.Halted}
	}
	return gs
}

// takeStep proposes a membership change to the group, or reports a finished one to the metadata. At most one change of
// a group is under way.
func (c *Controller) takeStep(ctx context.Context, r *raftgroup.Replica, step metadata.Step) {
	if step.Kind == metadata.StepReport {
		c.submitInBackground(ctx, step.Report)
		return
	}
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
	key := fmt.Sprintf("conf %d", r.Group())
	if !c.begin(key) {
		return
	}
	r.ProposeConfChange(change, raftgroup.ProposeOptions{Deadline: time.Now().Add(10 * time.Second)},
		waiterFunc(func(_ raftgroup.Result, err error) {
			c.end(key)
			switch {
			case err == nil || errors.Is(err, raftgroup.ErrNotLeader) || errors.Is(err, raftgroup.ErrStopped):
			case errors.Is(err, raftgroup.ErrConfChangeRefused):
				// Raft has not applied the previous change yet. The next pass proposes this one again, or a newer one.
				c.log.Debug("membership change refused", "group", uint64(r.Group()), "err", err)
			default:
				c.log.Warn("membership not changed yet", "group", uint64(r.Group()), "err", err)
			}
			c.ReconcileSoon()
		}))
}

// waiterFunc is a raftgroup.Waiter that does not use the place of the entry.
type waiterFunc func(raftgroup.Result, error)

// Applied implements raftgroup.Waiter.
func (f waiterFunc) Applied(_ ident.Index, _ ident.Term, res raftgroup.Result, err error) {
	f(res, err)
}
