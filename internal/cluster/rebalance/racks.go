package rebalance

import (
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
)

// preference is a value of the setting leader.racks. The leaders of its groups are uneven on purpose. So they do not
// count in the leaderships and loads of the nodes, and are made even only among themselves.
type preference struct{ racks topicconfig.Racks }

// preferences has each preference once, by the value of the setting.
type preferences map[string]*preference

// of returns the preference of a group, or nil.
func (all preferences) of(img *metadata.Image, p *metadata.Partition) *preference {
	t := img.TopicByID(p.TopicID)
	if t == nil || t.Name == api.ProbeTopic { // the probe needs a leader on each node
		return nil
	}
	value := img.LeaderRacks(t.Configs)
	if value != "" && all[value] == nil {
		all[value] = &preference{topicconfig.ParseRacks(value)}
	}
	return all[value]
}

// rank is lower for a node that shall rather lead a group with a preference.
func (pl *plan) rank(g *group, n int) int {
	if pl.nodes[n].drain {
		return len(g.prefers.racks) + 1
	}
	return g.prefers.racks.Rank(pl.nodes[n].rack)
}

// losesRack reports whether a group would be led in a worse rack after a move of its seat from node f to node t.
func (pl *plan) losesRack(g *group, f, t int) bool {
	asGood := func(n int) bool { return n != f && pl.rank(g, n) <= pl.rank(g, f) }
	return g.prefers != nil && !asGood(t) && !slices.ContainsFunc(g.seats, asGood)
}

// orderByRacks sorts the seats of the groups with a preference by their ranks. Then it makes the first seats of each
// rank even. Those of the later ranks lead after the loss of a rack.
func (pl *plan) orderByRacks() {
	type class struct {
		prefers     *preference
		rank, first int
	}
	parts := map[class][]group{}
	for i := range pl.groups {
		g := &pl.groups[i]
		if g.prefers == nil {
			continue
		}
		seats := g.seats
		if g.fixed {
			seats = slices.Clone(seats)
		}
		slices.SortStableFunc(seats, func(a, b int) int { return pl.rank(g, a) - pl.rank(g, b) })
		for first, end := 0, 0; first < len(seats); first = end {
			c := class{g.prefers, pl.rank(g, seats[first]), first}
			for end < len(seats) && pl.rank(g, seats[end]) == c.rank {
				end++
			}
			parts[c] = append(parts[c], group{seats: seats[first:end], fixed: g.fixed}) // shares the seats with g
		}
	}
	for _, groups := range parts { // they have no seat in common, so their order does not matter
		pl.among(groups).evenLeaders()
	}
}

// among returns a plan for the leaders of these groups alone. Nodes without a seat of them take no part.
func (pl *plan) among(groups []group) *plan {
	part := &plan{groups: groups, nodes: slices.Repeat([]node{{drain: true}}, len(pl.nodes))}
	for _, g := range groups {
		for _, n := range g.seats {
			part.nodes[n].alive, part.nodes[n].drain = pl.nodes[n].alive, pl.nodes[n].drain
		}
		part.nodes[g.seats[0]].leads++
	}
	return part
}
