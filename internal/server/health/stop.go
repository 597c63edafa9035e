package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/cluster/availability"
)

// Stop is the question whether nodes may stop together, with the facts that a View lacks.
type Stop struct {
	api.StopQuestion
	// MinInsync returns the min.insync.replicas of a Raft group.
	MinInsync func(group uint64) int
	// Lags reports whether the leader of a Raft group counts the replica on a node as not in sync.
	Lags func(group uint64, node int32) bool
	// Rehearsals say whether the nodes would return.
	Rehearsals []Rehearsal
}

// harm is what a stop does to a partition. The zero value is none.
type harm struct {
	kind    string
	fragile bool
	missing string // why replicas on other nodes do not count
	text    string // in place of that of the kind
}

var harmTexts = map[string]string{
	api.RiskNoMajority: "would have no majority",
	api.RiskMinInsync:  "would fall below min.insync.replicas",
	api.RiskRejoining:  "would depend on a node that is catching up",
	api.RiskSlow:       "would depend on a slow node",
	api.RiskNoCopy:     "would have no complete replica online, because others still backfill old records",
	api.RiskOneCopy:    "would have only one copy of old records online, because a replica still backfills them",
	api.RiskFewCopies:  "would be left with too few copies",
	api.RiskFullDisks:  "would depend on a full disk, so producers may wait",
	api.RiskUnknown:    "cannot be judged, because no leader answers",
}

// stopCheck answers one Stop.
type stopCheck struct {
	Stop
	view *View
	// after is the cluster without the nodes.
	after availability.Cluster
	// settled and settledAfter are the cluster before and after the stop, without the nodes that rejoin. No stop may rely
	// on these, although some of their replicas are in sync.
	settled, settledAfter availability.Cluster
	// troubles has the reason for each node that is not healthy.
	troubles map[int32]string
}

func (v *View) newStopCheck(s Stop) *stopCheck {
	c := &stopCheck{Stop: s, view: v, after: v.model, troubles: map[int32]string{}}
	for _, node := range s.Nodes {
		c.after = c.after.Without(ident.NodeID(node))
	}

	var rejoining []ident.NodeID
	for _, n := range v.Nodes {
		condition, trouble := conditionOf(n)
		if condition <= availability.Slow && n.Return != nil && !votesEverywhere(v.Problems, &n) {
			trouble = "is catching up"
			rejoining = append(rejoining, ident.NodeID(n.Node))
		}
		c.troubles[n.Node] = trouble
	}
	c.settled, c.settledAfter = v.model.Without(rejoining...), c.after.Without(rejoining...)
	return c
}

// MayStop judges the partitions that have a voter on one of the nodes. A replica counts only if it is known to be in
// sync.
func (v *View) MayStop(s Stop) api.StopCheck {
	c := v.newStopCheck(s)
	var harms []harm
	groups := map[harm][]string{}
	judge := c.harmByStop
	if s.Destroy {
		judge = c.harmByDestruction
	}
	for _, p := range v.groups {
		h := judge(p)
		if h.kind == "" {
			continue
		}
		if groups[h] == nil {
			harms = append(harms, h)
		}
		groups[h] = append(groups[h], p.RaftGroup)
	}
	out := api.StopCheck{Nodes: s.Nodes, Destroy: s.Destroy, Risks: []api.StopRisk{}}
	for _, h := range harms {
		text := fmt.Sprintf("%s %s: %s%s", count(len(groups[h]), "partition"), cmp.Or(h.text, harmTexts[h.kind]),
			Ranges(groups[h]), h.missing)
		risk := api.StopRisk{Kind: h.kind, Text: text, RaftGroups: groups[h], Fragile: h.fragile}
		if h.kind == api.RiskOneCopy || h.kind == api.RiskFullDisks {
			out.Warnings = append(out.Warnings, risk)
		} else {
			out.Risks = append(out.Risks, risk)
		}
	}
	v.judgeReturns(s, &out)
	out.Risks = append(out.Risks, v.oauthKeysRisks(s.Nodes)...)
	out.Risks = append(out.Risks, v.UnreachedRisks(s.Nodes)...)
	if s.Destroy {
		v.addFounderRisks(&out)
		out.Risks = append(out.Risks, v.lossRisks()...)
	}
	out.Safe = len(out.Risks) == 0
	return out
}

func (c *stopCheck) stops(r api.PartitionReplica) bool { return slices.Contains(c.Nodes, r.Node) }

// harmByStop judges a partition for the time in which the nodes are away.
func (c *stopCheck) harmByStop(p *api.Partition) harm {
	h := c.harmTo(p, replicas(p), votes)
	if m := p.Move; h.kind == "" && m != nil && m.Begun && !m.Cancelled { // the voters may change at any moment
		h = c.harmTo(p, len(m.Nodes), func(r api.PartitionReplica) bool {
			return !r.Lost && (slices.Contains(m.Nodes, r.Node) || r.Node == m.Witness)
		})
	}

	if h.kind == "" && c.mayHaveLostVoter(p) && slices.ContainsFunc(p.Replicas, c.stops) {
		return harm{kind: api.RiskRejoining}
	}
	return cmp.Or(h, c.harmToOldRecords(p))
}

// mayHaveLostVoter reports whether a lost replica on a node that stays may be a voter that the metadata does not show.
func (c *stopCheck) mayHaveLostVoter(p *api.Partition) bool {
	return slices.ContainsFunc(p.Replicas, func(r api.PartitionReplica) bool { return r.MayReplaceVoter && !c.stops(r) })
}

// harmToOldRecords judges a partition whose writes go on, or whose outage is accepted.
func (c *stopCheck) harmToOldRecords(p *api.Partition) harm {
	copies, fewer := c.copiesAfter(p)
	switch {
	case !fewer || copies > 1 || availability.Majority(voters(p)) == voters(p):
		return harm{}
	case copies == 1:
		return harm{kind: api.RiskOneCopy}
	}
	return harm{kind: api.RiskNoCopy}
}

// harmTo judges a partition with the given replication factor and voters.
func (c *stopCheck) harmTo(p *api.Partition, factor int, votes func(api.PartitionReplica) bool) harm {
	voters, reasons, affected := c.votersOf(p, votes)
	needsAll := availability.Majority(len(voters)) == len(voters)
	if !affected || (c.AllowFragile && needsAll && !c.Destroy) {
		return harm{}
	}
	inSync := min(availability.MinInsync(c.MinInsync(p.RaftGroupID), factor), len(voters))
	if c.AllowFragile {
		inSync = min(inSync, len(voters)-1)
	}

	// A partition that depends on slow nodes already must not keep them from being repaired.
	isFast := func(cl availability.Cluster) bool { return cl.Replicates(voters, availability.Healthy, inSync) }
	_, led := c.view.led[p.RaftGroup]
	switch {
	case !c.after.HasQuorum(voters, availability.Slow):
		return harm{kind: api.RiskNoMajority, fragile: needsAll, missing: reasons}
	case !c.after.Replicates(voters, availability.Slow, inSync):
		return harm{kind: api.RiskMinInsync, fragile: inSync == len(voters), missing: reasons}
	case !c.settledAfter.Replicates(voters, availability.Slow, inSync):
		return harm{kind: api.RiskRejoining, missing: reasons}
	case !isFast(c.settledAfter) && isFast(c.settled):
		return harm{kind: api.RiskSlow, missing: reasons}
	case !led:
		return harm{kind: api.RiskUnknown}
	}
	return harm{}
}

// flawsOf is View.flawsOf, but also knows which voters their leaders count as not in sync. A replica that a move makes
// the witness is no copy, because it may have dropped its old records before the operator acts.
func (c *stopCheck) flawsOf(p *api.Partition, r api.PartitionReplica) replicastate.Flaws {
	return c.view.flawsOf(r) | replicastate.Behind.If(c.Lags(p.RaftGroupID, r.Node)) |
		replicastate.Witness.If(becomesWitness(p, r))
}

// voterOf returns a replica as a voter on which a stop may rely, and the words that follow the name of its node in a
// reason.
func (c *stopCheck) voterOf(p *api.Partition, r api.PartitionReplica) (availability.Voter, string) {
	voter, f := c.view.voterOf(r), c.flawsOf(p, r)
	if r.Joining || f.TakesNewRecords() {
		return voter, ""
	}
	voter.Condition = max(voter.Condition, availability.Behind)
	return voter, flawText(f &^ replicastate.Incomplete)
}

// votersOf returns the voters of a partition, the troubles of those that shall not stop, and whether any shall stop.
func (c *stopCheck) votersOf(
	p *api.Partition, votes func(api.PartitionReplica) bool,
) (voters []availability.Voter, reasons string, affected bool) {
	var troubles []string
	var remaining []int32
	for _, r := range p.Replicas {
		if !votes(r) {
			continue
		}
		voter, why := c.voterOf(p, r)
		voters = append(voters, voter)
		if c.stops(r) {
			affected = true
			continue
		}

		if why = cmp.Or(c.troubles[r.Node], why); why != "" {
			troubles = append(troubles, fmt.Sprintf("; node %d %s", r.Node, why))
		}
		if c.after.Condition(voter.Node) == availability.Down {
			continue
		}
		for _, other := range remaining {
			if c.after.Broken(voter.Node, ident.NodeID(other)) {
				troubles = append(troubles,
					fmt.Sprintf("; node %d does not reach node %d", min(r.Node, other), max(r.Node, other)))
			}
		}
		remaining = append(remaining, r.Node)
	}
	slices.Sort(troubles)
	return voters, strings.Join(troubles, ""), affected
}
