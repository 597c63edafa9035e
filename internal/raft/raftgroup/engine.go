package raftgroup

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/flow"
	"chronik/internal/raft/raftgroup/liveness"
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
	flow     *flow.Controller
	// monitor knows the connected peers, ticking the replicas that are not idle.
	monitor  *liveness.Monitor
	ticking  sched.TickSet
	slots    *sched.Slots
	catchUps catchUpTurns
	// replicas is the number of replicas on this node.
	replicas atomic.Int64
	started  time.Time
	dirs     *checkpoint.Root
	ctx      context.Context // ends when Host.Stop has begun to close replicas
	cancel   context.CancelFunc
}

// slowInterval is the interval of slow ticks: see slowTick.
const slowInterval = liveness.ReportInterval

// ticksIn returns the number of whole ticks in a time.
func (o *Options) ticksIn(d time.Duration) int { return int(d / o.HeartbeatInterval) }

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
