package membership

import (
	"fmt"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/raftgroup"
)

// noteForks compares a peer's sightings with those of this node. If they contradict each other, one of the two has
// accepted an older copy of a data directory, and may have elected leaders with it. That concerns the groups in which
// all three vote. A copy that each peer has refused is in no sighting.
func (m *Member) noteForks(h identity.Hello) {
	for _, theirs := range h.Seen {
		boot, forked := m.opt.Memory.Tracker.Forked(theirs)
		if !forked {
			continue
		}

		var groups []string
		var restored ident.NodeID
		for _, r := range m.opt.Host.Replicas() {
			st := r.Status()
			if node := votingNode(st.Members, theirs.DirectoryID); node != 0 && votingNode(st.Members, h.DirectoryID) != 0 {
				groups, restored = append(groups, st.Name), node
			}
		}
		if len(groups) > 0 {
			m.opt.Losses.AddFork(fmt.Sprintf("%s %d %d", theirs.DirectoryID, boot, h.Node), restored, groups)
		}
	}
}

// votingNode returns the node of the voter in a data directory, or 0.
func votingNode(members []raftgroup.Member, dirID ident.DirectoryID) ident.NodeID {
	i := slices.IndexFunc(members, func(m raftgroup.Member) bool { return m.DirectoryID == dirID && !m.Learner })
	if i < 0 {
		return 0
	}
	return members[i].Node
}
