package health

import (
	"fmt"

	"chronik/internal/base/api"
)

var sicknessAdvice = map[string]string{
	api.DiskStalled:    "check its volume and the kernel's log; replace the disk if it does not come back",
	api.DiskSlow:       "check its volume's limits and what else uses it; replace the disk if it stays slow",
	api.NetworkStalled: "check the MTU of its host and of the network on the way to it",
	api.NetworkSlow:    "check its network for lost packets and for limits of bandwidth",
	api.ProcessSlow:    "check its limit of processor time, swapping, and what else runs on its host",
	api.ClientsCutOff:  "check its advertised address, and the firewalls and load balancers before it",
}

var keptTexts = map[string]string{
	api.KeptLikeOthers:        "the other nodes are not much better",
	api.KeptBusy:              "it works much more than the other nodes",
	api.KeptWithoutComparison: "too few other nodes can be compared with it",
	api.KeptByLimit:           "more than half of the nodes must go on leading",
	api.KeptBySetting:         "cluster.demote_sick_nodes is off",
}

// sickNodes reports the nodes whose disk, network or process is in trouble.
func (v *View) sickNodes() (all []api.Problem) {
	for _, n := range v.Cluster.Nodes {
		s := n.Sickness
		if s == nil {
			continue
		}
		p := api.Problem{Kind: NodeSick, Level: api.LevelWarning, Nodes: []int32{n.ID}, Advice: sicknessAdvice[s.Cause]}
		switch {
		case s.RecoverySeconds > 0:
			p.Level = api.LevelNote
			p.Text = fmt.Sprintf("node %d was sick, and leads again after %s without trouble; its last report was: %s",
				n.ID, roughly(float64(s.RecoverySeconds)), s.Text)
			p.Advice = "wait; if it happens again, " + p.Advice
		case s.Demoted:
			p.Text = fmt.Sprintf("node %d: %s; %s", n.ID, s.Text, v.stillLeads(n.ID))
		default:
			p.Level = levelIfKept(s)
			p.Text = fmt.Sprintf("node %d: %s; no leadership moves, because %s", n.ID, s.Text, keptTexts[s.KeptBecause])
		}
		all = append(all, p)
	}
	return all
}

// levelIfKept returns the level for a node that goes on leading. A cluster that is only slow everywhere, under heavy
// load, or uneven by the operator's choice, is still healthy.
func levelIfKept(s *api.Sickness) string {
	switch {
	case s.Cause == api.DiskStalled || s.Cause == api.NetworkStalled:
		return api.LevelError
	case s.KeptBecause == api.KeptByLimit || s.Cause == api.ClientsCutOff:
		return api.LevelWarning
	}
	return api.LevelNote
}

func (v *View) stillLeads(node int32) string {
	var led []string
	for _, p := range v.groups {
		if p.Leader == node {
			led = append(led, p.RaftGroup)
		}
	}
	if len(led) == 0 {
		return "it leads nothing now"
	}
	return fmt.Sprintf("it still leads %s that no other node has taken over: %s", count(len(led), "partition"),
		names(led))
}

// blameSickNodes replaces the advice about replicas that lag only on sick nodes. To wait does not help there.
func (v *View) blameSickNodes(problems []api.Problem) {
	for i := range problems {
		p := &problems[i]
		sick := 0
		for _, id := range p.Nodes {
			if n := v.Cluster.NodeByID(id); n != nil && n.Sickness != nil && n.Sickness.RecoverySeconds == 0 {
				sick++
			}
		}
		if (p.Kind == Behind || p.Kind == NodeUnknown) && sick > 0 && sick == len(p.Nodes) {
			p.Advice = "this follows from the trouble of " + nodesText(p.Nodes)
		}
	}
}
