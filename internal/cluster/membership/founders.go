package membership

import (
	"maps"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/transport"
)

// Foundings returns what this node and its peers would do on empty disks, as far as their latest Hellos show it. These
// outlast their connections, because a node whose disk is replaced is often down.
func (m *Member) Foundings() (all []api.Founding) {
	known := map[ident.NodeID][]ident.NodeID{m.opt.Node: identity.Founders(m.opt.Config)}
	for node, h := range m.boot.heard() {
		known[node] = h.Founders
	}

	for _, node := range slices.Sorted(maps.Keys(known)) {
		f := api.Founding{Node: int32(node)}
		for _, founder := range known[node] {
			f.Founders = append(f.Founders, int32(founder))
		}
		all = append(all, f)
	}
	return all
}

// IsOtherCluster reports whether a node of another cluster has answered the last attempt to connect to a peer.
func IsOtherCluster(p transport.PeerStatus) bool { return refusedWith(p, refusedForeignCluster) }
