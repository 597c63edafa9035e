package broker

import (
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/server/kafka"
)

// leaderView is what clients are told about the nodes and the leaders. It combines the announcements of leaders with
// the state of the connections and the verdicts on nodes, and implements kafka.Leaders.
type leaderView struct {
	meta    *metadataState
	host    *raftgroup.Host
	cluster *cluster
	losses  *losses.Notes
}

// Self implements kafka.Leaders.
func (v *leaderView) Self() ident.NodeID { return v.cluster.self.Node }

// Leader returns the leader that last announced itself, as long as its node can be reached.
func (v *leaderView) Leader(g ident.RaftGroupID) (ident.NodeID, int32, bool) {
	l := v.meta.leaders.Get(g)
	if l.Node == 0 || !v.Alive(l.Node) {
		return 0, 0, false
	}
	return l.Node, int32(l.Term), true
}

// leaderGap is how long a group may be without a leader while its leadership is handed over, or after the death of its
// leader's process. After the death of a machine it takes longer, because its connections do not end.
const leaderGap = 500 * time.Millisecond

// Changing implements kafka.Leaders.
func (v *leaderView) Changing(g ident.RaftGroupID) bool {
	if l := v.meta.leaders.Get(g); l.Node != 0 {
		return v.cluster.controller.JustLost(l.Node, leaderGap)
	}
	return v.meta.leaders.Changing(g, leaderGap)
}

// Want implements kafka.Leaders.
func (v *leaderView) Want(g ident.RaftGroupID) {
	if r := v.host.Replica(g); r != nil {
		r.NoteDemand()
	}
}

// Alive implements kafka.Leaders.
func (v *leaderView) Alive(node ident.NodeID) bool { return v.cluster.controller.Alive(node) }

// AliveLately implements kafka.Leaders.
func (v *leaderView) AliveLately(node ident.NodeID) bool { return v.cluster.member.ReachedLately(node) }

// Standing implements kafka.Leaders.
func (v *leaderView) Standing(node ident.NodeID) kafka.Standing {
	switch v.host.Fitness(node) {
	case raftgroup.Fit:
		return kafka.Healthy
	case raftgroup.Unreachable:
		return kafka.Unreachable
	case raftgroup.Stalled:
		return kafka.Stalled
	default:
		return kafka.Spared
	}
}

// Leads implements kafka.Leaders.
func (v *leaderView) Leads(node ident.NodeID) bool { return v.meta.leaders.Leads(node) }

// Lags implements kafka.Leaders. Full ISRs allow a wipe, so they lack one node while a loss is noted.
func (v *leaderView) Lags(g ident.RaftGroupID, node ident.NodeID) bool {
	if node == v.losses.Keeper() {
		if p := v.meta.Image().Partition(g); p != nil && len(p.Replicas) > 1 {
			return true
		}
	}
	return v.meta.lags(g, node)
}

// Features implements kafka.Leaders.
func (v *leaderView) Features() *metadata.Features { return v.meta.features }

// Changed implements kafka.Leaders.
func (v *leaderView) Changed() (image, leaders <-chan struct{}) {
	return v.meta.changed.Wait(), v.meta.leaders.Changed()
}
