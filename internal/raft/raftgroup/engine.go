package raftgroup

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
)

// engine is the part that all replicas of a node share. A replica knows its engine, and only Host knows the replicas.
type engine struct {
	opt    Options
	log    *slog.Logger
	choose Chooser // Host.mu guards it until the first replica is opened
	raft   *sched.Pool[raftTurn]
	apply  *sched.Pool[applyTurn]
	bg     *sched.Background // writes checkpoints
	pins   *sched.Background // opens checkpoints to offer them; never waits behind a write
	timers *sched.Timers
	timing timings
	// endpoint is this node as the sender of frames.
	endpoint *raftwire.Endpoint
	memory   memoryUse
	// contacts holds the connected peers, ticking the replicas that are not idle.
	contacts *contacts
	ticking  sched.TickSet
	slots    *sched.Slots
	catchUps catchUpTurns
	// replicas is the number of replicas on this node.
	replicas atomic.Int64
	started  time.Time
	dirs     directories
	ctx      context.Context // ends when Host.Stop has begun to close replicas
	cancel   context.CancelFunc
}

// slowInterval is the interval of slow ticks: see slowTick.
const slowInterval = time.Second

// silence is how long a peer may be silent and still count as in contact. Two lost node heartbeats do not end contact.
// It is one tick shorter than an election timeout, and the followers wait that tick before they stand for election.
func (o *Options) silence() time.Duration {
	return max(o.ElectionTimeout-o.HeartbeatInterval, 3*o.HeartbeatInterval)
}

// ticksIn returns the number of whole ticks in a time.
func (o *Options) ticksIn(d time.Duration) int { return int(d / o.HeartbeatInterval) }

// reachable reports whether a node is this one or connected.
func (h *engine) reachable(node ident.NodeID) bool {
	return node == h.opt.Node || h.contacts.isConnected(node)
}

// isFull reports whether a node, this one or a connected one, refuses records because its disk is full.
func (h *engine) isFull(node ident.NodeID) bool {
	if node == h.opt.Node {
		return h.opt.RefusesRecords != nil && h.opt.RefusesRecords()
	}
	return h.contacts.isFull(node, h.opt.silence())
}

// logDamage returns the damage that the raftlog found in a replica's log, nil if there is none.
func (h *engine) logDamage(id ident.ReplicaID) error {
	if err := h.opt.Log.Damage(id); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

func (h *engine) onWork(w Work) {
	if h.opt.OnWork != nil {
		h.opt.OnWork(w)
	}
}
