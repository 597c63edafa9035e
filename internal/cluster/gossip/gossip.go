// Package gossip sends the other nodes the leaderships of this one, the voters that are not in sync there, and the
// position up to which its raftlog is durable. Each message has all of it, so a lost one does no harm.
package gossip

import (
	"context"
	"encoding/binary"
	"fmt"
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

// laggingEntries is the generation of entries (membership.KnownEntries) of the first release that knows frameLagging.
const laggingEntries = 2

// Options of a Gossip. All are needed.
type Options struct {
	Node       ident.NodeID
	Leaders    *leaders.Table
	Lagging    *leaders.Lagging
	Raftlog    *raftlog.Log
	Transport  *transport.Transport
	Controller *controller.Controller
	// Applies reports whether a connected node applies this generation of entries.
	Applies func(node ident.NodeID, entries int) bool
	// Saw records the position up to which the log of a peer's data directory is durable.
	Saw func(dirID ident.DirectoryID, lsn uint64)
}

// Gossip sends and receives these messages.
type Gossip struct {
	opt Options
	// lagChanged wakes Run, which then sends the voters that are not in sync.
	lagChanged task.Signal
}

// New returns a Gossip that sends nothing on its own before Run.
func New(opt Options) *Gossip { return &Gossip{opt: opt} }

// broadcast sends a control frame to every connected peer.
func (g *Gossip) broadcast(kind byte, body []byte) {
	if body == nil {
		return
	}
	for _, p := range g.opt.Transport.Peers() {
		if p.Up {
			g.opt.Transport.Send(p.Node, transport.Control, []byte{kind}, body) // a lost frame is repeated by the timer
		}
	}
}

// sendLagging sends the voters that are not in sync to the peers, and records them here.
func (g *Gossip) sendLagging() {
	voters := g.opt.Controller.Lagging()
	g.opt.Lagging.Set(g.opt.Node, voters)
	body := leaders.EncodeVoters(voters)
	for _, p := range g.opt.Transport.Peers() {
		if p.Up && g.opt.Applies(p.Node, laggingEntries) {
			g.opt.Transport.Send(p.Node, transport.Control, []byte{frameLagging}, body)
		}
	}
}

// Send sends all leaderships of this node, the voters that lag there, and its durable LSN to the peers.
func (g *Gossip) Send() {
	g.sendLagging() // before the leaderships: a peer that learns of a leader knows then which followers lag
	g.broadcast(frameLeaders, g.opt.Leaders.All())
	g.broadcast(frameLSN, binary.BigEndian.AppendUint64(nil, g.opt.Raftlog.DurableLSN()))
}

// IsFrame reports whether a control frame is from this package.
func IsFrame(frame []byte) bool {
	return len(frame) > 0 && (frame[0] == frameLeaders || frame[0] == frameLagging || frame[0] == frameLSN)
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
		g.lagChanged.Notify()
	}
	delta := g.opt.Leaders.Set(group, term, isMe)
	if !isMe {
		g.opt.Leaders.Observe(group, term, leader)
	}
	g.broadcast(frameLeaders, delta)
	if isMe || group == ident.MetaRaftGroup {
		// with a leader of the metadata, the controller can learn whether the Image is current
		g.opt.Controller.ReconcileSoon()
	}
}

const (
	// gossipEvery is the time between two reports to the peers.
	gossipEvery   = time.Second
	lagSettleTime = 20 * time.Millisecond
)

// LagChanged has the lagging voters sent soon.
func (g *Gossip) LagChanged() { g.lagChanged.Notify() }

// Run sends everything to the peers on a timer until ctx ends. When a peer goes away or this node becomes a leader, it
// sends the lagging voters soon.
func (g *Gossip) Run(ctx context.Context) {
	t := time.NewTicker(gossipEvery)
	defer t.Stop()
	changed := g.lagChanged.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
			g.opt.Controller.Pause(ctx, lagSettleTime) // many groups change at once
			changed = g.lagChanged.Wait()
			g.opt.Controller.LookForLagging()
			g.sendLagging()
		case <-t.C:
			g.opt.Controller.LookForLagging()
			g.Send()
		}
	}
}
