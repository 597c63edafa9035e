package raftgroup

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/flow"
)

// A group is light while all its proposals are (ProposeOptions.Light). The workers, the peer streams and the raftlog
// then serve it before other groups. The order within a group never changes, so a light entry cannot pass a heavy one.
// Followers learn the state from each append with entries.

// heavyFor is how long one heavy proposal makes its group heavy. A change may cost a rejected append.
const heavyFor = time.Second

// classifyProposalLocked updates the state of a leader. Small entries, such as markers, belong to no flow.
func (b *mailbox) classifyProposalLocked(p *proposal) {
	switch {
	case p.opt.Light:
		b.light.Store(time.Since(b.h.started) >= b.heavyUntil)
	case !p.conf && len(p.data) > etcdraft.SmallEntry:
		b.heavyUntil = time.Since(b.h.started) + heavyFor
		b.light.Store(false)
	}
}

// classifyAppend updates the state of a follower.
func (b *mailbox) classifyAppend(m *pb.Message) { b.light.Store(flow.IsLight(m)) }

func (p pacerPort) IsLight() bool { return p.r.toRaft.light.Load() }
