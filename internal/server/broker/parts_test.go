//go:build integration

package broker

import (
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/demotion"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group/consumerlag"
	"chronik/internal/coordinator/txn/txnrpc"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/schema/registry/router"
	"chronik/internal/server/auth"
	"chronik/internal/server/kafka"
	"chronik/internal/server/observe"
	"chronik/internal/server/producerids"
	"chronik/internal/server/traffic"
	"chronik/internal/server/usage"
	"chronik/internal/server/wire"
	"chronik/internal/storage/cleaner"
	"chronik/internal/storage/diskguard"
)

// parts gives tests short names for the parts of a node's components.
type parts struct {
	*node
	exports *exports
	source  *Source
	observe *observe.View

	store   *storage
	dataDir *identity.DataDir
	rlog    *raftlog.Log
	memory  *membership.Memory
	disk    *diskguard.Disk
	space   *diskguard.Space
	upkeep  *cleaner.Upkeep

	self       peers.Self
	meta       *metadata.Cache
	features   *metadata.Features
	leaders    *leaders.Table
	controller *controller.Controller
	member     *membership.Member
	judge      *demotion.Judge

	network  *network
	tr       *transport.Transport
	host     *raftgroup.Host
	server   *snapshot.Server
	receiver *snapshot.Receiver
	served   *replicaSet

	kafka         *kafka.Handler
	wire          *wire.Server
	meter         *traffic.Meter
	clients       *auth.Clients
	usage         *usage.Node
	producerLimit *producerids.Limit
	schemas       *router.Link
	txns          *txnrpc.Link
	lag           *consumerlag.Lag
}

// partsOf returns the parts of the node that runs, or of the last one.
func partsOf(b *Broker) *parts { return partsOfNode(b.current.Load()) }

func partsOfNode(n *openNode) *parts {
	e := n.exports
	return &parts{
		node: n.node, exports: e, source: &e.source, observe: e.source.View,

		store: e.store, dataDir: e.store.dataDir, rlog: e.store.raftlog, memory: e.store.memory, disk: e.store.disk,
		space: component[*upkeepService](e).space, upkeep: component[*upkeepService](e).upkeep,

		self: e.cluster.self, meta: e.meta.cache, features: e.meta.features, leaders: e.meta.leaders,
		controller: e.cluster.controller, member: e.cluster.member, judge: component[*demotionService](e).judge,

		network: component[*network](e), tr: component[*network](e).transport, host: e.raft.host, served: e.served,
		server: component[*snapshotTransfers](e).server, receiver: component[*snapshotTransfers](e).receiver,

		kafka: component[*kafkaHandler](e).handler, wire: component[*kafkaServer](e).wire,
		meter: component[*kafkaServer](e).meter, clients: component[*auth.Clients](e), usage: component[*usage.Node](e),
		producerLimit: component[*producerService](e).limit, schemas: component[*schemaService](e).link,
		txns: component[*txnrpc.Link](e), lag: component[*groupService](e).lag,
	}
}

// component returns the component of a type from exports.forTests.
func component[T any](e *exports) T {
	for _, c := range e.forTests {
		if found, ok := c.(T); ok {
			return found
		}
	}
	panic("the component is not in forTests")
}

// openWithoutRunning returns a node with open data directory, log and ports whose work has not begun.
func openWithoutRunning(t *testing.T, b *Broker) *parts {
	t.Helper()
	ports, err := b.listenAgain()
	testkit.NoErr(t, err)
	n, err := b.open(ports)
	testkit.NoErr(t, err)
	return partsOfNode(n)
}
