package health

import (
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/api"
)

// Stop is the question whether nodes may stop together, with the facts that a View lacks.
type Stop struct {
	Nodes []int32
	// AllowFragile accepts the harm that the stop of any one replica would do to a complete partition.
	AllowFragile bool
	// MinInsync returns the min.insync.replicas of a Raft group.
	MinInsync func(group uint64) int
	// Lags reports whether the leader of a Raft group counts the replica on a node as not in sync.
	Lags func(group uint64, node int32) bool
}

// harm is what a stop does to a partition. The zero value is none.
type harm struct {
	kind    string
	fragile bool
	missing string // why replicas on other nodes do not count
}

var harmTexts = map[string]string{
	api.RiskNoMajority: "would have no majority",
	api.RiskMinInsync:  "would fall below min.insync.replicas",
	api.RiskUnknown:    "cannot be judged, because no leader answers",
}

// stopCheck answers one Stop.
type stopCheck struct {
	Stop
	view *View
	// absent has the reason for each node whose replicas do not count.
	absent map[int32]string
}

// MayStop judges the partitions that have a voter on one of the nodes. A replica counts only if it is known to be in
// sync.
func (v *View) MayStop(s Stop) api.StopCheck {
	c := stopCheck{Stop: s, view: v, absent: map[int32]string{}}
	for _, n := range v.Nodes {
		c.absent[n.Node] = absence(n)
	}
	var harms []harm
	groups := map[harm][]string{}
	for _, p := range v.groups {
		h := c.harmTo(p, func(r api.PartitionReplica) bool { return !r.Joining && !r.Learner })
		if m := p.Move; h.kind == "" && m != nil && m.Begun && !m.Cancelled { // the voters may change at any moment
			h = c.harmTo(p, func(r api.PartitionReplica) bool { return !r.Lost && slices.Contains(m.Nodes, r.Node) })
		}
		if h.kind == "" {
			continue
		}
		if groups[h] == nil {
			harms = append(harms, h)
		}
		groups[h] = append(groups[h], p.RaftGroup)
	}
	out := api.StopCheck{Nodes: s.Nodes, Safe: len(harms) == 0, Risks: []api.StopRisk{}}
	for _, h := range harms {
		text := fmt.Sprintf("%s %s: %s%s", count(len(groups[h]), "partition"), harmTexts[h.kind], Ranges(groups[h]),
			h.missing)
		out.Risks = append(out.Risks, api.StopRisk{Kind: h.kind, Text: text, RaftGroups: groups[h], Fragile: h.fragile})
	}
	return out
}

// absence returns why no replica on a node counts, "" if they may.
func absence(n api.NodeHealth) string {
	switch {
	case n.State == api.NodeStarting:
		return "does not serve clients"
	case n.State != api.NodeUp:
		return "does not answer"
	case n.Sickness.Stalled():
		return "has stalled"
	case n.Return != nil:
		return "is returning"
	case n.Disk != nil && n.Disk.State == api.DiskFull:
		return "has a full disk"
	}
	return ""
}

// harmTo judges a partition with the given voters.
func (c *stopCheck) harmTo(p *api.Partition, votes func(api.PartitionReplica) bool) harm {
	var missing []string
	voters, stopped := 0, 0
	for _, r := range p.Replicas {
		if !votes(r) {
			continue
		}
		voters++
		if slices.Contains(c.Nodes, r.Node) {
			stopped++
		} else if why := c.whyMissing(p, r); why != "" {
			missing = append(missing, fmt.Sprintf("; node %d %s", r.Node, why))
		}
	}
	majority := voters/2 + 1
	if stopped == 0 || c.AllowFragile && majority == voters {
		return harm{}
	}
	inSync := min(c.MinInsync(p.RaftGroupID), voters)
	if c.AllowFragile {
		inSync = min(inSync, voters-1)
	}
	slices.Sort(missing)
	_, led := c.view.led[p.RaftGroup]
	switch left, others := voters-stopped-len(missing), strings.Join(missing, ""); {
	case left < majority:
		return harm{api.RiskNoMajority, majority == voters, others}
	case left < inSync:
		return harm{api.RiskMinInsync, inSync == voters, others}
	case !led:
		return harm{kind: api.RiskUnknown}
	}
	return harm{}
}

// whyMissing returns why a replica does not count, as the words after its node. It returns "" if it counts.
func (c *stopCheck) whyMissing(p *api.Partition, r api.PartitionReplica) string {
	if why := c.absent[r.Node]; why != "" || r.Joining { // a joining replica gets its vote after it has caught up
		return why
	}
	switch kind := c.view.replicaKind(r, c.view.rows[r.ReplicaID]); {
	case kind == Damaged:
		return "has a damaged replica"
	case kind != "" || c.Lags(p.RaftGroupID, r.Node):
		return "has not caught up"
	}
	return ""
}
