package raftgroup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/flow"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftgroup/snapsend"
)

// engine is the part that all replicas of a node share. A replica knows its engine, and only Host knows the replicas.
type engine struct {
	opt            Options
	log            *slog.Logger
	choose         Chooser // Host.mu guards it until the first replica is opened
	raft           *sched.Pool[raftTurn]
	apply          *sched.Pool[applyTurn]
	checkpointPool *sched.Background // writes checkpoints
	pinPool        *sched.Background // opens checkpoints to offer them; never waits behind a write
	timers         *sched.Timers
	timing         timings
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

// logCorruption returns the corruption that the raftlog found in a replica's log, nil if there is none.
func (h *engine) logCorruption(id ident.ReplicaID) error {
	if err := h.opt.Log.Corruption(id); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

func (h *engine) onWork(w Work) {
	if h.opt.OnWork != nil {
		h.opt.OnWork(w)
	}
}

// Host drives all replicas of a node.
type Host struct {
	engine

	mu sync.RWMutex
	// byReplica holds every replica here. byGroup holds the newest of each group:
	// an older one may remain, quarantined, until it is removed.
	byReplica map[ident.ReplicaID]*Replica
	byGroup   map[ident.RaftGroupID]*Replica
	// changes counts the changes of byReplica. listed is the latest result of Replicas.
	changes  atomic.Uint64
	listed   atomic.Pointer[listing]
	stopping bool
	// leftAt is when leaveWhileDemoted last looked for leaderships. Only the ticker uses it.
	leftAt time.Time
	// posted has the events that postEvent has not delivered yet.
	posted sync.Map

	// sendQueue has the snapshots that wait for their turn.
	sendQueue *snapsend.Queue
	// stager works on the files of those that this node receives.
	stager *snaprecv.Stager

	loops sync.WaitGroup // the ticker, the raftlog's watcher
}

// Replica returns the group's replica here, nil if there is none.
func (h *Host) Replica(group ident.RaftGroupID) *Replica {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.byGroup[group]
}

func (h *Host) byID(id ident.ReplicaID) *Replica {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.byReplica[id]
}

// ByID returns a replica by its id, nil if it does not live here.
func (h *Host) ByID(id ident.ReplicaID) *Replica { return h.byID(id) }

// ReplicaCount returns the number of replicas here. Unlike Replicas, it is cheap while replicas come and go.
func (h *Host) ReplicaCount() int { return int(h.replicas.Load()) }

// listing is all replicas at one moment.
type listing struct {
	changes uint64 // as the Host's
	all     []*Replica
}

// Replicas returns all replicas here, by group and id. Callers share the slice and must not change it.
func (h *Host) Replicas() []*Replica {
	if l := h.listed.Load(); l != nil && l.changes == h.changes.Load() {
		return l.all
	}
	h.mu.RLock()
	changes := h.changes.Load()
	out := slices.AppendSeq(make([]*Replica, 0, len(h.byReplica)), maps.Values(h.byReplica))
	h.mu.RUnlock()
	slices.SortFunc(out, func(a, b *Replica) int {
		return cmp.Or(cmp.Compare(a.Group(), b.Group()), cmp.Compare(a.ID(), b.ID()))
	})
	h.listed.Store(&listing{changes, out})
	return out
}

// insert makes a replica known.
func (h *Host) insert(r *Replica) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopping {
		return ErrStopped
	}
	if h.byReplica[r.ID()] != nil {
		return fmt.Errorf("%w: replica %d of group %d", ErrExists, r.ID(), r.Group())
	}
	h.byReplica[r.ID()] = r
	h.changes.Add(1)
	h.replicas.Store(int64(len(h.byReplica)))
	old := h.byGroup[r.Group()]
	if old != nil { // any third replica of the group shares with old already
		old.sharesFiles.Store(true)
		r.sharesFiles.Store(true)
		r.earlier = append(slices.Clone(old.earlier), &old.shared)
	}
	if old == nil || old.ID() < r.ID() {
		h.byGroup[r.Group()] = r
	}
	return nil
}

// forget makes removed replicas unknown. If one was the newest of its group, the next older one takes its place.
func (h *Host) forget(gone []*Replica) {
	h.mu.Lock()
	defer h.mu.Unlock()
	left := map[ident.RaftGroupID][]*Replica{} // of the groups that had several
	for _, r := range gone {
		r.toRaft.ticker.Stop()
		delete(h.byReplica, r.ID())
		if h.byGroup[r.Group()] == r {
			delete(h.byGroup, r.Group())
		}
		if r.sharesFiles.Load() {
			left[r.Group()] = nil
		}
	}
	h.changes.Add(1)
	h.replicas.Store(int64(len(h.byReplica)))
	if len(left) == 0 {
		return
	}
	for _, o := range h.byReplica {
		if others, ok := left[o.Group()]; ok {
			left[o.Group()] = append(others, o)
		}
	}
	for group, rs := range left {
		for _, o := range rs {
			o.sharesFiles.Store(len(rs) > 1)
			if cur := h.byGroup[group]; cur == nil || cur.ID() < o.ID() {
				h.byGroup[group] = o
			}
		}
	}
}

// Timings returns a copy.
func (h *Host) Timings() Timings {
	t := &h.timing
	return Timings{
		Stall: t.stall.get(), ApplyQuiet: t.applyQuiet.get(), ApplyWriting: t.applyWriting.get(),
		Created: t.created.get(), CreatedBytes: t.createdBytes.Load(),
		Received: t.received.get(), Installed: t.installed.get(),
	}
}

// MemoryUse returns the bytes of entries that are in memory.
func (h *Host) MemoryUse() MemoryUse { return h.flow.Use() }

// AwaitAdmission waits until the node has memory for proposals, or ctx ends. Who can wait calls it before Propose,
// which never waits and returns ErrBusy far beyond the limit.
func (h *Host) AwaitAdmission(ctx context.Context) error { return h.flow.AwaitAdmission(ctx) }

// Fitness returns how well a node can lead, as far as this node knows.
func (h *Host) Fitness(node ident.NodeID) Fitness { return h.monitor.Fitness(node) }
