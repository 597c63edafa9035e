package health

import (
	"fmt"

	"chronik/internal/base/api"
)

// NodeFlapping is the kind of the note about a node that has had repeated outages.
const NodeFlapping = "node_flapping"

// flappingNotes reports the nodes that get their leaderships back late. Clients are served, so these are notes.
func (v *View) flappingNotes() (notes []api.Problem) {
	for _, n := range v.Cluster.Nodes {
		s := n.Degradation
		if s == nil || s.Cause != api.Flapping {
			continue
		}
		notes = append(notes, api.Problem{
			Kind: NodeFlapping, Level: api.LevelNote, Nodes: []int32{n.ID},
			Text: fmt.Sprintf("node %d is flapping: %s; it gets its leaderships back in %s, unless it fails again",
				n.ID, s.Text, Roughly(float64(s.RecoverySeconds))),
			Advice: "check its network, and its log for crashes; a clean restart of the node ends the wait",
		})
	}
	return notes
}
