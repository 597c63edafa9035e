package kafka

import (
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// Clients disagree on what the list of brokers should say about a node whose process has just ended:
//
//   - librdkafka needs it in the list. It waits without end for a coordinator that has left the list, even if the node
//     restarts at once.
//   - Java's share consumer of 4.4 needs it out of the list. It keeps asking its leader while that node is listed,
//     although Metadata names another leader. sarama does the same with the follower from which it reads.
//
// Their requests do not tell them apart, because each client sends Metadata to any node, often on a connection that has
// carried nothing else. So the name of the client's software decides (KIP-511). librdkafka has many names, and a
// hang is worse than a pause. So the node stays in the list for all clients that are not known to need the opposite.

// asksListedNodes reports whether a client with this software keeps asking a dead node while it is in the list.
func asksListedNodes(software string) bool {
	return software == "apache-kafka-java" || software == "sarama"
}

// brokersFor returns the brokers for the response to a Metadata request.
func (n *nodes) brokersFor(conn *connState, img *metadata.Image) []*metadata.Broker {
	if conn.asksListedNodes {
		return namedBrokers(img, n.offered)
	}
	return namedBrokers(img, n.named)
}

// named reports whether a node is offered, or has ended or stalled a moment ago. It leads no partitions in the second
// case. An Unreachable node leaves the list at once, like a silent one, because requests would wait there.
func (n *nodes) named(node ident.NodeID) bool {
	return n.offered(node) || (n.cluster.AliveLately(node) && n.cluster.Standing(node) != Unreachable)
}

// namedBrokers returns the brokers for which named is true, in order of id. If these are not a majority, it returns all
// that have joined: then this node is probably cut off, and a client that knows no other broker could only ask this one
// again.
func namedBrokers(img *metadata.Image, named func(ident.NodeID) bool) []*metadata.Broker {
	all := img.JoinedBrokers()
	live := make([]*metadata.Broker, 0, len(all))
	for _, b := range all {
		if named(b.Node) {
			live = append(live, b)
		}
	}
	if len(live) <= len(all)/2 {
		return all
	}
	return live
}
