package nextgen

import (
	"cmp"
	"errors"
	"slices"
)

// ErrConflict is the error of Apply for a Change that was computed from another version of the group.
var ErrConflict = errors.New("members: the group has changed since the entry was computed")

// Change is the difference between two versions of a group.
type Change struct {
	// Head is that of the new version. The caller sets its Version.
	Head
	// Base is the version from which the Change was computed. With 0, the Change has the whole group.
	Base uint64
	// Topics replace those of the group if HasTopics is true.
	HasTopics bool
	Topics    []Topic
	// Topology replaces that of a Streams group unless it is nil.
	Topology *Topology
	// Put has the new and the changed members, and Removed the ids of those that are gone. Both are ordered by id.
	Put     []*Member
	Removed []string
}

// Whole returns the Change that creates the group.
func (g *Group) Whole() *Change {
	return &Change{Head: g.Head, HasTopics: true, Topics: g.Topics, Topology: g.Topology, Put: g.Members}
}

// Touches reports whether the Change adds, alters or removes a member.
func (c *Change) Touches(id string) bool {
	_, put := search(c.Put, id)
	_, removed := slices.BinarySearch(c.Removed, id)
	return put || removed
}

// Apply returns the version of a group after a Change. g is nil if there is no such group. A Change with the whole
// group replaces any older version.
func Apply(g *Group, c *Change) (*Group, error) {
	switch {
	case g != nil && (g.Kind != c.Kind || g.Version >= c.Version):
		return nil, ErrConflict
	case c.Base == 0:
		return c.Group(), nil
	case g == nil || g.Version != c.Base: // rule C1
		return nil, ErrConflict
	}
	next := &Group{Head: c.Head, Topics: g.Topics, Members: merge(g.Members, c)}
	next.Topology = cmp.Or(c.Topology, g.Topology)
	if c.HasTopics {
		next.Topics = c.Topics
	}
	return next, nil
}

// Group returns the group of a Change whose Base is 0.
func (c *Change) Group() *Group {
	return &Group{Head: c.Head, Topics: c.Topics, Members: c.Put, Topology: c.Topology}
}

// merge returns the members after a Change.
func merge(old []*Member, c *Change) []*Member {
	all, put := make([]*Member, 0, len(old)+len(c.Put)), c.Put
	for _, m := range old {
		for len(put) > 0 && put[0].ID < m.ID {
			all, put = append(all, put[0]), put[1:]
		}
		if !c.Touches(m.ID) {
			all = append(all, m)
		}
	}
	return append(all, put...)
}
