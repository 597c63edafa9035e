package identity

import (
	"slices"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
)

// FoundersAmong returns the nodes with whose consent node founds a cluster, in order and with itself. There are none
// if it is not among its peers.
func FoundersAmong(node ident.NodeID, peers []ident.NodeID) []ident.NodeID {
	switch {
	case len(peers) == 0:
		return []ident.NodeID{node}
	case !slices.Contains(peers, node):
		return []ident.NodeID{}
	}
	return slices.Compact(slices.Sorted(slices.Values(peers)))
}

// Founders returns the nodes that found a cluster by themselves with these settings, when they all start on empty
// disks. There are some only with node.require_format=false. The result is never nil.
func Founders(cfg *config.Config) []ident.NodeID {
	if cfg.Node.EmptyDir != config.FoundCluster {
		return []ident.NodeID{}
	}
	var peers []ident.NodeID
	for _, p := range cfg.Cluster.Peers {
		peers = append(peers, p.ID)
	}
	return FoundersAmong(cfg.Node.ID, peers)
}

// FoundsUnasked reports whether founders make a new cluster without the consent of a member of the present one.
// keepsDisk reports whether a node is a member that keeps its data directory.
func FoundsUnasked[ID ~int32](founders []ID, keepsDisk func(ID) bool) bool {
	return len(founders) > 0 && !slices.ContainsFunc(founders, keepsDisk)
}

// FoundsAlone reports whether a node with these settings founds a cluster on an empty disk, whichever others exist.
func FoundsAlone(cfg *config.Config) bool {
	return FoundsUnasked(Founders(cfg), func(n ident.NodeID) bool { return n != cfg.Node.ID })
}
