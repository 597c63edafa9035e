package broker

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/clock"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/demotion"
	"chronik/internal/cluster/gossip"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/consumerlag"
	"chronik/internal/coordinator/share"
	"chronik/internal/coordinator/share/deadletter"
	"chronik/internal/coordinator/share/sharerpc"
	"chronik/internal/coordinator/share/shareview"
	"chronik/internal/coordinator/txn/txnrpc"
	"chronik/internal/mirror"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/clone"
	"chronik/internal/objstore/tiering"
	"chronik/internal/objstore/tiering/remotecache"
	"chronik/internal/raft/lateness"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/schema/registry/router"
	"chronik/internal/security/audit"
	"chronik/internal/server/auth"
	"chronik/internal/server/complaints"
	"chronik/internal/server/kafka"
	"chronik/internal/server/observe"
	"chronik/internal/server/producerids"
	"chronik/internal/server/redrive"
	"chronik/internal/server/traffic"
	"chronik/internal/server/usage"
	"chronik/internal/server/validation"
	"chronik/internal/server/wire"
	"chronik/internal/storage/cleaner"
	"chronik/internal/storage/diskguard"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/repair"
	"chronik/internal/storage/segment"
)

// storage has the parts of a session that use the node's disk.
type storage struct {
	hostLimits

	dataDir *identity.DataDir
	rlog    *raftlog.Log
	memory  *membership.Memory
	disk    *diskguard.Disk
	handles *segment.Handles
	bucket  bucket.Bucket // nil: there is no object store
	// requests counts the requests of bucket. It may be nil.
	requests *bucket.Counter
	clones   *clone.Clones
	tiers    *tiering.Tiers
	remote   *remotecache.Cache // nil: there is no object store
}

// clientSide has the parts of a session that serve Kafka clients.
type clientSide struct {
	quota       *wire.Budget // bytes of Kafka requests in flight
	responses   *wire.Budget // bytes of records on their way to Kafka clients
	wire        *wire.Server
	meter       *traffic.Meter
	inside      *inside
	redrives    *redrive.Service
	logins      *auth.Logins
	clients     *auth.Clients
	kafka       *kafka.Handler
	shares      *share.Queues
	shareView   *shareview.Viewer
	schemas     *router.Link
	validator   *validation.Validator
	audit       *audit.Log
	accessLease *auth.Lease

	// usage counts what clients create.
	usage usage.Node
	// complaints are those of probes that do not reach this node.
	complaints *complaints.Box
	// producerIDs is the rest of this node's block of producer ids.
	producerIDs producerIDs
	// producerLimit bounds the producer ids that the replicas remember.
	producerLimit *producerids.Limit
	// producersAtStart is above the ids of all producers that existed when the node began to serve clients.
	producersAtStart atomic.Int64
}

// peerSide has the parts of a session that talk to other nodes.
type peerSide struct {
	lateness lateness.Meter
	judge    *demotion.Judge
	tr       *transport.Transport
	methods  transport.Methods
	server   *snapshot.Server
	receiver *snapshot.Receiver
}

// session is a node with one directory id, from its start to its stop.
type session struct {
	b    *Broker
	cfg  *config.Config
	log  *slog.Logger
	node ident.NodeID
	ls   *listeners
	// self is the node as its parts see it.
	self  peers.Self
	clock *clock.Clock

	storage
	clientSide
	peerSide
	host     *raftgroup.Host
	meta     *metadata.Cache
	features *metadata.Features
	leaders  *leaders.Table
	lagging  *leaders.Lagging
	served   *served

	// Parts that work with the groups. Their packages describe the work.
	controller *controller.Controller
	member     *membership.Member
	gossip     *gossip.Gossip
	txns       *txnrpc.Link
	shareLink  *sharerpc.Link
	letters    *deadletter.Writer
	backup     *backup.Service
	upkeep     *cleaner.Upkeep
	repairs    *repair.Service
	mirrors    *mirror.Mirrors
	space      *diskguard.Space
	lag        *consumerlag.Lag
	history    *traffic.History
	observe    *observe.View

	// changed wakes all that wait for a change of the Image, of leaders or of connections.
	changed task.Signal
	phase   atomic.Value // string: the current step of the start
	serving atomic.Bool  // Kafka clients are served
	// fatal receives the reason why the session must end.
	fatal chan error

	// metaCurrent is closed once the Image has been as new as the cluster's.
	metaCurrent chan struct{}

	// life ends when the session stops, after its groups.
	life   context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup
}

// phaseMetadata is the phase in which starting adds a reason.
const phaseMetadata = "waiting for the metadata group"

func (s *session) setPhase(what string) { s.phase.Store(what) }

// starting returns the step of the start that the session waits for, "" if it serves clients.
func (s *session) starting() string {
	if s.serving.Load() {
		return ""
	}
	phase := s.phase.Load().(string)
	if phase == phaseMetadata {
		phase += ": " + s.member.MetadataWait()
	}
	return phase
}

// endWith ends the session with err. The first error counts.
func (s *session) endWith(err error) {
	select {
	case s.fatal <- err:
	default: // it is ending already
	}
}

// RaftGroups returns the node's groups and their shared log, nil after its end. A simulation compares sent frames with
// the log, and moves leaderships.
func (b *Broker) RaftGroups() (*raftgroup.Host, *raftlog.Log) {
	select {
	case <-b.done:
		return nil, nil
	default:
		s := b.session()
		return s.host, s.rlog
	}
}

// Coordinator returns the node's replica of a shard of the consumer groups, or nil. A simulation checks its state.
func (b *Broker) Coordinator(g ident.RaftGroupID) *group.Coordinator {
	return b.session().served.coordinators.Get(g)
}

// Partition returns the node's replica of a topic partition, or nil. A simulation checks its segments.
func (b *Broker) Partition(g ident.RaftGroupID) *partition.Partition {
	return b.session().served.partitions.Get(g)
}

// session returns the running session, or the last one.
func (b *Broker) session() *session { return b.cur.Load() }

// image returns the present metadata.
func (b *Broker) image() *metadata.Image { return b.session().meta.Image() }
