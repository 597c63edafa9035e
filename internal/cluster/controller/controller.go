package controller

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
)

const (
	// reconcileEvery is the time between two passes if no event asks for one.
	reconcileEvery = 500 * time.Millisecond
	// pauseEach is the pause between two passes for each replica on this node. A pass takes some microseconds of
	// processor time for each. Many events ask for passes when a node dies or a topic is created. Without a pause, the
	// passes would take the processor from the elections that caused them.
	pauseEach = 100 * time.Microsecond
	pauseMost = 2 * time.Second
)

// Served has the objects through which the node serves its replicas to clients.
type Served interface {
	// Adopt is called for each new replica: the node makes it known to clients.
	Adopt(r *raftgroup.Replica) error
	// Forget is called before a replica is removed.
	Forget(group ident.RaftGroupID, replica ident.ReplicaID)
	// ReplicasChanged is called after some replicas were created or removed.
	ReplicasChanged()
	// Led lists the partitions whose groups this node leads.
	Led() []Led
}

// Creations remembers the highest metadata index of a replica's creation that was ever durable on this data directory
// (correctness rule 8).
type Creations interface {
	// CreatedUpTo returns the index, and Created raises it.
	CreatedUpTo() ident.Index
	Created(at ident.Index)
	// Persist returns once the index is durable itself.
	Persist() error
}

// Options of a Controller. All are needed, unless their comments say otherwise.
type Options struct {
	Node      ident.NodeID
	Served    Served
	Creations Creations
	DataDir   *identity.DataDir
	Log       *raftlog.Log
	Host      *raftgroup.Host
	Transport *transport.Transport
	// Release lets a new replica take part in its group.
	Release func(ident.RaftGroupID)
	// HasLoss is losses.Notes.Concerns. It lets moves wait. Requests and deletions use SurveyLosses.
	HasLoss      func(group string) bool
	SurveyLosses losses.Survey
	// Registration returns the command that registers this node in the metadata.
	Registration func() (*metadata.RegisterBroker, error)
	// Serving reports whether the node serves clients.
	Serving func() bool
	// BeforeBackfill is called for a group that this node leads, just before it proposes to add a replica that may
	// backfill. It may be nil.
	BeforeBackfill func(ident.RaftGroupID)
	// CutOff reports whether a node does not reach the source of the mirror to which a group belongs, or lacks
	// the object store that has the group's remote segments.
	CutOff func(group ident.RaftGroupID, node ident.NodeID) bool
	// Metadata has this node's Image, Leaders the last known leader of each group.
	Metadata *metadata.Cache
	Leaders  *leaders.Table
	Features *metadata.Features
	// Current is closed by Run when the Image has been as new as the cluster's for the first time.
	Current chan struct{}
	// Coordinators is the number of consumer group coordinators of a new cluster.
	Coordinators int32
	// Renewing returns the partitions in which share groups renew locks or keep an order. Balancing leaves their
	// leaders alone.
	Renewing func() map[ident.RaftGroupID]bool
	// Flapping reports whether a node has had repeated outages, so that no leadership returns to it yet.
	Flapping func(ident.NodeID) bool
	// ReplicaLimit returns how many replicas of topics a node takes.
	ReplicaLimit metadata.Limit
	// Snapshots is the work that sends their snapshots, and also uploads backups. It may be nil.
	Snapshots *fairshare.Work
	Logger    *slog.Logger
	Jobs      *jobs.Runner
}

// Controller reconciles one node with the metadata. Each of its parts names the state that it may touch.
type Controller struct {
	*view
	*work
	*leaderships
	*replicas
	*requests
	mover   *mover
	changes *changes
	updates *updates
	opt     Options
	// inSync has the followers that lag, see LookForLagging.
	inSync *syncState
	// traffic has the loads of the groups that this node leads, known those of all groups, if it plans moves.
	traffic traffic
	known   knownLoads
	coming  coming
	// admitted has the commands that count against the limit of replicas.
	admitted admitted

	// The fields of Run's goroutine. dialed has the addresses that the transport has from the metadata.
	dialed map[ident.NodeID]string
	left   []ident.NodeID // removed nodes that leaveRemoved has disconnected
}

// commands changes and reads the metadata of the cluster, see submit.go.
type commands interface {
	Submit(ctx context.Context, cmd metadata.Command) (any, error)
	Propose(ctx context.Context, cmd metadata.Command) (*metadata.Reply, error)
	ReadMetadata(ctx context.Context) error
}

// New returns a Controller that does nothing before Run, except to answer and to submit.
func New(opt Options) *Controller {
	v := &view{
		node: opt.Node, metadata: opt.Metadata, leaders: opt.Leaders, groups: opt.Host, connections: opt.Transport,
		features: opt.Features, away: newAbsence(), log: opt.Logger,
	}
	v.away.set(opt.Node, true) // no connection leads to the node itself
	w := &work{wake: make(chan struct{}, 1)}
	c := &Controller{view: v, work: w, opt: opt, inSync: newSyncState(), dialed: map[ident.NodeID]string{}}
	c.changes = newChanges(c)
	c.updates = &updates{
		view: v, commands: c, moreCome: c.changes.many, wake: make(chan struct{}, 1),
	}
	c.leaderships = &leaderships{
		view: v, peers: c, renewing: opt.Renewing, cutOff: opt.CutOff,
		replacing: c.changes.many, flapping: opt.Flapping, moved: opt.Transport.Moved,
	}
	c.replicas = &replicas{
		view: v, work: w, commands: c, served: opt.Served, dataDir: opt.DataDir, raftlog: opt.Log, host: opt.Host,
		creations: opt.Creations, release: opt.Release, registration: opt.Registration,
		updates: c.updates, feed: opt.Metadata.Follow(), surveyLosses: opt.SurveyLosses,
	}
	p := &planner{
		view: v, commands: c, served: opt.Served, known: &c.known, askLoads: c.askLoads,
		limit: opt.ReplicaLimit, hasLoss: opt.HasLoss,
	}
	c.requests = &requests{planner: p, leaderships: c.leaderships, surveyLosses: opt.SurveyLosses}
	c.mover = &mover{planner: p, traffic: &c.traffic, jobs: opt.Jobs}
	return c
}

// Run reconciles until ctx ends: on events, and every reconcileEvery.
func (c *Controller) Run(ctx context.Context) {
	c.tasks.Go(func() { task.Run(ctx, c.watchDelay, c.watchReach, c.followPreferred, c.mover.run) })
	c.tasks.Go(func() { runAfter(ctx, c.opt.Current, c.changes.run, c.updates.run) })
	c.opt.Jobs.Run(ctx, jobs.Job{
		Name: "reconcile-replicas", Do: c.reconcile, Every: reconcileEvery,
		Wake:    []jobs.Event{func() <-chan struct{} { return c.wake }},
		Failure: "some replicas are not created, opened or removed", Severity: jobs.Minor,
	})
}

// reconcile makes one pass.
func (c *Controller) reconcile(ctx context.Context) error {
	c.foundCluster(ctx)
	if c.opt.Metadata.Image().ClusterID == "" || !c.caughtUp(ctx) {
		return nil
	}
	c.learnAddresses(c.opt.Metadata.Image())
	err := c.reconcileReplicas(ctx)
	if err != nil {
		c.Pause(ctx, 0) // the next pass compares all replicas
	}
	return err
}

// runAfter is task.Run, once ready is closed.
func runAfter(ctx context.Context, ready <-chan struct{}, all ...func(context.Context)) {
	select {
	case <-ctx.Done():
	case <-ready:
		task.Run(ctx, all...)
	}
}

// Pause waits between two passes over all replicas of this node: longer with more replicas, and at least for least.
func (v *view) Pause(ctx context.Context, least time.Duration) {
	task.Sleep(ctx, max(least, v.PauseLength()))
}

// PauseLength returns the shortest time between two passes over all replicas of this node.
func (v *view) PauseLength() time.Duration {
	return min(time.Duration(v.groups.ReplicaCount())*pauseEach, pauseMost)
}

// checkEvery returns the time after which all groups are compared with the Image again. This is a safety net against
// bugs: each change should come with an event.
func checkEvery(img *metadata.Image) time.Duration {
	return max(10*time.Second, time.Duration(img.RaftGroupCount())*5*time.Millisecond)
}

// foundCluster proposes the first command of a new metadata group. Each leader of the group proposes it until one
// proposal is applied. Its members are those of the genesis, so it does not matter which one.
func (c *Controller) foundCluster(ctx context.Context) {
	if c.opt.Metadata.Image().ClusterID != "" || c.opt.Leaders.Get(ident.MetaRaftGroup).Node != c.opt.Node {
		return
	}
	g := c.opt.DataDir.Genesis()
	if g == nil {
		return
	}
	cmd := &metadata.Genesis{ClusterID: g.ClusterID, Coordinators: c.opt.Coordinators, Level: metadata.LevelStrictTokens}
	for _, m := range g.Members {
		cmd.Members = append(cmd.Members,
			metadata.GenesisMember{
				Node: m.Node, DirectoryID: m.DirectoryID, Replica: m.MetaReplica, Learner: m.Learner,
			})
	}
	cmd.Version = c.features.FoundingVersion(cmd.Members)
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if _, err := c.Submit(ctx, cmd); err != nil && ctx.Err() == nil {
		c.log.Warn("genesis not applied yet", "err", err)
	}
}

// caughtUp reports whether this node's Image has been as new as the cluster's since the start. An older Image may
// name replicas that were removed here.
func (c *Controller) caughtUp(ctx context.Context) bool {
	if c.isCurrent() {
		return true
	}
	if c.ReadMetadata(ctx) != nil {
		return false
	}
	close(c.opt.Current)
	return true
}

func (c *Controller) isCurrent() bool {
	select {
	case <-c.opt.Current:
		return true
	default:
		return false
	}
}

// learnAddresses gives the transport the addresses that the other nodes have registered. A node that has moved waits
// until it has registered, because it may be a copy, and those addresses its original's (rule C4).
func (c *Controller) learnAddresses(img *metadata.Image) {
	c.leaveRemoved(img)
	now, err := c.opt.Registration()
	if err != nil || img.HasMoved(c.opt.Node, now.RaftAddr) {
		return
	}

	connectedAt := map[ident.NodeID]string{}
	for _, p := range c.opt.Transport.Peers() {
		if p.Up {
			connectedAt[p.Node] = p.Info.Addr
		}
	}
	for _, b := range img.JoinedBrokers() {
		hasMoved := connectedAt[b.Node] != "" && connectedAt[b.Node] != b.RaftAddr // it is about to register
		if b.Node != c.opt.Node && b.RaftAddr != "" && c.dialed[b.Node] != b.RaftAddr && !hasMoved {
			c.dialed[b.Node] = b.RaftAddr
			c.opt.Transport.SetPeer(b.Node, b.RaftAddr)
		}
	}
}

// leaveRemoved closes the connections with nodes that were removed from the cluster, and does not dial them any more,
// also if cluster.peers names them. Such a node may connect again with another data directory, to join once it is readmitted.
func (c *Controller) leaveRemoved(img *metadata.Image) {
	removed := img.RemovedNodes()
	for _, n := range removed {
		if !slices.Contains(c.left, n) && n != c.opt.Node {
			c.log.Info("node was removed from the cluster", "peer", int32(n))
			delete(c.dialed, n)
			c.opt.Transport.SetPeer(n, "")
		}
	}
	c.left = removed
}

// work runs the tasks of the controller that go on beside its passes.
type work struct {
	wake     chan struct{} // has room for one request for a pass
	tasks    sync.WaitGroup
	underway sync.Map // pieces of work that must not run twice at once, see begin
}

// ReconcileSoon asks for a pass over the replicas whose groups have changed in the Image.
func (w *work) ReconcileSoon() { task.Nudge(w.wake) }

// Wait returns when no work of the controller runs any more. The contexts of Run and RequestReplacement must have
// ended.
func (w *work) Wait() { w.tasks.Wait() }

// begin marks a piece of work as under way. It returns false if it is already.
func (w *work) begin(key string) bool {
	_, busy := w.underway.LoadOrStore(key, true)
	return !busy
}

func (w *work) end(key string) { w.underway.Delete(key) }
