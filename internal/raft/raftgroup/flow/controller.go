package flow

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"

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
	// Proposed counts from Propose until the entry is durable on this node. Callers wait beyond it [256 MiB].
	Proposed int64
	// Received counts from the arrival of a leader's entry until it is durable. Leaders are slowed before it is used
	// up. Beyond it, entries are dropped [256 MiB].
	Received int64
	// Sent counts entries on their way to followers. Further ones stay in the log [256 MiB].
	Sent int64
	// Applying counts committed entries until they are applied. Further ones stay in the log. A replica that waits for
	// disk space or a file does not count, because another one may have to apply the entry that frees space [128 MiB].
	Applying int64
}

// MemoryUse is the present use of Options.Memory.
type MemoryUse struct {
	Memory
	// HeldFollowers is the number of followers that get no entries until their nodes grant credit.
	HeldFollowers int
}

// Controller counts the entries of a node. It is safe for concurrent use.
type Controller struct {
	limits Memory
	// applyWorkers is the number of replicas that may apply at a time.
	applyWorkers int

	proposed, received atomic.Int64
	// proposedFreed is notified when proposed falls below its limit.
	proposedFreed task.Signal
	applying      quota
	windows       windows
}

// NewController returns a controller without peers. Limits that are zero get their defaults.
func NewController(limits Memory, applyWorkers int, endpoint *raftwire.Endpoint) *Controller {
	limits.Proposed = cmp.Or(limits.Proposed, 256<<20)
	limits.Received = cmp.Or(limits.Received, 256<<20)
	limits.Sent = cmp.Or(limits.Sent, 256<<20)
	limits.Applying = cmp.Or(limits.Applying, 128<<20)

	c := &Controller{limits: limits, applyWorkers: applyWorkers, applying: quota{limit: limits.Applying}}
	c.windows = windows{
		limits: limits, received: &c.received, endpoint: endpoint, byNode: make(map[ident.NodeID]*window),
	}
	return c
}

// Limits returns the limits, with their defaults.
func (c *Controller) Limits() Memory { return c.limits }

// Use returns the bytes of entries that are in memory.
func (c *Controller) Use() MemoryUse {
	u := MemoryUse{Memory: Memory{Proposed: c.proposed.Load(), Received: c.received.Load()}}
	u.Applying, _ = c.applying.state()
	u.Sent, u.HeldFollowers = c.windows.state()
	return u
}

// Tick must be called once in each heartbeat interval.
func (c *Controller) Tick() {
	c.applying.tick()
	c.windows.tick()
}

// Connect gives a peer its window.
func (c *Controller) Connect(node ident.NodeID) { c.windows.connect(node) }

// Disconnect lets all go on that wait for a peer. The transport drops what they send.
func (c *Controller) Disconnect(node ident.NodeID) { c.windows.disconnect(node) }

// HandleStatus takes a peer's CreditRequest or CreditGrant. It returns false for any other code.
func (c *Controller) HandleStatus(from ident.NodeID, it *raftwire.Item) bool {
	switch it.Code {
	case raftwire.CreditRequest:
		c.windows.onRequest(from, int64(it.Term))
	case raftwire.CreditGrant:
		c.windows.onGrant(from, int64(it.Term), int64(min(it.Index, maxWindow)))
	default:
		return false
	}
	return true
}

// AwaitAdmission waits until the node has memory for proposals, or ctx ends.
func (c *Controller) AwaitAdmission(ctx context.Context) error {
	full := func() bool { return c.proposed.Load() >= c.limits.Proposed }
	for full() {
		// The memory may have become free before the wait began.
		freed := c.proposedFreed.Wait()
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

// RefusesProposal reports whether the node has no memory for data. The margin is for all that AwaitAdmission has let go
// on at the same time.
func (c *Controller) RefusesProposal(data []byte) bool {
	return c.proposed.Load() > 2*c.limits.Proposed+raftwire.MaxEntry && len(data) > etcdraft.SmallEntry
}

// RefusesEntries reports whether the node has no memory for entries from a leader.
func (c *Controller) RefusesEntries(es []*pb.Entry) bool {
	return c.received.Load() > c.limits.Received && !etcdraft.IsSmall(es)
}

// Reserve counts bytes of proposed and of received entries until Release or ReleaseStored.
func (c *Controller) Reserve(proposed, received int64) {
	if proposed > 0 {
		c.proposed.Add(proposed)
	}
	if received > 0 {
		c.received.Add(received)
	}
}

// Release gives back bytes of proposed and of received entries, and tells those who wait for them.
func (c *Controller) Release(proposed, received int64) {
	if proposed > 0 {
		left := c.proposed.Add(-proposed)
		if limit := c.limits.Proposed; left < limit && left+proposed >= limit {
			c.proposedFreed.Notify()
		}
	}

	if received > 0 {
		c.received.Add(-received)
		c.windows.raiseGrants()
	}
}

// ReleaseStored is Release for entries that the raftlog is done with. Their rate decides how much credit peers get.
func (c *Controller) ReleaseStored(proposed, received int64) {
	c.windows.stored.Add(received)
	c.Release(proposed, received)
}

// AddApplying counts bytes of committed entries, or gives them back if n is negative. It returns the bytes in use.
func (c *Controller) AddApplying(n int64) int64 { return c.applying.add(n) }

// ampleMemory is the free memory for received entries from which they stay in their frames.
const ampleMemory = 96 << 20

// Detach copies the entries of an item that is a small part of its frame, because they would keep all of it in memory.
func (c *Controller) Detach(it *raftwire.Item, frameSize int) {
	if it.EntryBytes == 0 || it.EntryBytes >= frameSize/2 {
		return
	}

	// A node with ample memory saves the time: while nothing queues up, the entries of a frame leave together.
	if c.limits.Received-c.received.Load() >= ampleMemory && c.applying.free(false) > c.limits.Applying/2 {
		return
	}

	for _, e := range it.Message.GetEntries() {
		e.Data = slices.Clone(e.GetData())
	}
}
