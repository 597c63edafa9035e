package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// Standing says what a node that is alive can do for clients. Each value has the limits of the lower ones, too.
type Standing uint8

// The values of Standing.
const (
	Healthy Standing = iota
	// Spared: it serves what it leads. It is not the controller, and its followers serve no consumers.
	Spared
	// Unreachable: it gets no new replicas, and is in the list of brokers only while it leads something.
	Unreachable
	// Stalled: it applies no entries, so its Image may be old. It only shows clients the way to other nodes.
	Stalled
)

// offered reports whether a node is alive, and clients shall know it.
func (n *nodes) offered(node ident.NodeID) bool {
	return n.alive(node) && (n.cluster.Standing(node) < Unreachable || n.cluster.Leads(node))
}

// controllerFor returns the node to which a client shall send admin requests. Each node forwards them, so that is this
// one unless another has a better Standing.
func (n *nodes) controllerFor(c *acl.Client, img *metadata.Image) int32 {
	best := n.cluster.Self()
	if n.cluster.Standing(best) == Healthy {
		return int32(best)
	}
	for _, b := range img.JoinedBrokers() {
		if _, ok := endpointOf(c, b); ok && n.alive(b.Node) && n.cluster.Standing(b.Node) < n.cluster.Standing(best) {
			best = b.Node
		}
	}
	return int32(best)
}

// Guard returns next for clients that can go to another node. While this node is Stalled, it resets the connection at a
// request that would hang or get an old answer. No error code makes all clients ask another node.
func (h *Handler) Guard(next wire.Handler) wire.Handler { return guard{next, h.topics.nodes} }

type guard struct {
	wire.Handler
	*nodes
}

// Serve implements wire.Handler.
func (g guard) Serve(ctx context.Context, conn *wire.ConnState, r *wire.Request, reply func(kmsg.Response)) {
	if g.cluster.Standing(g.cluster.Self()) == Stalled && !r.Client().Local && g.needsCurrentImage(r.Body) {
		r.Conn.Reset()
		reply(nil)
		return
	}
	g.Handler.Serve(ctx, conn, r, reply)
}

// needsCurrentImage reports whether a request changes the metadata, or an old Image would mislead its client. Requests
// for leaders and coordinators are not among them, because they have errors that send the client on.
func (g guard) needsCurrentImage(req kmsg.Request) bool {
	img := g.cluster.Image()
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		return asksForAllTopics(req) || slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool {
			partitions := partitionsOf(img, []kmsg.MetadataRequestTopic{t})
			return len(partitions) == 0 || !g.led(partitions) // the topic may be new, or deleted
		})
	case *kmsg.FindCoordinatorRequest: // the first one creates the shards
		if req.CoordinatorType == coordinatorOfTransaction {
			return len(img.TxnCoordinators) == 0
		}
		return len(img.Coordinators) == 0
	case *kmsg.InitProducerIDRequest:
		return req.TransactionalID == nil
	case *kmsg.DescribeConfigsRequest: // only this node knows its own settings
		return slices.ContainsFunc(req.Resources, func(r kmsg.DescribeConfigsRequestResource) bool {
			ofNode := r.ResourceType == kmsg.ConfigResourceTypeBroker && r.ResourceName != ""
			return !ofNode && r.ResourceType != kmsg.ConfigResourceTypeBrokerLogger
		})
	}
	return slices.Contains(imageKeys, kmsg.Key(req.Key()))
}

// imageKeys are the APIs that always change or list the metadata.
var imageKeys = []kmsg.Key{
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.DescribeTopicPartitions,
	kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.ListConfigResources,
	kmsg.DescribeACLs, kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.DescribeClientQuotas, kmsg.AlterClientQuotas,
	kmsg.DescribeUserSCRAMCredentials, kmsg.AlterUserSCRAMCredentials,
	kmsg.ElectLeaders, kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments, kmsg.UnregisterBroker,
}
