package metadata

import (
	"cmp"
	"slices"

	"chronik/internal/base/ident"
)

// SetMaintenance begins or ends the maintenance of a node. Meanwhile the node keeps its replicas, and other nodes lead
// in its place. Result: nil.
type SetMaintenance struct {
	Node ident.NodeID `json:"node"`
	// Since is the date in Unix milliseconds. A maintenance that has begun keeps its own. 0 ends the maintenance.
	Since int64 `json:"since,omitempty"`
}

// Kind implements Command.
func (*SetMaintenance) Kind() string { return "set_maintenance" }

// MayLead reports whether the operator lets the node lead.
func (b *Broker) MayLead() bool { return !b.Draining && b.MaintenanceSince == 0 }

func (w *work) setMaintenance(c *SetMaintenance) *Error {
	old := w.img.JoinedBroker(c.Node)
	if old == nil {
		return ErrUnknownBroker.with("node %d", c.Node)
	}
	b := *old
	switch {
	case c.Since == 0:
		b.MaintenanceSince = 0
	case w.img.onlyLeader(c.Node):
		return noLeaderWithout(c.Node)
	default:
		b.MaintenanceSince = cmp.Or(old.MaintenanceSince, c.Since)
	}
	w.img.tree.brokers.Set(b.Node, &b)
	return nil
}

// onlyLeader reports whether no other node may lead.
func (i *Image) onlyLeader(node ident.NodeID) bool {
	return !slices.ContainsFunc(i.JoinedBrokers(), func(b *Broker) bool { return b.Node != node && b.MayLead() })
}

func (i *Image) hasMaintenance() bool {
	return slices.ContainsFunc(i.Brokers(), func(b *Broker) bool { return b.MaintenanceSince != 0 })
}

// CheckLeaving refuses to drain or remove the last node that may lead. It does so only during a maintenance, because
// earlier releases apply these commands without a check.
func (i *Image) CheckLeaving(node ident.NodeID) *Error {
	if i.hasMaintenance() && i.onlyLeader(node) {
		return noLeaderWithout(node)
	}
	return nil
}

func noLeaderWithout(node ident.NodeID) *Error {
	return ErrInvalidRequest.with("no node would be left to lead: all but node %d are in maintenance or being drained",
		node)
}
