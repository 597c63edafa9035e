package observe

import (
	"context"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
)

// methodQuorum asks the leader of the metadata group for the state of its replicas.
var methodQuorum = peers.Method[struct{}, leaders.Quorum]{Name: "admin.quorum", Timeout: stateTimeout}

// MetaQuorum asks a node for the replication of the metadata group. The answer is empty unless this node leads it.
func MetaQuorum(ctx context.Context, self peers.Self, leader ident.NodeID) (leaders.Quorum, error) {
	return methodQuorum.Ask(ctx, self, leader, struct{}{})
}

func (v *View) serveQuorum(context.Context, struct{}) (leaders.Quorum, error) {
	r := v.opt.Host.Replica(ident.MetaRaftGroup)
	if r == nil {
		return leaders.Quorum{}, nil
	}
	st := r.Status()
	if st.Role != raftgroup.RoleLeader {
		return leaders.Quorum{}, nil
	}
	q := leaders.Quorum{Term: st.Term, Commit: st.CommitIndex}
	q.Replicas = []leaders.Replica{{Node: v.opt.Node, ID: st.Replica, Match: st.LastIndex, Connected: true}}
	for _, f := range st.Followers {
		q.Replicas = append(q.Replicas,
			leaders.Replica{Node: f.Node, ID: f.Replica, Learner: f.Learner, Match: f.Match, Connected: f.Alive})
	}
	return q, nil
}
