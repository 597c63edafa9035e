package broker

import (
	"context"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/clock"
	"chronik/internal/cluster/confirm"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/demotion"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/share"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/diskguard"
	"chronik/internal/storage/partition"
)

// cluster is this node as a member of its cluster.
type cluster struct {
	// self is what the packages of most components need of the node.
	self       peers.Self
	client     metadataClient
	controller *controller.Controller
	member     *membership.Member
	clock      *clock.Clock

	// keeps is losses.Notes.Keeps.
	keeps func(replica ident.ReplicaID, retry func()) bool

	// The controller asks these later components before it moves a leadership.
	judge  *late[*demotion.Judge]
	shares *late[*share.Queues]
	// cutOffChecks report whether a node lacks something that the leader of a group needs.
	cutOffChecks []func(ident.RaftGroupID, ident.NodeID) bool
}

// addCluster makes the controller and the member. They are one component, because each calls the other.
func addCluster(
	n *node, meta *metadataState, store *storage, nw *network, served *replicaSet, raft *raftGroups,
) *cluster {
	cfg := n.cfg
	c := &cluster{
		clock:  clock.New(n.process.opt.Wall),
		judge:  newLate[*demotion.Judge](n, "the flapping of nodes"),
		shares: newLate[*share.Queues](n, "the partitions with renewed locks"),
		keeps: func(replica ident.ReplicaID, retry func()) bool {
			r := raft.host.ByID(replica)
			return r != nil && store.losses.Keeps(replica, r.Spec().Name, retry)
		},
	}

	c.controller = controller.New(controller.Options{
		Node: n.id, DataDir: store.dataDir, Log: store.raftlog, Host: raft.host, Transport: nw.transport,
		Metadata: meta.cache, Leaders: meta.leaders, Features: meta.features, Current: meta.current,
		Served: served, Creations: store.memory, Serving: n.serving.Load, CutOff: c.cutOff, Logger: n.log, Jobs: n.jobs,
		Coordinators: int32(cfg.Group.Partitions), Snapshots: n.process.scheduler.snapshots,
		BeforeBackfill: func(g ident.RaftGroupID) { raft.backfills.Seal(g, func() {}) },
		HasLoss:        store.losses.Concerns, SurveyLosses: lossSurvey(&c.self, store.losses),

		// The controller calls none of these before it runs, and the member exists by then.
		Release:      func(g ident.RaftGroupID) { c.member.Release(g) },
		Registration: func() (*metadata.RegisterBroker, error) { return c.member.ConfirmedRegistration() },
		ReplicaLimit: func(node ident.NodeID) int { return c.member.ReplicaLimit(node) },

		Renewing: func() map[ident.RaftGroupID]bool { return c.shares.get().Renewing() },
		Flapping: func(node ident.NodeID) bool { return c.judge.get().Flapping(node) },
	})
	c.member = membership.New(membership.Options{
		Node: n.id, Config: cfg, Log: n.log, DataDir: store.dataDir, Memory: store.memory, Metadata: meta.cache,
		Host: raft.host, Transport: nw.transport, Controller: c.controller, Current: meta.current, Phase: n.setPhase,
		End: n.Fail, Life: n.Life(), Jobs: n.jobs, Features: meta.features, Losses: store.losses,
		MayMove: n.process.opt.MayMove, FreeRaftPort: n.process.freeRaftPort,
	})
	nw.member.bind(c.member)

	c.client = metadataClient{meta.cache, c.controller}
	c.self = peers.Self{
		Cluster: c.client, Node: n.id, Log: n.log, Wall: n.process.opt.Wall, Life: n.Life(), Metadata: meta.cache,
		Leaders: meta.leaders, Sender: nw.transport, Methods: n.methods, Reached: c.clock.Reached,
		ReplicaLimit: c.member.ReplicaLimit, Features: meta.features, Jobs: n.jobs, FitnessOf: raft.host.Fitness,
		Gate: confirm.NewGate(meta.Image),
	}

	c.subscribe(n, meta, nw, raft)
	c.controller.AddMethods(n.methods.Methods)
	c.member.AddMethods(n.methods.Methods)
	c.clock.AddMethods(n.methods)
	n.addMetrics(c.controller.Collect, c.member.Collect)
	n.health.AddCheck(c.member.Problems)
	n.health.AddFacts(func(r *api.Replicas) { r.Foundings = c.member.Foundings() })
	n.health.AddFacts(func(r *api.Replicas) { r.ClockAheadSeconds = int64(c.clock.Ahead().Seconds()) })
	n.jobResources[jobs.Majority] = jobs.Resource{Lacking: func() bool { return c.cannotCommit(raft.host, store.disk) }}

	n.Go(c.member.Watch)
	n.Go(func(ctx context.Context) { c.clock.Run(ctx, c.self) })
	n.OnClose(func() error {
		c.member.Wait()
		c.controller.Wait()
		return nil
	})
	return c
}

// subscribe registers for the events of the metadata, the network and the Raft groups.
func (c *cluster) subscribe(n *node, meta *metadataState, nw *network, raft *raftGroups) {
	n.OnStart(func(ctx context.Context) error {
		stopWatch := meta.cache.Watch(func(_, _ *metadata.Image) {
			meta.changed.Notify()
			c.controller.ReconcileSoon()
		})
		n.Spawn(func() {
			<-ctx.Done()
			stopWatch()
		})
		return nil
	})

	// The Host is told here, because the order matters. It must know a peer before the member releases replicas that
	// send to it, and the elections after a loss must find that loss recorded.
	nw.watchPeers(peerWatcher{
		up: func(p transport.PeerInfo) {
			c.controller.PeerUp(p.Node)
			raft.host.PeerUp(p)
			c.member.PeerUp(p)
			c.clock.CompareSoon()
		},
		down: func(node ident.NodeID) {
			c.member.PeerDown(node)
			c.controller.PeerDown(node)
			raft.host.PeerDown(node)
		},
	})

	on := raft.events
	on.membersChanged = append(on.membersChanged, func(g ident.RaftGroupID, members []raftgroup.Member) {
		c.member.MembersChanged(g, members)
		c.controller.GroupChanged(g)
	})
	on.replacementNeeded = append(on.replacementNeeded, func(g ident.RaftGroupID, replica ident.ReplicaID, why string) {
		c.requestReplacement(n, g, replica, why)
	})
}

// requestReplacement waits for the operator if the replica may have writes that its group has lost.
func (c *cluster) requestReplacement(n *node, g ident.RaftGroupID, replica ident.ReplicaID, why string) {
	if !c.keeps(replica, func() { c.requestReplacement(n, g, replica, why) }) {
		c.controller.RequestReplacement(n.Life(), g, replica, why)
	}
}

func (c *cluster) cutOff(g ident.RaftGroupID, node ident.NodeID) bool {
	for _, isCutOff := range c.cutOffChecks {
		if isCutOff(g, node) {
			return true
		}
	}
	return false
}

// cannotCommit reports whether changes may fail for a reason that 'chronik health' shows already.
func (c *cluster) cannotCommit(host *raftgroup.Host, disk *diskguard.Disk) bool {
	meta := host.Replica(ident.MetaRaftGroup)
	if meta == nil || !c.controller.Alive(meta.Status().LeaderNode) {
		return true
	}
	// Older nodes refuse new commands, and an upgrade must not wait for a job that waits for the upgrade.
	return disk.Full() || len(c.self.Features.OlderNodes(feature.Latest)) > 0
}

// selfWithClusterTime is self for the parts that store wall-clock times by which data expires (rule E3).
func (c *cluster) selfWithClusterTime() peers.Self {
	self := c.self
	self.Wall = c.clock.Now
	return self
}

// expiryDate returns the date by which offsets and groups expire. While the gate is closed, nothing is old.
func (c *cluster) expiryDate() time.Time {
	if c.self.Gate.Err() != nil {
		return time.Unix(0, 0)
	}
	return c.clock.Reached()
}

// metadataClient reads and changes the metadata, and hides the errors of the Raft engine from its callers. It
// implements peers.Cluster and kafka.Metadata.
type metadataClient struct {
	cache      *metadata.Cache
	controller *controller.Controller
}

// Image implements kafka.Metadata.
func (c metadataClient) Image() *metadata.Image { return c.cache.Image() }

// Watch implements kafka.Metadata.
func (c metadataClient) Watch(fn func(old, cur *metadata.Image)) (stop func()) {
	return c.cache.Watch(fn)
}

// ReadMetadata implements peers.Cluster.
func (c metadataClient) ReadMetadata(ctx context.Context) error {
	return partition.HideEngine(c.controller.ReadMetadata(ctx))
}

// Submit implements peers.Cluster.
func (c metadataClient) Submit(ctx context.Context, cmd metadata.Command) (any, error) {
	res, err := c.controller.Submit(ctx, cmd)
	return res, partition.HideEngine(err)
}

// Alive implements peers.Cluster.
func (c metadataClient) Alive(node ident.NodeID) bool { return c.controller.Alive(node) }

const settleTime = 20 * time.Millisecond

// Settle implements peers.Cluster.
func (c metadataClient) Settle(ctx context.Context) { c.controller.Pause(ctx, settleTime) }
