package broker

import (
	"chronik/internal/base/ident"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// controlled is the session as its controller sees it.
type controlled struct{ s *session }

var _ controller.Broker = controlled{}

func (c controlled) Adopt(r *raftgroup.Replica) error {
	err := c.s.served.add(r, c.s.log)
	c.s.member.Release(r.Group())
	return err
}

func (c controlled) Forget(group ident.RaftGroupID, replica ident.ReplicaID) {
	c.s.served.remove(group, replica)
}

func (c controlled) ReplicasChanged() { c.s.changed.Notify() }
func (c controlled) Serving() bool    { return c.s.serving.Load() }

func (c controlled) Led() []controller.Led {
	led := c.s.served.partitions.Led()
	out := make([]controller.Led, 0, len(led))
	for _, p := range led {
		out = append(out, controller.Led{RaftGroup: p.RaftGroup, Size: p.Size, Traffic: p.Traffic()})
	}
	return out
}

func (c controlled) CutOff(group ident.RaftGroupID, node ident.NodeID) bool {
	return c.s.mirrors.CutOff(group, node) || c.s.tiers.CutOff(group, node)
}

func (c controlled) Registration() (*metadata.RegisterBroker, error) {
	return c.s.member.Registration()
}

func (c controlled) CreatedUpTo() ident.Index       { return c.s.memory.CreatedUpTo() }
func (c controlled) CreationDurable(at ident.Index) { c.s.memory.Created(at) }
func (c controlled) PersistCreations() error        { return c.s.memory.Persist() }
