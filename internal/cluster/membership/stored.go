package membership

import (
	"slices"

	"chronik/internal/raft/transport"
)

// dialStoredAddresses lets a node that starts dial the members that its cluster.peers lacks, at their addresses in the
// stored metadata. Without them, a majority that has joined later could not make the metadata current. From then on,
// the controller keeps the addresses up to date.
func (m *Member) dialStoredAddresses() {
	// A node that is not at its registered address may be a copy, and the addresses those of its original (rule C4).
	img := m.opt.Metadata.Image()
	own := img.JoinedBroker(m.opt.Node)
	if m.isCurrent() || own == nil || own.RaftAddr != m.raftAddr() {
		return
	}

	// An address from the settings or from a Hello may be newer than the stored one.
	known := m.opt.Transport.Peers()
	for _, b := range img.JoinedBrokers() {
		isKnown := slices.ContainsFunc(known, func(p transport.PeerStatus) bool { return p.Node == b.Node })
		if !isKnown && b.Node != m.opt.Node && b.RaftAddr != "" {
			m.opt.Transport.SetPeer(b.Node, b.RaftAddr)
		}
	}
}
