package broker

import (
	"cmp"
	"sync/atomic"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/consumerlag"
	"chronik/internal/coordinator/group/events"
	"chronik/internal/raft/raftgroup"
)

// groupService runs the group coordinators, and follows the lag of their groups.
type groupService struct {
	lag    *consumerlag.Lag
	events *events.History
}

func addGroups(n *node, cl *cluster, meta *metadataState, served *replicaSet, shares *shareService) *groupService {
	lag := consumerlag.New(consumerlag.Options{
		Self: cl.self, Partitions: &served.partitions, Coordinators: &served.coordinators,
		Backlog: shares.viewer.Backlog, Due: shares.viewer.Due,
	})
	history := &events.History{}

	opt := group.Options{
		Cluster: meta, Events: history, BeforeCommit: lag.BeforeCommit, Wall: cl.clock.Now, Reached: cl.expiryDate,
		Settings: meta.settings, Logger: n.log,
		InitialDelay: cmp.Or(n.cfg.Group.InitialRebalanceDelay, -1), // 0 would be the default
		NodeMembers:  new(atomic.Int64), RetentionInterval: n.process.opt.OffsetsSweep,
		Ends: func(partitions []*metadata.Partition) map[ident.RaftGroupID]int64 {
			return shares.link.Ends(n.Life(), partitions)
		},
	}
	opener := func(raftgroup.Spec) raftgroup.OpenFunc { return group.Open }
	registerKind(served, ident.KindOffsets, opener, func(r *raftgroup.Replica, sm *group.StateMachine) {
		served.coordinators.Put(r, group.New(r, sm, opt))
	})

	lag.AddMethods(n.methods)
	n.addMetrics(lag.Collect, history.Collect)
	n.health.AddCheck(lag.Problems)
	n.GoEarly(lag.Run)
	n.OnStart(lag.Start)
	return &groupService{lag: lag, events: history}
}

// recentEvents returns the recent past of a group.
func (g *groupService) recentEvents(id string) api.GroupEvents {
	past := g.events.Of(id)
	past.Removed = g.lag.Removed(id)
	return past
}
