package raftgroup

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
)

// Memory has the bytes of entries that all groups of a node have in memory, as limits or as their use. A limit may be
// exceeded by one message of each worker or peer. Groups with Priority and small entries are not limited.
//
// Proposed and Received become free through the raftlog alone, Applying through the apply workers alone, and Sent
// through the network alone. None waits for a commit or for another one, so they cannot block each other.
type Memory struct {
	// Proposed counts from Propose until the entry is durable on this node. See Host.AwaitRoom [256 MiB].
	Proposed int64
	// Received counts from the arrival of a leader's entry until it is durable. Leaders are slowed before it is used up
	// (flow.go). Beyond it, entries are dropped [256 MiB].
	Received int64
	// Sent counts entries on their way to followers. Further ones stay in the log (pace.go) [256 MiB].
	Sent int64
	// Applying counts committed entries until they are applied. Further ones stay in the log. A replica that waits for
	// disk space or a file does not count, because another one may have to apply the entry that frees space [128 MiB].
	Applying int64
}

func (m *Memory) complete() {
	m.Proposed = cmp.Or(m.Proposed, 256<<20)
	m.Received = cmp.Or(m.Received, 256<<20)
	m.Sent = cmp.Or(m.Sent, 256<<20)
	m.Applying = cmp.Or(m.Applying, 128<<20)
}

// MemoryUse is the present use of Options.Memory.
type MemoryUse struct {
	Memory
	// HeldFollowers is the number of followers that get no entries until their nodes have room.
	HeldFollowers int
}

// memoryUse counts the entries of a node.
type memoryUse struct {
	proposed, received atomic.Int64
	// room is notified when proposed falls below its limit.
	room     task.Signal
	applying quota
	flow     flow
}

func (m *memoryUse) start(h *engine) {
	m.applying.limit = h.opt.Memory.Applying
	m.flow.h = h
	m.flow.windows = make(map[ident.NodeID]*window)
}

func (m *memoryUse) tick() {
	m.applying.tick()
	m.flow.tick()
}

// MemoryUse returns the bytes of entries that are in memory.
func (h *Host) MemoryUse() MemoryUse {
	u := MemoryUse{Memory: Memory{Proposed: h.memory.proposed.Load(), Received: h.memory.received.Load()}}
	u.Applying, _ = h.memory.applying.state()
	u.Sent, u.HeldFollowers = h.memory.flow.state()
	return u
}

// AwaitRoom waits until the node has memory for proposals, or ctx ends. Who can wait calls it before Propose, which
// never waits and returns ErrBusy far beyond the limit.
func (h *Host) AwaitRoom(ctx context.Context) error {
	full := func() bool { return h.memory.proposed.Load() >= h.opt.Memory.Proposed }
	for full() {
		freed := h.memory.room.Wait()
		if !full() {
			break
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// refusesProposal reports whether the node has no memory for data. The margin is for all that AwaitRoom has let go on
// at the same time.
func (r *shared) refusesProposal(data []byte) bool {
	return r.h.memory.proposed.Load() > 2*r.h.opt.Memory.Proposed+MaxEntry && !r.spec.Priority && len(data) > etcdraft.SmallEntry
}

// refusesItem reports whether the node has no memory for the entries of an item.
func (r *shared) refusesItem(it *raftwire.Item) bool {
	return r.h.memory.received.Load() > r.h.opt.Memory.Received && !r.spec.Priority && !etcdraft.IsSmall(it.Message.GetEntries())
}

// release gives back bytes of proposed and of received entries.
func (h *engine) release(proposed, received int64) {
	if proposed > 0 {
		left := h.memory.proposed.Add(-proposed)
		if limit := h.opt.Memory.Proposed; left < limit && left+proposed >= limit {
			h.memory.room.Notify()
		}
	}
	if received > 0 {
		h.memory.received.Add(-received)
		h.memory.flow.offer()
	}
}

// ampleRoom is the free memory for received entries from which they stay in their frames.
const ampleRoom = 96 << 20

// detach copies the entries of an item that is a small part of its frame, because they would keep all of it in memory.
// A node with ample room saves the time: while nothing queues up, the entries of a frame leave together.
func (h *engine) detach(it *raftwire.Item, frameSize int) {
	if it.EntryBytes == 0 || it.EntryBytes >= frameSize/2 {
		return
	}
	limits := &h.opt.Memory
	if limits.Received-h.memory.received.Load() >= ampleRoom && h.memory.applying.free(false) > limits.Applying/2 {
		return
	}
	for _, e := range it.Message.GetEntries() {
		e.Data = slices.Clone(e.GetData())
	}
}
