package health

import (
	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// flappingNotes reports the nodes that get their leaderships back late. Clients are served, so these are notes.
func (v *View) flappingNotes() (notes []api.Problem) {
	for _, n := range v.Cluster.Nodes {
		if s := n.Degradation; s != nil && s.Cause == api.Flapping {
			notes = append(notes, finding.NodeFlapping.On(n.ID).Textf(
				"node %d is flapping: %s; it gets its leaderships back in %s, unless it fails again",
				n.ID, s.Text, Roughly(float64(s.RecoverySeconds))))
		}
	}
	return notes
}
