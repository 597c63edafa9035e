package nextgen

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// MayCommit returns the reason why a member may not commit offsets of partitions with an epoch, or nil (rule C7). It
// judges stored entries, so its results never change. It refuses a partition that another member has. The coordinator
// avoids that by leaving out the ids of the topics.
func (g *Group) MayCommit(id string, epoch int32, partitions iter.Seq[Partition]) *kerr.Error {
	m := g.Member(id)
	if m == nil {
		return kerr.UnknownMemberID
	}
	stale := kerr.StaleMemberEpoch
	if m.Classic != nil {
		stale = kerr.IllegalGeneration
	}
	if m.Away || epoch > m.Epoch {
		return stale
	}
	var others []Partition
	for p := range partitions {
		o, has := m.holds(p)
		switch {
		case has && o.Since <= epoch:
		case epoch != m.Epoch:
			return stale
		case !has:
			others = append(others, p)
		}
	}
	if len(others) > 0 && g.holdsAny(others) {
		return stale
	}
	return nil
}

// holdsAny reports whether a member has one of the partitions. It sorts them.
func (g *Group) holdsAny(partitions []Partition) bool {
	slices.SortFunc(partitions, Compare)
	listed := func(o Owned) bool { return contains(partitions, o.Partition) }
	return slices.ContainsFunc(g.Members, func(m *Member) bool {
		return slices.ContainsFunc(m.Assigned, listed) || slices.ContainsFunc(m.Revoking, listed)
	})
}

// LacksAny reports whether a member does not have one of the partitions.
func (g *Group) LacksAny(id string, partitions iter.Seq[Partition]) bool {
	m := g.Member(id)
	if m == nil {
		return true
	}
	for p := range partitions {
		if _, has := m.holds(p); !has {
			return true
		}
	}
	return false
}
