package controller

import (
	"context"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/rebalance"
)

// This file keeps the replicas of the groups for which a loss of writes is noted, until an operator accepts the loss.
// Requests are refused, and stored moves wait. If a replica is retired all the same, its files stay.

const (
	lossReason = "acknowledged writes may be lost, and a replica that would go may have them"
	lossAdvice = "see docs/operate/runbooks.md#acknowledged-writes-may-be-lost, and then run " +
		"'chronik cluster accept-loss'"
)

func (r *requests) notedLosses(ctx context.Context) (losses.Noted, error) {
	noted, err := r.surveyLosses(ctx)
	if err != nil {
		return nil, notRead(err)
	}
	return noted, nil
}

// blockForLosses blocks the changes of a plan that take away a replica of a group with a noted loss.
func (r *requests) blockForLosses(ctx context.Context, plan *Plan) error {
	if !slices.ContainsFunc(plan.Changes, rebalance.Change.TakesReplica) {
		return nil
	}
	noted, err := r.notedLosses(ctx)
	if err != nil {
		return err
	}

	var allowed []rebalance.Change
	for _, c := range plan.Changes {
		if c.TakesReplica() && noted.Concerns(c.Partition.Name()) {
			blocked := rebalance.Blocked{Partition: c.Partition, Reason: lossReason + ": " + lossAdvice}
			plan.Blocked = append(plan.Blocked, blocked)
		} else {
			allowed = append(allowed, c)
		}
	}
	plan.Changes = allowed
	return nil
}

// checkLosses refuses all changes if blockForLosses blocks one.
func (r *requests) checkLosses(ctx context.Context, changes []rebalance.Change) error {
	plan := Plan{Changes: changes}
	if err := r.blockForLosses(ctx, &plan); err != nil || len(plan.Blocked) == 0 {
		return err
	}
	return refuse(lossAdvice, "%s: %s", plan.Blocked[0].Partition.Name(), lossReason)
}

// checkNoLoss refuses the removal of a node while any loss is noted. Its disk is given up afterwards, and may have the
// writes in a replica that the metadata no longer names.
func (r *requests) checkNoLoss(ctx context.Context, node ident.NodeID) error {
	noted, err := r.notedLosses(ctx)
	if err != nil || len(noted) == 0 {
		return err
	}
	return refuse(lossAdvice, "acknowledged writes may be lost, and the disk of node %d may have them", node)
}

// takesLiveVoter reports whether a step removes a voter of a partition that is not lost.
func takesLiveVoter(p *metadata.Partition, step metadata.Step) bool {
	return p.Kind != ident.KindMetadata && slices.ContainsFunc(step.Remove, func(id ident.ReplicaID) bool {
		r := p.Replica(id)
		return r != nil && r.Voter() && !r.Lost
	})
}

// withoutLosses returns the retired replicas that may be deleted. A later comparison of all replicas finds the others
// again.
func (rs *replicas) withoutLosses(ctx context.Context, retired []metadata.Local) ([]metadata.Local, error) {
	if len(retired) == 0 {
		return nil, nil
	}
	noted, err := rs.surveyLosses(ctx)
	if err != nil {
		return nil, err
	}

	return slices.DeleteFunc(retired, func(l metadata.Local) bool {
		if r := rs.host.ByID(l.Replica); r != nil {
			return noted.Concerns(r.Spec().Name)
		}
		return len(noted) > 0 // its name is unknown
	}), nil
}
