package metadata

import (
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// ACLDefault turns the ACL mode on once all nodes require authentication (rule A45). It counts only while the mode is
// off. Its zero value is that of a cluster from release 0.10, until a node has reported.
type ACLDefault struct {
	// New is set from the genesis until the first report.
	New bool `json:"new,omitempty"`
	// Pending is set once a node has admitted anonymous clients.
	Pending bool `json:"pending,omitempty"`
	// OpenNodes admit anonymous clients. They are in order.
	OpenNodes []ident.NodeID `json:"open_nodes,omitempty"`
	// Declined is set if an operator has set the mode off, or may have done so under release 0.10.
	Declined bool `json:"declined,omitempty"`
}

// IsZero reports whether d is the zero value.
func (d ACLDefault) IsZero() bool { return !d.New && !d.Pending && !d.Declined }

// ReportAuthentication says whether all listeners of a node require authentication. Result: nil.
type ReportAuthentication struct {
	Node     ident.NodeID `json:"node"`
	Required bool         `json:"required"`
	At       int64        `json:"at"`
}

// Kind implements Command.
func (*ReportAuthentication) Kind() string { return "report_authentication" }

// Needs reports whether the command would change the Image.
func (i *Image) Needs(c *ReportAuthentication) bool { return i.afterReport(c) != nil }

func (w *work) reportAuthentication(c *ReportAuthentication) *Error {
	if next := w.img.afterReport(c); next != nil {
		w.setSecurity(next, false)
	}
	return nil
}

// afterReport returns the Security that a report leads to, or nil if it changes nothing.
func (i *Image) afterReport(c *ReportAuthentication) *Security {
	next := *i.Security()
	old := next.Default
	switch {
	case !i.hasDefaultACLs() || next.Mode != ACLOff || old.Declined || i.JoinedBroker(c.Node) == nil:
		return nil
	case c.Required && old.New:
		next.Mode, next.Default, next.ChangedAt = ACLOn, ACLDefault{}, c.At
		return &next
	case c.Required && !old.Pending: // applications of this cluster may work without ACLs
		next.Default.Declined = true
		return &next
	}

	// A node that was removed, or that belonged to the cluster before a restore, admits nobody.
	var open []ident.NodeID
	for _, b := range i.JoinedBrokers() {
		if (b.Node == c.Node && !c.Required) || (b.Node != c.Node && slices.Contains(old.OpenNodes, b.Node)) {
			open = append(open, b.Node)
		}
	}
	if slices.Equal(open, old.OpenNodes) {
		return nil
	}

	next.Default = ACLDefault{Pending: true, OpenNodes: open}
	next.endPending(c.At)
	return &next
}

// endPending turns the mode on in a cluster that was secured while it ran. That needs a superuser, because otherwise it
// would lock out all its applications, and everybody who could give them ACLs.
func (s *Security) endPending(at int64) {
	if s.Default.Pending && len(s.Default.OpenNodes) == 0 && s.Superusers() > 0 {
		s.Mode, s.Default, s.ChangedAt = ACLOn, ACLDefault{}, at
	}
}

func (i *Image) hasDefaultACLs() bool { return i.ClusterVersion.Version.Supports(feature.DefaultACLs) }

// setACLDefault stores d. A cluster version without the feature stores none.
func (w *work) setACLDefault(d ACLDefault) {
	if !w.img.hasDefaultACLs() {
		d = ACLDefault{}
	}
	if next := *w.img.Security(); !next.Default.IsZero() || !d.IsZero() {
		next.Default = d
		w.setSecurity(&next, false)
	}
}

// DropACLDefault implements feature.Metadata.
func (d downgraded) DropACLDefault() { d.w.setACLDefault(ACLDefault{}) }
