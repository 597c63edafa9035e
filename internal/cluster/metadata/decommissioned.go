package metadata

import (
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// CheckAdmitted returns the error with which a decommissioned node id is refused, or nil. A service manager may start
// such a node again on an empty disk, and it would get replicas on a machine that is about to be switched off.
func (i *Image) CheckAdmitted(node ident.NodeID) *Error {
	if !slices.Contains(i.Decommissioned, node) {
		return nil
	}
	return ErrRemoved.with("node %d was decommissioned; to add it again, run 'chronik cluster readmit %d'", node, node)
}

// decommission refuses the id of a node from now on.
func (w *work) decommission(node ident.NodeID) {
	if w.img.ClusterVersion.Version.Supports(feature.Decommissioned) {
		w.img.Decommissioned = append(slices.Clone(w.img.Decommissioned), node)
	}
}

// ReadmitBroker lets a node with a decommissioned id join again. Its old data directory stays refused. Result: nil.
type ReadmitBroker struct {
	Node ident.NodeID `json:"node"`
}

// Kind implements Command.
func (*ReadmitBroker) Kind() string { return "readmit_broker" }

func (w *work) readmit(c *ReadmitBroker) *Error {
	w.admit(c.Node)
	return nil
}

func (w *work) admit(node ident.NodeID) {
	if at := slices.Index(w.img.Decommissioned, node); at >= 0 {
		w.img.Decommissioned = slices.Concat(w.img.Decommissioned[:at], w.img.Decommissioned[at+1:])
	}
}

// DropDecommissioned implements feature.Metadata.
func (d downgraded) DropDecommissioned() { d.w.img.Decommissioned = nil }
