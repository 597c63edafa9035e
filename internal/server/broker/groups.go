package broker

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/consumerlag"
	"chronik/internal/coordinator/group/events"
	"chronik/internal/raft/raftgroup"
)

// groupService runs the group coordinators, and follows the lag of their groups.
type groupService struct {
	lag    *consumerlag.Lag
	events *events.History
	// clients counts the requests of clients, which need the groups.
	clients *late[*clientLister]
}

func addGroups(n *node, cl *cluster, meta *metadataState, served *replicaSet, shares *shareService) *groupService {
	clients := newLate[*clientLister](n, "the throttled clients")
	lag := consumerlag.New(consumerlag.Options{
		Self: cl.self, Partitions: &served.partitions, Coordinators: &served.coordinators,
		Backlog: shares.viewer.Backlog, Due: shares.viewer.Due,
		Throttled: func(ctx context.Context) map[string][]api.ThrottledConsumer {
			return clients.get().throttledByGroup(ctx)
		},
	})
	history := &events.History{}

	opt := group.Options{
		Cluster: meta, Events: history, BeforeCommit: lag.BeforeCommit, Wall: cl.clock.Now, Reached: cl.expiryDate,
		Settings: meta.settings, Logger: n.log, ReadMetadata: cl.self.ReadMetadata,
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
	n.Go(func(ctx context.Context) { followBindingSupport(ctx, meta, served) })
	n.OnStart(lag.Start)
	return &groupService{lag: lag, events: history, clients: clients}
}

// followBindingSupport has the coordinators add or remove the topic ids of offsets when the cluster version changes.
func followBindingSupport(ctx context.Context, meta *metadataState, served *replicaSet) {
	select {
	case <-meta.current:
	case <-ctx.Done():
		return
	}

	var seen feature.Version
	for range task.Changes(ctx, meta.cache.Changed) {
		if version := meta.features.Version(); version != seen {
			seen = version
			served.dropOffsets(nil)
		}
	}
}

// A requested checkpoint waits for unbindWait at most, and looks at each unbindPoll.
const unbindWait, unbindPoll = 10 * time.Second, 20 * time.Millisecond

// awaitUnbound waits after a downgrade until a replica, which may be nil, has removed the topic ids of its offsets.
// The older release starts from the checkpoint that follows.
func awaitUnbound(ctx context.Context, self peers.Self, c *group.Coordinator) error {
	hold := self.Metadata.Image().UpgradeHold()
	if c == nil || hold == nil || hold.Version.Supports(feature.TopicBindings) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, unbindWait)
	defer cancel()
	for c.HasBindings() {
		if !task.Sleep(ctx, unbindPoll) {
			return errors.New("its offsets still have topic ids, which the older release cannot read: " +
				"wait until 'chronik health' says healthy, and run the command again")
		}
	}
	return nil
}

// report returns the recent past of a group, and the clients that hold it up.
func (g *groupService) report(id string) api.GroupReport {
	past := g.events.Of(id)
	past.Removed = g.lag.Removed(id)
	return api.GroupReport{GroupEvents: past, GroupHoldups: g.lag.Holdups(id)}
}
