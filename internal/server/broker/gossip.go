package broker

import (
	"context"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/gossip"
	"chronik/internal/raft/transport"
)

// addGossip tells the other nodes which groups this one leads, and which of their followers lag.
func addGossip(n *node, meta *metadataState, store *storage, nw *network, raft *raftGroups, cl *cluster) {
	g := gossip.New(gossip.Options{
		Node: n.id, Leaders: meta.leaders, Lagging: meta.lagging, Raftlog: store.raftlog, Transport: nw.transport,
		Controller: cl.controller, Saw: store.memory.Tracker.Saw,
	})

	raft.events.leaderChanged = append(raft.events.leaderChanged, g.LeaderChanged)
	nw.handleFrames(gossip.IsFrame, g.Frame)
	nw.watchPeers(peerWatcher{
		up:   func(p transport.PeerInfo) { g.Greet(p.Node) },
		down: func(ident.NodeID) { g.LagChanged() },
	})

	// It runs until the groups have stopped, so that the other nodes learn of the leaderships that this one hands over.
	n.Go(func(context.Context) { g.Run(n.Life()) })
}
