package nextgen

import "slices"

// This file lets a consumer group change its protocol while it works. In between, a next-generation group has classic
// members.

// Classic has the parts of a member that only the classic protocol knows.
type Classic struct {
	SessionMs int32
	// Protocols are in the member's order of preference. There is at least one.
	Protocols []Protocol
	// New is true in a Request whose client had no member id. It is not stored.
	New bool
}

// Protocol is an assignor of a classic member, with the subscription for it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// hasCommonProtocol reports whether all classic members but one know a protocol of c.
func (d *draft) hasCommonProtocol(c *Classic, except *Member) bool {
	common := map[string]bool{}
	for _, p := range c.Protocols {
		common[p.Name] = true
	}
	for m := range d.all {
		if m == except || m.Classic == nil {
			continue
		}
		both := map[string]bool{}
		for _, p := range m.Classic.Protocols {
			if common[p.Name] {
				both[p.Name] = true
			}
		}
		common = both
	}
	return len(common) > 0
}

// MustRejoin reports whether a classic member has to send JoinGroup for its next step.
func (g *Group) MustRejoin(m *Member) bool {
	next, d := *m, draftOf(g)
	d.reconcile(m, &next, &Request{})
	return len(m.Revoking) > 0 || !next.equal(m)
}

// FromClassic returns the next-generation group for a classic one; ok is false if it is too large. The caller gives up
// the members. Assigned has their last assignments, and Revoking the partitions that they had when they last joined.
func FromClassic(id string, generation int32, topics []Topic, all []*Member) (g *Group, ok bool) {
	g = New(id, Consumer, generation)
	g.Topics, g.Members = topics, all
	slices.SortFunc(all, byID)
	taken, bytes := map[Partition]bool{}, 0
	claim := func(list []Owned) (own []Owned) { // a custom assignor may have given a partition to two members
		for _, o := range list {
			if !taken[o.Partition] {
				taken[o.Partition], own = true, append(own, Owned{o.Partition, g.Epoch})
			}
		}
		slices.SortFunc(own, compareOwned)
		return own
	}
	for _, m := range all {
		m.Epoch, m.Assigned = g.Epoch, claim(m.Assigned)
		m.TargetAssignment = Partitions(m.Assigned)
		bytes += m.bytes()
	}
	for _, m := range all {
		m.Revoking = claim(m.Revoking)
	}
	return g, bytes <= MaxBytes
}

// BecomesClassic reports whether the group can go on as a classic one: all members use that protocol, have the same
// generation, and have nothing to give back.
func (g *Group) BecomesClassic() bool {
	return len(g.Members) > 0 && !slices.ContainsFunc(g.Members, func(m *Member) bool {
		return m.Classic == nil || m.Epoch != g.Members[0].Epoch || len(m.Revoking) > 0
	})
}
