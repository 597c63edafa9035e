package metadata

import (
	"net"
	"slices"
	"strconv"

	"chronik/internal/base/ident"
)

// A restored or recovered cluster knows the nodes of the old one, because their replicas wait to be replaced. Such a
// node has joined once it has registered with the new cluster. Only a registration gives it a replica of the metadata
// group, so that replica is the sign. Releases up to 0.6.0 kept the old cluster's addresses in the Image. So code that
// dials an address, or gives it to a client, must get the node from this file.

// JoinedBroker returns a node that has registered with this cluster, or nil.
func (i *Image) JoinedBroker(node ident.NodeID) *Broker {
	if i.Meta == nil || i.Meta.OnNode(node) == nil {
		return nil
	}
	return i.Broker(node)
}

// JoinedBrokers returns the nodes that have registered with this cluster, by id.
func (i *Image) JoinedBrokers() []*Broker {
	return slices.DeleteFunc(i.Brokers(), func(b *Broker) bool { return i.JoinedBroker(b.Node) == nil })
}

// ShownBrokers returns all nodes by id. Those that have not joined have no addresses.
func (i *Image) ShownBrokers() []*Broker {
	all := i.Brokers()
	for k, b := range all {
		if i.JoinedBroker(b.Node) == nil {
			all[k] = b.withoutAddresses()
		}
	}
	return all
}

// KafkaAddr returns the address of the node's first listener, "" if it has none.
func (b *Broker) KafkaAddr() string {
	if b.KafkaPort == 0 {
		return ""
	}
	return net.JoinHostPort(b.KafkaHost, strconv.Itoa(int(b.KafkaPort)))
}

func (b *Broker) withoutAddresses() *Broker {
	return &Broker{
		Node: b.Node, DirectoryID: b.DirectoryID, Rack: b.Rack, Draining: b.Draining, RegisteredAt: b.RegisteredAt,
	}
}

// HasMoved reports whether a node has registered another Raft address than addr.
func (i *Image) HasMoved(node ident.NodeID, addr string) bool {
	b := i.JoinedBroker(node)
	return b != nil && b.RaftAddr != "" && b.RaftAddr != addr
}
