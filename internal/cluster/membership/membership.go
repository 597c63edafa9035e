// Package membership makes a node a member of its cluster, and ends it when it is none any more.
//
//	boot.go       founds a cluster, or waits for one
//	init.go       the operator's permission to found one
//	founders.go   which nodes would found a cluster on an empty disk
//	rejoin.go     how a new, wiped or restored node joins a running cluster
//	register.go   the node's addresses in the metadata
//	stored.go     the addresses of the other members at a start
//	hello.go      which nodes may connect, and the reasons why others may not
//	older.go      the refusal of nodes whose release is too old
//	memory.go     the durable memory of other data directories, which unmasks restored copies of disks
//	copies.go     tells a copy of a node from a node that has moved
//	moved.go      the wait of a cluster whose nodes all have new addresses
//	intruders.go  the copies that have tried to connect
//	fork.go       notes an older copy of a disk that has taken part
//	release.go    when the replicas here may take part in their groups
//	successor.go  another disk or process has taken this node's place
//	listeners.go  the addresses of its further listeners
//	seen.go       the nodes that clients see
//
// New replicas in the place of those on a dead node are work of package controller.
package membership

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// ErrRestored ends a node whose data directory is a restored copy.
var ErrRestored = errors.New("data directory is behind what its peers saw of it")

// ErrReturned ends a node whose replaced data directory has taken its place again. The node must start once more.
var ErrReturned = errors.New("the data directory has returned")

// Options of a Member. All are needed.
type Options struct {
	Node       ident.NodeID
	Config     *config.Config
	Log        *slog.Logger
	Jobs       *jobs.Runner
	DataDir    *identity.DataDir
	Memory     *Memory
	Losses     *losses.Notes
	Metadata   *metadata.Cache
	Features   *metadata.Features
	Host       *raftgroup.Host
	Transport  *transport.Transport
	Controller *controller.Controller
	// Current is closed once the Image has been as new as the cluster's.
	Current <-chan struct{}
	// MayMove spares the operator the confirmation of new addresses. FreeRaftPort is set if raft.listen had port 0.
	MayMove, FreeRaftPort bool
	// Phase receives the present step of the start.
	Phase func(string)
	// End ends the node with an error.
	End func(error)
	// Life ends with the node.
	Life context.Context
}

// Member is the node as a member of its cluster.
type Member struct {
	opt       Options
	boot      *bootstrapper
	gate      *releaseGate
	limits    sync.Map // Hello.MaxReplicas by node
	seen      *seenNodes
	older     olderPeers
	intruders *intruders
	move      moveState
	tasks     sync.WaitGroup
	// advertised is nil until Advertise.
	advertised atomic.Pointer[advertised]
}

// New returns a Member that does nothing before Join.
func New(opt Options) *Member {
	m := &Member{opt: opt, gate: newReleaseGate(opt.Node), seen: newSeenNodes(), intruders: newIntruders()}
	m.older.refusedAt = map[ident.NodeID]time.Time{}
	m.move.confirmed = make(chan struct{})
	m.boot = newBootstrapper(m)
	return m
}

// Join returns once the data directory is a member and its metadata replica exists.
func (m *Member) Join(ctx context.Context) error { return m.boot.becomeMember(ctx) }

// lookEvery is the time between two looks at the other nodes.
const lookEvery = time.Second

// Watch dials the members, records which are reached, and keeps the durable memory up to date, until ctx ends.
func (m *Member) Watch(ctx context.Context) {
	for range task.Every(ctx, lookEvery) {
		m.dialStoredAddresses()
		img := m.opt.Metadata.Image()
		m.seen.look(img.Brokers(), m.works)
		m.intruders.look(m.opt.Transport.Peers())
		m.opt.Memory.Forget(img)
		m.opt.Memory.saveIfDue()
	}
}

// Wait returns when the Member's tasks have ended. Options.Life must have ended.
func (m *Member) Wait() { m.tasks.Wait() }

// PeerUp handles a new connection with a node whose Hello was accepted.
func (m *Member) PeerUp(p transport.PeerInfo) {
	m.opt.Memory.Tracker.Confirm(p.DirectoryID, p.Run)
	m.gate.greet(p.Node)
	m.ReleaseAll()
	m.boot.changed.Notify()
}

// PeerDown handles the end of a connection.
func (m *Member) PeerDown(node ident.NodeID) {
	if m.opt.Host.Silent(node) {
		m.seen.endedSilent(node)
	}
}

// works reports whether a node can be reached and is not stalled.
func (m *Member) works(node ident.NodeID) bool {
	return m.opt.Controller.Alive(node) && m.opt.Host.Fitness(node) != raftgroup.Stalled
}

// ReachedLately reports whether a node works or did so a short time ago.
func (m *Member) ReachedLately(node ident.NodeID) bool {
	return !m.opt.Host.Silent(node) && m.seen.lately(node)
}

// AddMethods adds the methods that the Member answers.
func (m *Member) AddMethods(methods transport.Methods) {
	methodDirIDOf.Handle(methods, m.serveDirIDOf)
	methodInit.Handle(methods, m.boot.serveInit)
	methodPrepare.Handle(methods, m.boot.servePrepare)
	methodCommit.Handle(methods, m.boot.serveCommit)
	methodJoin.Handle(methods, m.serveJoin)
}
