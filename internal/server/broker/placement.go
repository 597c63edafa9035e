package broker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/admin"
	"chronik/internal/server/observe"
)

// placement carries out the requests of operators about the places of replicas and leaders. It implements
// admin.Placement, with the answers and errors of the admin API.
type placement struct {
	controller *controller.Controller
	meta       *metadataState
	wall       func() time.Time
}

func addPlacement(n *node, meta *metadataState, cl *cluster) *placement {
	p := &placement{controller: cl.controller, meta: meta, wall: n.process.opt.Wall}
	n.addRoutes(admin.PlacementRoutes(p)...)
	return p
}

// Drain implements admin.Placement.
func (p *placement) Drain(ctx context.Context, node int32, cancel, dryRun bool) (api.Plan, error) {
	return planView(p.controller.Drain(ctx, ident.NodeID(node), !cancel, dryRun))
}

// SetMaintenance implements admin.Placement.
func (p *placement) SetMaintenance(ctx context.Context, node int32, cancel, dryRun bool) (api.Leaderships, error) {
	if !p.meta.Current() { // it would take the upgrade for held
		return api.Leaderships{}, errStarting
	}
	if err := p.controller.SetMaintenance(ctx, ident.NodeID(node), p.wall(), !cancel, dryRun); err != nil {
		return api.Leaderships{}, requestError(err)
	}
	return p.controller.KnownLeaderships(ctx, ident.NodeID(node)), nil
}

// Leaderships implements admin.Placement.
func (p *placement) Leaderships(ctx context.Context, node int32) (api.Leaderships, error) {
	led, err := p.controller.Leaderships(ctx, ident.NodeID(node))
	return led, requestError(err)
}

// RemoveNode implements admin.Placement.
func (p *placement) RemoveNode(ctx context.Context, node int32) error {
	return requestError(p.controller.RemoveNode(ctx, ident.NodeID(node)))
}

// ReadmitNode implements admin.Placement.
func (p *placement) ReadmitNode(ctx context.Context, node int32, dryRun bool) (bool, error) {
	changed, err := p.controller.ReadmitNode(ctx, ident.NodeID(node), dryRun)
	return changed, requestError(err)
}

// SetReplication implements admin.Placement.
func (p *placement) SetReplication(ctx context.Context, topic string, factor int, dryRun bool) (api.Plan, error) {
	return planView(p.controller.SetReplication(ctx, topic, factor, dryRun))
}

func planView(plan controller.Plan, err error) (api.Plan, error) {
	out := api.Plan{Changes: []api.Change{}, Blocked: []api.Blocked{}, Stalled: observe.NodeIDs(plan.Stalled)}
	for _, c := range plan.Changes {
		out.Changes = append(out.Changes, api.Change{
			RaftGroup:   c.Partition.Name(),
			RaftGroupID: uint64(c.Partition.RaftGroup),
			From:        observe.NodeIDs(c.Partition.ReplicaNodes()),
			To:          observe.NodeIDs(c.Nodes),
			Bytes:       c.Bytes,
			FromWitness: int32(c.Partition.WitnessNode()),
			ToWitness:   int32(*cmp.Or(c.Witness, new(ident.NodeID(0)))),
		})
	}
	for _, b := range plan.Blocked {
		out.Blocked = append(out.Blocked, api.Blocked{RaftGroup: b.Partition.Name(), Reason: b.Reason})
	}
	return out, requestError(err)
}

// requestError marks an error of the controller for the admin server. A refusal has the same cause on every node. After
// other errors, another node may be able to carry out the request.
func requestError(err error) error {
	refused := (*metadata.Error)(nil)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, controller.ErrRefused), errors.As(err, &refused):
		return api.Mark(err, api.ErrRefused)
	}
	return api.Mark(err, api.ErrUnavailable)
}

// Rebalance implements admin.Placement.
func (p *placement) Rebalance(ctx context.Context, dryRun bool) (api.Rebalance, error) {
	moves, err := p.controller.Rebalance(ctx, dryRun)
	out := api.Rebalance{
		Begun:       moveViews(moves.Begun),
		UnderWay:    moveViews(moves.UnderWay),
		Planned:     moveViews(moves.Planned),
		Unreachable: observe.NodeIDs(moves.Unreachable),
		Stalled:     observe.NodeIDs(moves.Stalled),
		Reordered:   moves.InterimLeaders,
	}
	if e := moves.LeaderImbalance; e != nil {
		out.LeaderImbalance = &api.LeaderImbalance{
			Node: int32(e.Node), Leads: e.Leads, Mean: e.Mean, Lost: int32(e.Lost),
		}
	}
	for _, m := range moves.Leaders {
		out.Leaders = append(out.Leaders,
			api.LeaderMove{RaftGroup: m.Partition.Name(), From: int32(m.From), To: int32(m.To)})
	}
	return out, requestError(err)
}

func moveViews(moves []controller.Move) []api.Move {
	out := make([]api.Move, 0, len(moves))
	for _, m := range moves {
		out = append(out, api.Move{
			RaftGroup: m.Partition.Name(), RaftGroupID: uint64(m.Partition.RaftGroup), ReplicaID: uint64(m.Replica),
			From: int32(m.From), To: int32(m.To), Bytes: m.Bytes, Witness: m.Witness,
		})
	}
	return out
}
