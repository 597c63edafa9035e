// Package gossip sends the other nodes the leaderships of this one, the voters that are not in sync there, and the
// position up to which its raftlog is durable. Changes of leaderships are sent at once. Complete lists follow from time
// to time, so a lost message does no lasting harm.
//
// These lists are what limits the size of a cluster first, and no setting changes that. Calculated from the design, a
// node receives 20,000 entries a second with 50 nodes and 100,000 partitions, and 400,000 with 1,000 nodes and a
// million partitions. For comparison, it exchanges 490 and 10,000 heartbeats a second, and a metadata response for all
// topics has 4 MB and 42 MB.
package gossip

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/leaders"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
)

// The first byte of control frames that do not belong to a Raft group (see raftgroup.IsFrame).
const (
	frameLeaders = 'L' // a frame of leaders.Table
	frameLSN     = 'D' // 8 bytes: the sender's durable LSN
	frameLagging = 'S' // a frame of leaders.Lagging
)

// Options of a Gossip. All are needed.
type Options struct {
	Node       ident.NodeID
	Leaders    *leaders.Table
	Lagging    *leaders.Lagging
	Raftlog    *raftlog.Log
	Transport  *transport.Transport
	Controller *controller.Controller
	// Saw records the position up to which the log of a peer's data directory is durable.
	Saw func(dirID ident.DirectoryID, lsn uint64)
}

// Gossip sends and receives these messages.
type Gossip struct {
	opt Options
	// These wake the goroutines that send the voters that are not in sync, and the changes of leaderships.
	lagChanged, leadersChanged chan struct{}
	// lagging is the last frame with those voters.
	lagging atomic.Pointer[[]byte]

	// mu is held while leaderships are read and sent, so that no older frame follows a newer one.
	mu sync.Mutex
	// listAt is the time of the next complete list of leaderships.
	listAt time.Time
}

// New returns a Gossip that sends nothing on its own before Run.
func New(opt Options) *Gossip {
	g := &Gossip{opt: opt, lagChanged: make(chan struct{}, 1), leadersChanged: make(chan struct{}, 1)}
	g.lagging.Store(new(leaders.EncodeVoters(nil)))
	return g
}

// send sends a control frame to peers. It returns false if one of them will not get it.
func (g *Gossip) send(nodes []ident.NodeID, kind byte, body []byte) bool {
	sent := true
	for _, node := range nodes {
		sent = g.opt.Transport.Send(node, transport.Control, []byte{kind}, body) && sent
	}
	return sent
}

// peers returns the connected nodes.
func (g *Gossip) peers() []ident.NodeID { return g.opt.Controller.Reached()[1:] }

// sendLeaders sends a frame of leaderships. If it is lost, the next complete list comes soon. mu is held.
func (g *Gossip) sendLeaders(nodes []ident.NodeID, body []byte) {
	if body != nil && !g.send(nodes, frameLeaders, body) {
		g.listAt = time.Time{}
	}
}

func (g *Gossip) sendLSN(nodes []ident.NodeID) {
	g.send(nodes, frameLSN, binary.BigEndian.AppendUint64(nil, g.opt.Raftlog.DurableLSN()))
}

// Greet sends all leaderships of this node, the voters that lag there, and its durable LSN to a node that has
// connected.
func (g *Gossip) Greet(node ident.NodeID) {
	to := []ident.NodeID{node}
	g.send(to, frameLagging, *g.lagging.Load()) // first: a peer that learns of a leader knows then which followers lag
	g.mu.Lock()
	g.sendLeaders(to, g.opt.Leaders.All())
	g.mu.Unlock()
	g.sendLSN(to)
}

// IsFrame reports whether a control frame is from this package.
func IsFrame(frame []byte) bool {
	return len(frame) > 0 && slices.Contains([]byte{frameLeaders, frameLagging, frameLSN}, frame[0])
}

// Frame handles a frame of another node.
func (g *Gossip) Frame(from transport.PeerInfo, frame []byte) error {
	switch body := frame[1:]; frame[0] {
	case frameLeaders:
		return g.opt.Leaders.Merge(from.Node, body)
	case frameLagging:
		return g.opt.Lagging.Merge(from.Node, body)
	default:
		if len(body) != 8 {
			return fmt.Errorf("LSN frame of %d bytes", len(body))
		}
		g.opt.Saw(from.DirectoryID, binary.BigEndian.Uint64(body))
		return nil
	}
}

// LeaderChanged records and sends a change of the leader of a group here.
func (g *Gossip) LeaderChanged(group ident.RaftGroupID, leader ident.NodeID, term ident.Term, isMe bool) {
	if isMe {
		g.opt.Controller.BeginLeadership(group, g.opt.Leaders.Get(group).Term > 0, g.opt.Lagging.Has)
		g.LagChanged()
	}
	if g.opt.Leaders.Set(group, term, isMe) {
		task.Nudge(g.leadersChanged)
	}
	if isMe {
		g.opt.Controller.GroupChanged(group)
	} else {
		g.opt.Leaders.Observe(group, term, leader)
	}
	if group == ident.MetaRaftGroup {
		// with a leader of the metadata, the controller can learn whether the Image is current
		g.opt.Controller.ReconcileSoon()
	}
}

const (
	// gossipEvery is the time between two reports to the peers.
	gossipEvery   = time.Second
	lagSettleTime = 20 * time.Millisecond
	// changesEvery is the shortest time between two frames with changes of leaderships. Those in between share one.
	changesEvery = 5 * time.Millisecond
	// listEach is the time between two complete lists for each of their bytes, up to listMost.
	listEach = 500 * time.Microsecond
	listMost = 30 * time.Second
)

// LagChanged has the lagging voters sent soon.
func (g *Gossip) LagChanged() { task.Nudge(g.lagChanged) }

// Run sends until ctx ends. It should last while the groups stop, so that the peers hear of the last hand-overs.
func (g *Gossip) Run(ctx context.Context) {
	task.Run(ctx, g.sendChanges, g.sendLists, g.sendLagging)
}

// sendChanges sends the changes of leaderships.
func (g *Gossip) sendChanges(ctx context.Context) {
	for task.Sleep(ctx, changesEvery) {
		select {
		case <-ctx.Done():
		case <-g.leadersChanged:
		}
		g.mu.Lock()
		g.sendLeaders(g.peers(), g.opt.Leaders.Changes())
		g.mu.Unlock()
	}
}

// sendLists sends the durable LSN, and all leaderships when that is due.
func (g *Gossip) sendLists(ctx context.Context) {
	for range task.Every(ctx, gossipEvery) {
		g.mu.Lock()
		if !time.Now().Before(g.listAt) {
			list := g.opt.Leaders.All()
			g.listAt = time.Now().Add(min(time.Duration(len(list))*listEach, listMost))
			g.sendLeaders(g.peers(), list)
		}
		g.mu.Unlock()
		g.sendLSN(g.peers())
	}
}

// sendLagging sends the voters that are not in sync, and records them here: on a timer, and soon after a peer has gone
// away or this node has become a leader.
func (g *Gossip) sendLagging(ctx context.Context) {
	for {
		pause := g.opt.Controller.PauseLength()
		task.Sleep(ctx, pause)
		select {
		case <-ctx.Done():
			return
		case <-g.lagChanged:
			task.Sleep(ctx, lagSettleTime) // many groups change at once
		case <-time.After(gossipEvery - pause):
		}
		voters := g.opt.Controller.LookForLagging()
		g.opt.Lagging.Set(g.opt.Node, voters)
		body := leaders.EncodeVoters(voters)
		g.lagging.Store(&body)
		g.send(g.peers(), frameLagging, body)
	}
}
