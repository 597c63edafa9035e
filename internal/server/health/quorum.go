package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
)

// addMissingQuorums adds the Raft groups without a majority. Each node reports those of which it does not reach one.
// It takes the voters from its logs, which may be ahead of the metadata, and it sees which disks were replaced.
//
// If several nodes report a group, the report of a lost disk counts: a node that has just started may not have seen
// that disk's successor yet.
func (v *View) addMissingQuorums(answers []Answer) {
	type key struct {
		node  int32
		group string
	}
	reported := map[key]bool{}
	for i, report := range reports(answers) {
		for _, f := range report.WithoutQuorum {
			reported[key{v.Cluster.Nodes[i].ID, f.RaftGroup}] = true
		}
	}
	electable := v.electableGroups(len(reported) > 0)

	for i, report := range reports(answers) {
		cutOff := len(v.linksAt(v.Cluster.Nodes[i].ID)) > 0
		for _, f := range report.WithoutQuorum {
			// A node with broken links also reports the groups that go on without it.
			if l, ok := v.led[f.RaftGroup]; ok && !reported[key{l.node, f.RaftGroup}] {
				continue
			}
			if cutOff && electable[f.RaftGroup] && !slices.ContainsFunc(f.Missing, isReplaced) {
				continue
			}
			at, known := v.missingQuorums[f.RaftGroup]
			switch {
			case !known:
				v.missingQuorums[f.RaftGroup] = len(v.WithoutQuorum)
				v.WithoutQuorum = append(v.WithoutQuorum, f)
			case f.Lost && !v.WithoutQuorum[at].Lost:
				v.WithoutQuorum[at] = f
			default:
				addUnsureVoters(&v.WithoutQuorum[at], f)
			}
		}
	}
}

// addUnsureVoters completes a report with that of another node, because each knows only of itself that it is unsure.
func addUnsureVoters(to *api.MissingQuorum, from api.MissingQuorum) {
	for _, m := range from.Missing {
		isKnown := func(other api.MissingVoter) bool { return other.ReplicaID == m.ReplicaID }
		if m.State == api.VoterUnsure && !slices.ContainsFunc(to.Missing, isKnown) {
			to.Missing, to.Present = append(slices.Clip(to.Missing), m), max(0, to.Present-1)
		}
	}
}

func isReplaced(m api.MissingVoter) bool { return m.CurrentDirectoryID != "" }

// electableGroups returns the Raft groups in which some voter reaches a majority in spite of the broken links. It saves
// that work unless it is needed.
func (v *View) electableGroups(needed bool) map[string]bool {
	if !needed || len(v.BrokenLinks) == 0 {
		return nil
	}
	electable := map[string]bool{}
	var voters []availability.Voter
	for _, p := range v.groups {
		voters = v.appendVoters(voters[:0], p)
		electable[p.RaftGroup] = !v.model.Stopped(voters, availability.Full)
	}
	return electable
}

func (v *View) lacksMajority(group string) bool {
	_, short := v.missingQuorums[group]
	return short
}

// absence is the reason why a voter does not take part. A higher one takes precedence.
type absence int

const (
	nodeAway absence = iota + 1
	linkBroken
	nodeStalled
	logEndLost
	diskReplaced
)

// absences has the reason for each node with missing voters.
type absences map[int32]absence

func (v *View) addAbsences(all absences, f *api.MissingQuorum) {
	for _, m := range f.Missing {
		why := nodeAway
		switch {
		case m.State == api.VoterUnsure:
			why = logEndLost
		case f.Lost || isReplaced(m):
			why = diskReplaced
		case m.State == api.VoterStalled || v.model.Condition(ident.NodeID(m.Node)) == availability.Stalled:
			why = nodeStalled
		case slices.ContainsFunc(v.BrokenLinks, func(l api.BrokenLink) bool { return l.From == m.Node || l.To == m.Node }):
			why = linkBroken
		}
		all[m.Node] = max(all[m.Node], why)
	}
}

func (all absences) nodes(why absence) []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(n int32) bool { return all[n] != why })
}

func (v *View) absenceText(all absences) string {
	var parts []string
	say := func(why absence, one, several string) {
		switch some := all.nodes(why); {
		case len(some) == 1:
			parts = append(parts, nodesText(some)+one)
		case len(some) > 1:
			parts = append(parts, nodesText(some)+several)
		}
	}
	say(logEndLost, " has lost the end of its Raft log", " have lost the ends of their Raft logs")
	say(nodeAway, " is unreachable", " are unreachable")
	say(nodeStalled, " has stalled", " have stalled")
	say(diskReplaced, " has another disk than before", " have other disks than before")
	if cutOff := all.nodes(linkBroken); len(cutOff) > 0 {
		parts = append(parts, linksText(v.linksAt(cutOff...)))
	}
	return strings.Join(parts, ", and ")
}

// withoutMajority reports Raft groups without a majority: first those whose disks are lost.
func (v *View) withoutMajority() (out []api.Problem) {
	for _, lost := range []bool{true, false} {
		var groups []string
		absent := absences{}
		for i, f := range v.WithoutQuorum {
			if f.Lost == lost {
				groups = append(groups, f.RaftGroup)
				v.addAbsences(absent, &v.WithoutQuorum[i])
			}
		}
		if len(groups) == 0 {
			continue
		}

		out = append(out, finding.NoMajority.On(slices.Sorted(maps.Keys(absent))...).In(groups...).
			Advise(v.absenceAdvice(absent)...).AdviseIf(lost, api.MissingQuorumSteps(v.WithoutQuorum)...).
			Text(listed(groups, "stopped, because a majority of the replicas is missing ("+v.absenceText(absent)+")")))
	}
	return out
}

// absenceAdvice returns the advice for groups that can get their majority back.
func (v *View) absenceAdvice(absent absences) []string {
	var steps []string
	if len(absent.nodes(linkBroken)) > 0 {
		steps = append(steps, "repair the network between the nodes")
	}
	if stalled := absent.nodes(nodeStalled); len(stalled) > 0 {
		steps = append(steps, "repair the disk or the network of "+nodesText(stalled))
	}
	away, replaced := len(absent.nodes(nodeAway)) > 0, len(absent.nodes(diskReplaced)) > 0
	switch {
	case len(steps) > 0 && away:
		return []string{strings.Join(steps, ", ") + ", or start the nodes that are down", "wipe no node"}
	case len(steps) > 0:
		return []string{strings.Join(steps, ", or "), "wipe no node"}
	case len(absent.nodes(logEndLost)) > 0:
		return api.UnsureSteps
	case replaced:
		return []string{
			"start the nodes that are down with their disks, and wipe none: a node with a new disk has no vote here yet",
			"if another disk is lost for good, see docs/operate/runbooks.md#a-majority-of-the-disks-is-lost",
		}
	case len(v.Nodes) > 2 && len(v.Missing) == len(v.Nodes)-1:
		// That comes before the loss of the disks, whose runbook gives up data.
		return slices.Insert(slices.Clone(api.AwaySteps), 1, fmt.Sprintf("if the nodes run, a network partition separates "+
			"node %d from them: ask another node", v.Cluster.Node))
	}
	return api.AwaySteps
}

// missingQuorumText describes an element of WithoutQuorum.
func (v *View) missingQuorumText(at int) string {
	f, absent := &v.WithoutQuorum[at], absences{}
	v.addAbsences(absent, f)
	if f.Voters == 1 {
		return fmt.Sprintf("%s has a single replica, and %s", f.RaftGroup, v.absenceText(absent))
	}
	return fmt.Sprintf("%s has no majority: %s", f.RaftGroup, v.absenceText(absent))
}

// withoutLeader reports Raft groups that have a majority and no leader. causes may explain that.
func (v *View) withoutLeader(answers []Answer, causes []api.Problem) []api.Problem {
	var groups []string
	blocked := false  // broken links may prevent an election
	needsAll := false // so may an unsure voter
	lastLeaders := map[int32]bool{}
	judgeIsCutOff := len(v.linksAt(v.Cluster.Node)) > 0
	for _, p := range v.groups {
		_, led := v.led[p.RaftGroup]
		resigned := !led && !slices.Contains(v.Missing, p.Leader) // the last known leader says that it does not lead
		if (led && judgeIsCutOff) || (!resigned && !v.isDown(p.Leader)) || v.lacksMajority(p.RaftGroup) {
			continue
		}
		groups = append(groups, p.RaftGroup)
		lastLeaders[p.Leader] = true
		needsAll = needsAll || v.unsureVoterWaits(p)
		blocked = blocked || (len(v.BrokenLinks) > 0 && !v.model.HasQuorum(v.appendVoters(nil, p), availability.Full))
	}
	if len(groups) == 0 {
		return nil
	}

	advice := ""
	waits := func(a Answer) bool { return a.State != nil && a.State.Replicas.Backlog.Waiting > 0 }
	switch {
	case blocked:
		advice = "repair the network, which can prevent an election: " + linksText(v.BrokenLinks)
	case needsAll:
		advice = "a node has lost the end of its Raft log: " + api.UnsureHint
	case slices.ContainsFunc(causes, finding.CorruptMajority.Is):
		advice = "a partition that corruption has stopped elects no leader: " + seeCorruption
	case slices.ContainsFunc(answers, waits):
		advice = "wait; the elections are queued, and partitions with clients come first"
	}

	// Nodes that are down are the cause only if they have led all of these groups.
	nodes := slices.Sorted(maps.Keys(lastLeaders))
	if slices.ContainsFunc(nodes, func(n int32) bool { return n == 0 || !v.isDown(n) }) {
		nodes = nil
	}
	found := finding.NoLeader.On(nodes...).In(groups...).AdviseIf(advice != "", advice)
	return []api.Problem{found.Text(listed(groups, "without a leader"))}
}
