package health

import (
	"errors"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/identity"
)

// This file is about a second cluster in the place of a member: the settings that would found one, and one that exists.

// addFounders collects the founders of each node. Its own report counts first, then that of a connected peer. Other
// reports may be from before its last start, so the one that founds a cluster most easily counts.
func (v *View) addFounders(answers []Answer) {
	const own, connected, former = 3, 2, 1
	v.founders = map[int32][]int32{}
	ranks := map[int32]int{}
	for _, r := range reports(answers) {
		for _, f := range r.Foundings {
			rank := former
			if f.Node == r.Node {
				rank = own
			} else if slices.ContainsFunc(r.Peers, func(p api.Peer) bool { return p.Node == f.Node && p.Connected }) {
				rank = connected
			}
			known := v.founders[f.Node]
			isEasier := len(f.Founders) > 0 && (len(known) == 0 || len(f.Founders) < len(known))
			if rank > ranks[f.Node] || (rank == ranks[f.Node] && isEasier) {
				v.founders[f.Node], ranks[f.Node] = f.Founders, rank
			}
		}
	}
}

// foundsSecondCluster reports whether node would found a cluster beside this one after the loss of these disks.
func (v *View) foundsSecondCluster(node int32, wiped []int32) bool {
	keepsDisk := func(id int32) bool {
		isMember := slices.ContainsFunc(v.Nodes, func(n api.NodeHealth) bool { return n.Node == id && !Awaited(n) })
		return isMember && !slices.Contains(wiped, id)
	}
	remains := slices.ContainsFunc(v.Cluster.Nodes, func(n api.Node) bool { return keepsDisk(n.ID) })
	return remains && identity.FoundsUnasked(v.founders[node], keepsDisk)
}

// founderNotes names the nodes that would found a second cluster: those with node.require_format=false, and those of
// releases before 0.11. It is only a note, because the repair is a rolling restart, which needs a healthy cluster.
func (v *View) founderNotes() (all []api.Problem) {
	for _, n := range v.Cluster.Nodes {
		if v.foundsSecondCluster(n.ID, []int32{n.ID}) {
			all = append(all, finding.WouldFound.On(n.ID).Textf(
				"node %d would found a second cluster on an empty disk: its cluster.peers names no other member", n.ID))
		}
	}
	return all
}

// addFounderRisks refuses the destruction of disks whose nodes would not rejoin.
func (v *View) addFounderRisks(check *api.StopCheck) {
	var founding, unknown []int32
	for _, node := range check.Nodes {
		if _, known := v.founders[node]; !known {
			unknown = append(unknown, node)
		} else if v.foundsSecondCluster(node, check.Nodes) {
			founding = append(founding, node)
		}
	}

	check.ChecksPeers = true
	if len(founding) > 0 {
		check.Risks = append(check.Risks, api.StopRisk{
			Kind: api.WouldFound, RaftGroups: []string{},
			Text: nodesText(founding) + " would found a second cluster: cluster.peers there names no member that " +
				"keeps its disk",
		})
	}
	if len(unknown) > 0 {
		check.Warnings = append(check.Warnings, UnknownPeers(unknown))
	}
}

// UnknownPeers is the warning for nodes whose settings are unknown. It is no refusal, because a dead node cannot tell
// them, and its disk must be replaced nevertheless.
func UnknownPeers(nodes []int32) api.StopRisk {
	return api.StopRisk{
		Kind: api.RiskUnknownPeers, RaftGroups: []string{},
		Text: "the settings of " + nodesText(nodes) + " are unknown: before a start on an empty disk, check that " +
			"cluster.peers there names a member that keeps its disk",
	}
}

// withOtherClusters adds an error for each absent member at whose address another cluster answers. Clients that have
// this address write to that cluster. To start the node does not help.
func (v *View) withOtherClusters(problems []api.Problem, answers []Answer) []api.Problem {
	for i, n := range v.Cluster.Nodes {
		if answers[i].State != nil || Awaited(v.Nodes[i]) {
			continue
		}
		// On another machine than the node's, its loopback address may lead to any cluster.
		isOwnAdmin := !isLoopback(n.Admin) || isLoopback(n.Raft)
		atAdmin := isOwnAdmin && errors.Is(answers[i].Err, adminapi.ErrOtherCluster)
		if !atAdmin && (v.links.reached[n.ID] || !peersFindOtherCluster(answers, n.ID)) {
			continue
		}

		for j, p := range problems {
			if finding.NodeDown.Is(p) && slices.Contains(p.Nodes, n.ID) {
				problems[j].Advise()
			}
		}
		problems = append(problems, finding.OtherCluster.On(n.ID).Textf("another cluster answers at the address of "+
			"node %d: this cluster never gets the records that clients send there", n.ID))
	}
	return problems
}

func peersFindOtherCluster(answers []Answer, node int32) bool {
	isOther := func(p api.Peer) bool { return p.Node == node && p.OtherCluster }
	return slices.ContainsFunc(answers, func(a Answer) bool {
		return a.State != nil && slices.ContainsFunc(a.State.Replicas.Peers, isOther)
	})
}
