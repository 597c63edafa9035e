package raftgroup

import (
	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
)

// This file has the replica as the packages below it see it. Each asks for a small interface, and gets nothing else.

// workerPort has the methods that all of them need.
type workerPort struct{ r *raftDriver }

// RunOnWorker runs fn on the raft worker, also of a replica that is closed. Any goroutine may call it.
func (p workerPort) RunOnWorker(fn func(*raftwire.Outbox)) {
	p.r.onRaftWorker(func(_ *raftSide, o *raftwire.Outbox) { fn(o) })
}

func (p workerPort) Ended() bool                   { return p.r.ended() }
func (p workerPort) State() etcdraft.State         { return p.r.raftState() }
func (p workerPort) NodeOf(id uint64) ident.NodeID { return p.r.roster.NodeOf(id) }

// pacerPort implements flow.Replica.
type pacerPort struct{ workerPort }

func (p pacerPort) HandleReady(o *raftwire.Outbox) { p.r.handleReady(o) }

func (p pacerPort) UrgentEntries() (termStart, urgentCommit ident.Index) {
	return p.r.termStart, p.r.urgentCommit
}

func (p pacerPort) InHurry() bool {
	r := p.r
	return r.role == raft.StateLeader && (!r.serving.Load() || r.urgentCommit > r.hs.Commit || r.handover.underWay())
}
