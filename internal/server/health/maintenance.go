package health

import (
	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// forgottenSeconds is the age from which a maintenance is a warning. Before, it is a note, so that a script can wait
// for a healthy cluster before it ends the maintenance.
const forgottenSeconds = 24 * 60 * 60

// maintenanceProblems reports the nodes in maintenance, and adds that to their state.
func (v *View) maintenanceProblems(nodes []api.NodeHealth) (all []api.Problem) {
	for i, n := range v.Cluster.Nodes {
		if n.Maintenance == nil {
			continue
		}
		nodes[i].Maintenance = n.Maintenance
		isForgotten := n.Maintenance.Seconds >= forgottenSeconds
		p := finding.Maintenance.On(n.ID).With(n.ID).RaiseIf(isForgotten).
			Textf("node %d has been in maintenance for %s", n.ID, Roughly(float64(n.Maintenance.Seconds)))
		for _, g := range v.groups {
			if v.led[g.RaftGroup].node == n.ID {
				p.RaftGroups = append(p.RaftGroups, g.RaftGroup)
			}
		}
		if len(p.RaftGroups) > 0 {
			p.Text += "; it still leads " + Ranges(p.RaftGroups)
		}
		if isForgotten {
			p.Advise("was it forgotten? " + p.Advice)
		}
		all = append(all, p)
	}
	return all
}
