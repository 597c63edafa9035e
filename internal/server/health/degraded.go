package health

import (
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// Stopping is what a node that stops reports in the place of a step of its start.
const Stopping = "stopping"

var degradationAdvice = map[string]string{
	api.DiskStalled:    "check its volume and the kernel's log; replace the disk if it does not come back",
	api.DiskSlow:       "check its volume's limits and what else uses it; replace the disk if it stays slow",
	api.NetworkStalled: "check its network for a saturated link, a wrong MTU, and many lost packets",
	api.NetworkSlow:    "check its network for lost packets and for limits of bandwidth",
	api.ProcessSlow:    "check its CPU limit, swapping, and what else runs on its host",
	api.ClientsCutOff:  finding.AddressAdvice,
}

var keptTexts = map[string]string{
	api.KeptLikeOthers:        "the other nodes are not much better",
	api.KeptBusy:              "it works for a rejoin, or much more than the other nodes",
	api.KeptWithoutComparison: "too few other nodes can be compared with it",
	api.KeptByLimit:           "more than half of the nodes must keep leading",
	api.KeptBySetting:         "cluster.demote_sick_nodes is off",
}

// degradedNodes reports the nodes whose disk, network or process is in trouble.
func (v *View) degradedNodes() (all []api.Problem) {
	for _, n := range v.Cluster.Nodes {
		s := n.Degradation
		if s == nil || s.Cause == api.Flapping {
			continue
		}
		var p api.Problem
		found, advice := finding.NodeDegraded.On(n.ID).Since(s.Since), degradationAdvice[s.Cause]
		switch {
		case s.RecoverySeconds > 0:
			p = found.Advise("wait; if it happens again, "+advice).Textf("node %d was degraded, and leads again after "+
				"%s without symptoms; its last report was: %s", n.ID, Roughly(float64(s.RecoverySeconds)), s.Text)
		case s.Demoted:
			p = found.RaiseIf(true).Advise(advice, "stop no other node meanwhile").
				Textf("node %d: %s; %s", n.ID, s.Text, v.stillLeads(n.ID))
		default:
			// A cluster that is only slow everywhere, under heavy load, or uneven by the operator's choice, is healthy.
			harms := s.Stalled() || s.KeptBecause == api.KeptByLimit || s.Cause == api.ClientsCutOff
			p = found.RaiseIf(harms).RaiseIf(s.Stalled()).Advise(advice).
				AdviseIf(s.KeptBecause == api.KeptBusy, "wait until that work has ended; if the delay stays, "+advice).
				Textf("node %d: %s; no leadership moves, because %s", n.ID, s.Text, keptTexts[s.KeptBecause])
		}
		if s.Stalled() && n.ID == v.Cluster.Node {
			p.Advise(append(p.AllSteps(), "this answer comes from that node, and may lack new topics")...)
		}
		all = append(all, p)
	}
	return all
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
	return fmt.Sprintf("it still leads %s that no other node has taken over: %s", countPartitions(led),
		partitionNames(led))
}

// blameDegradedNodes corrects the problems that only degraded nodes have. To wait does not help there.
func blameDegradedNodes(problems []api.Problem, nodes []api.NodeHealth) (kept []api.Problem) {
	isDegraded := func(n api.NodeHealth) bool { return n.Degradation != nil && n.Degradation.RecoverySeconds == 0 }
	// Such a node has stopped its replicas and its timers, and waits for its disk.
	cannotStop := func(n api.NodeHealth) bool {
		return isDegraded(n) && n.Degradation.Cause == api.DiskStalled && n.Reason == Stopping
	}
	kept = problems[:0]
	for _, p := range problems {
		all := func(is func(api.NodeHealth) bool) bool {
			differs := func(n api.NodeHealth) bool { return slices.Contains(p.Nodes, n.Node) && !is(n) }
			return len(p.Nodes) > 0 && !slices.ContainsFunc(nodes, differs)
		}
		switch {
		case (finding.Corrupt.Is(p) || finding.Overloaded.Is(p)) && all(cannotStop):
			continue
		case finding.NodeStarting.Is(p) && all(cannotStop):
			p.Text = nodesText(p.Nodes) + " is stopping, and waits for its disk"
			p.Advise("it is safe to kill the process, or to switch the machine off")
		case (finding.Behind.Is(p) || finding.NodeUnknown.Is(p)) && all(isDegraded):
			p.Advise("this follows from the degradation of " + nodesText(p.Nodes))
		}
		kept = append(kept, p)
	}
	return kept
}
