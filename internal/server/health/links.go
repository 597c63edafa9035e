package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
)

// links is what the nodes report about their connections.
type links struct {
	// reached has the nodes that some answering node reaches.
	reached map[int32]bool
	// reaches is the number of peers that each answering node reaches.
	reaches map[int32]int
	// unusable has each link that an end calls closed or silent.
	unusable []availability.Link
}

func linksOf(nodes []api.Node, answers []Answer) links {
	l := links{reached: map[int32]bool{}, reaches: map[int32]int{}}
	for i, report := range reports(answers) {
		for _, p := range report.Peers {
			if p.Connected && !p.Silent {
				l.reached[p.Node] = true
				l.reaches[nodes[i].ID]++
			} else {
				l.unusable = append(l.unusable, between(nodes[i].ID, p.Node))
			}
		}
	}
	return l
}

func between(a, b int32) availability.Link {
	return availability.Between(ident.NodeID(a), ident.NodeID(b))
}

// BetterInformed returns a node on the majority's side of a network partition, if the metadata of the View comes from
// the other side. Otherwise it returns nil.
func (v *View) BetterInformed() *api.Node {
	inMajority := func(node int32) bool { return v.links.reaches[node]+1 >= availability.Majority(len(v.Nodes)) }
	if len(v.BrokenLinks) == 0 || inMajority(v.Cluster.Node) {
		return nil
	}
	for i, n := range v.Cluster.Nodes {
		if inMajority(n.ID) {
			return &v.Cluster.Nodes[i]
		}
	}
	return nil
}

// brokenLinks returns the links for which the network is to blame. A silent link is not among them, because a node
// that is short of CPU is silent, too. If the network is the cause, the connection ends seconds later.
func (v *View) brokenLinks(answers []Answer) (all []api.BrokenLink) {
	states := map[int32]string{}
	for _, n := range v.Nodes {
		states[n.Node] = n.State
	}
	at := map[availability.Link]int{}
	for i, r := range reports(answers) {
		from := v.Nodes[i]
		if from.Reason == Stopping {
			continue
		}
		for _, p := range r.Peers {
			// A node that starts may not listen yet, and may not have dialed yet.
			peerListens := states[p.Node] == api.NodeUp || states[p.Node] == api.NodeUnknown
			hasDialed := from.State == api.NodeUp || p.Error != ""
			if p.Connected || !peerListens || !hasDialed {
				continue
			}
			link, report := between(from.Node, p.Node), api.BrokenLink{From: from.Node, To: p.Node, Error: p.Error}
			if j, known := at[link]; !known {
				at[link], all = len(all), append(all, report)
			} else if all[j].Error == "" && p.Error != "" {
				all[j] = report
			}
		}
	}
	return all
}

// lastContact returns when the last connection between two sets of nodes ended. If near is nil, it has all others.
// Unless a node has seen that end, it was before the start of the one that has run longest.
func (v *View) lastContact(answers []Answer, near, far []int32) api.Onset {
	spans := func(a, b int32) bool { return slices.Contains(far, b) && (near == nil || slices.Contains(near, a)) }
	var seen, bound api.Onset
	for i, report := range reports(answers) {
		for _, p := range report.Peers {
			from, lost := v.Cluster.Nodes[i].ID, p.LostSince
			switch {
			case lost.IsZero() || (!spans(from, p.Node) && !spans(p.Node, from)):
			case !lost.OrEarlier && lost.Time.After(seen.Time):
				seen = lost
			case lost.OrEarlier && (bound.IsZero() || lost.Time.Before(bound.Time)):
				bound = lost
			}
		}
	}
	return cmp.Or(seen, bound)
}

// cut is a set of nodes of which none is connected with any node of a second set.
type cut struct{ near, far []int32 }

func (c cut) String() string {
	verb := " does not reach "
	if len(c.near) > 1 {
		verb = " do not reach "
	}
	return nodesText(c.near) + verb + nodesText(c.far)
}

// cutsOf describes broken links by few cuts, so that a network partition is one problem.
func cutsOf(broken []api.BrokenLink) (cuts []cut) {
	for rest := slices.Clone(broken); len(rest) > 0; {
		lost := map[int32][]int32{}
		for _, l := range rest {
			lost[l.From], lost[l.To] = append(lost[l.From], l.To), append(lost[l.To], l.From)
		}
		var c cut
		for _, node := range slices.Sorted(maps.Keys(lost)) {
			slices.Sort(lost[node])
			switch {
			case len(lost[node]) > len(c.far):
				c = cut{near: []int32{node}, far: lost[node]}
			case slices.Equal(lost[node], c.far):
				c.near = append(c.near, node)
			}
		}
		cuts = append(cuts, c)
		rest = slices.DeleteFunc(rest, func(l api.BrokenLink) bool { return touches(l, c.near) })
	}
	return cuts
}

func touches(l api.BrokenLink, nodes []int32) bool {
	return slices.Contains(nodes, l.From) || slices.Contains(nodes, l.To)
}

// linksAt returns the broken links with an end on one of the nodes.
func (v *View) linksAt(nodes ...int32) []api.BrokenLink {
	return slices.DeleteFunc(slices.Clone(v.BrokenLinks), func(l api.BrokenLink) bool { return !touches(l, nodes) })
}

// linksText describes broken links in one clause.
func linksText(broken []api.BrokenLink) string {
	var parts []string
	for _, c := range cutsOf(broken) {
		parts = append(parts, c.String())
	}
	return strings.Join(parts, ", and ")
}

// linkProblems reports isolated nodes, and marks them in their state. Then it reports the other broken links.
func (v *View) linkProblems(answers []Answer) (all []api.Problem) {
	var isolated []int32
	for i, n := range v.Nodes {
		if own := v.linksAt(n.Node); len(own) > 0 && v.model.Isolated(ident.NodeID(n.Node)) {
			v.Nodes[i].Isolated, v.Nodes[i].Since = true, v.lastContact(answers, nil, []int32{n.Node})
			isolated = append(isolated, n.Node)
			all = append(all, isolatedProblem(v.Nodes[i], firstError(own)))
		}
	}

	rest := slices.DeleteFunc(slices.Clone(v.BrokenLinks), func(l api.BrokenLink) bool { return touches(l, isolated) })
	for _, c := range cutsOf(rest) {
		own := slices.DeleteFunc(v.linksAt(c.near...), func(l api.BrokenLink) bool { return !touches(l, c.far) })
		nodes, text := distinct(slices.Concat(c.near, c.far)), c.String()+", although they run"+firstError(own)
		// A node names only those leaders to its clients that it reaches.
		leads := func(n api.NodeHealth) bool { return n.Leaders > 0 && slices.Contains(nodes, n.Node) }
		hidesLeaders := slices.ContainsFunc(v.Nodes, leads)
		if hidesLeaders {
			text += "; clients that ask one side find no leader for the partitions that the other side leads"
		}
		since := v.lastContact(answers, c.near, c.far)
		all = append(all, finding.BrokenLink.On(nodes...).Since(since).RaiseIf(hidesLeaders).Text(text))
	}
	return all
}

func isolatedProblem(n api.NodeHealth, detail string) api.Problem {
	return finding.NodeIsolated.On(n.Node).Since(n.Since).
		Textf("node %d runs, but reaches no other node%s", n.Node, detail)
}

func firstError(broken []api.BrokenLink) string {
	for _, l := range broken {
		if l.Error != "" {
			return fmt.Sprintf(": from node %d to node %d: %s", l.From, l.To, l.Error)
		}
	}
	return ""
}

// blameLinks corrects the problems that follow from broken links. To wait does not help there.
func (v *View) blameLinks(problems []api.Problem) []api.Problem {
	linked := func(node int32) bool { return len(v.linksAt(node)) == 0 }
	// The node that judges gets no report over its own broken links.
	problems = slices.DeleteFunc(problems, func(p api.Problem) bool {
		return finding.NodeUnknown.Is(p) && slices.ContainsFunc(v.linksAt(p.Nodes...), func(l api.BrokenLink) bool {
			return touches(l, []int32{v.Cluster.Node}) && p.Nodes[0] != v.Cluster.Node
		})
	})
	waits := finding.Any(finding.Behind, finding.Receiving, finding.NodeStarting)
	for i, p := range problems {
		if waits(p) && len(p.Nodes) > 0 && !slices.ContainsFunc(p.Nodes, linked) {
			problems[i].Advise("repair the connection first: " + linksText(v.linksAt(p.Nodes...)))
		}
	}
	return problems
}

// Runs corrects a node's verdict about another node that seems to be down, but answers the caller.
func (v *View) Runs(node int32) {
	i := slices.IndexFunc(v.Nodes, func(n api.NodeHealth) bool { return n.Node == node && !Awaited(n) })
	if i < 0 {
		return
	}
	n := &v.Nodes[i]
	n.State, n.Reason = api.NodeUnknown, fmt.Sprintf("node %d does not reach it", v.Cluster.Node)
	// The node that judges has asked all nodes whether they reach it.
	n.Isolated = 2*len(v.Missing) < len(v.Nodes)

	for i := range v.Problems {
		switch p := &v.Problems[i]; {
		case !finding.NodeDown.Is(*p) || !slices.Contains(p.Nodes, node):
		case n.Isolated:
			*p = isolatedProblem(*n, "")
			p.Advise(append(p.Steps, "if it has just started, wait a moment")...)
		default:
			*p = unknownProblem(*n, "check the network between them, and whether they are short of CPU")
		}
	}
}
