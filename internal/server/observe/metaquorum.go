package observe

import (
	"context"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/leaders"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// methodQuorum asks the leader of the metadata group for the state of its replicas.
const methodQuorum transport.Method[struct{}, leaders.Quorum] = "admin.quorum"

// MetaQuorum asks a node for the replication of the metadata group. The answer is empty unless this node leads it.
func (v *View) MetaQuorum(ctx context.Context, leader ident.NodeID) (leaders.Quorum, error) {
	if leader == v.opt.Node {
		return v.ownQuorum(), nil
	}
	return methodQuorum.Call(ctx, v.opt.Peers.Within(stateTimeout), leader, struct{}{})
}

func (v *View) ownQuorum() leaders.Quorum {
	r := v.opt.Host.Replica(ident.MetaRaftGroup)
	if r == nil {
		return leaders.Quorum{}
	}
	st := r.Status()
	if st.Role != raftgroup.RoleLeader {
		return leaders.Quorum{}
	}
	q := leaders.Quorum{Term: st.Term, Commit: st.CommitIndex}
	q.Replicas = []leaders.Replica{{Node: v.opt.Node, ID: st.Replica, Match: st.LastIndex, Connected: true}}
	for _, f := range st.Followers {
		q.Replicas = append(q.Replicas,
			leaders.Replica{Node: f.Node, ID: f.Replica, Learner: f.Learner, Match: f.Match, Connected: f.Alive})
	}
	return q
}
