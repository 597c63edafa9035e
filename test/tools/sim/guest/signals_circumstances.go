//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/server/admin"
	"chronik/test/lib/check/raftmsg"
)

// The README describes these circumstances.
const (
	fullDisks         = "full"
	smallDisks        = "small"
	longBackfills     = "long-backfill"
	missedCompactions = "compaction"
	maintenance       = "maintenance"
	drains            = "drain"
	restoredDisks     = "restore"
	lostDisks         = "lose"
	idlePartitions    = "idle"
	shortLogs         = "short-log"
)

var circumstanceNames = []string{
	fullDisks, smallDisks, longBackfills, missedCompactions, maintenance, drains, restoredDisks, lostDisks,
	idlePartitions, shortLogs,
}

const (
	// diskReserve is the free space below which a node refuses producers. Below half of it, it follows no leader.
	diskReserve = 2 * logFileBytes
	// followsFrom is the free space from which such a node follows again.
	followsFrom = diskReserve + diskReserve/8
	// spoiledHandovers is the most hand-overs that fail in one group during a drain.
	spoiledHandovers = 3
	// timeoutNow is Raft's number of the message that tells a successor to stand for election.
	timeoutNow = 14
)

// circumstances are what makes the answer of a signal difficult. They begin after the checks of a turn, so no signal is
// blamed for what came after its answer.
type circumstances struct {
	w     *world
	load  *lightLoad
	names []string

	// inMaintenance and drained are the nodes for which that was requested last, or nil.
	inMaintenance, drained *node
	// missed has, for each node, an index of the compacted topic after the last pass that ran without it.
	missed map[*node]ident.Index

	mu sync.Mutex
	// held has the transfers that stand still as those of huge files do, each with the time of its first request.
	held map[transfer]time.Time
	// shrinks has the free space that a node's disk gets at the first request of its backfill.
	shrinks map[*node]int64
	// spoiled counts the failed hand-overs of each group during this drain; nil: there is no drain.
	spoiled map[ident.RaftGroupID]int
	// muted has the time until which a leader's call for an election is lost.
	muted map[ident.ReplicaID]time.Time
}

// transfer stands for all requests of one method from one node.
type transfer struct {
	to     *node
	method string
}

func newCircumstances(w *world, load *lightLoad) *circumstances {
	c := &circumstances{
		w: w, load: load, names: w.opt.signals.circumstances, missed: map[*node]ident.Index{},
		held: map[transfer]time.Time{}, shrinks: map[*node]int64{}, muted: map[ident.ReplicaID]time.Time{},
	}
	if c.names == nil {
		rng := w.rand("circumstances")
		c.names = slices.DeleteFunc(slices.Clone(circumstanceNames), func(string) bool { return rng.IntN(5) >= 2 })
	}
	return c
}

func (c *circumstances) has(name string) bool { return slices.Contains(c.names, name) }

// beforeStart begins the circumstances that the node of a turn meets when it returns.
func (c *circumstances) beforeStart(t turn) {
	isNew := t.action == wipeDisk || t.action == loseDisk
	if c.has(missedCompactions) && !isNew {
		c.compactWithout(t.node)
	}
	if c.has(longBackfills) && isNew {
		c.hold(transfer{t.node, snapshot.MethodApplied})
	}
	if c.has(smallDisks) && isNew {
		c.shrink(t)
	}

	if !c.has(fullDisks) || t.rng.IntN(3) == 0 {
		return
	}
	for _, n := range c.w.nodes {
		if (n != t.node || !isNew) && t.rng.IntN(4) > 0 {
			c.fill(n, diskReserve*3/8+t.rng.Int64N(diskReserve*5/8))
		}
	}
}

// afterStart begins a maintenance or a drain. The cluster may refuse them.
func (c *circumstances) afterStart(t turn) {
	other := func() *node { return c.w.nodes[t.rng.IntN(len(c.w.nodes))] }
	if c.has(maintenance) && t.rng.IntN(2) == 0 && c.endMaintenance() == nil {
		c.inMaintenance = other()
		_ = c.setMaintenance(true)
	}
	if c.has(drains) && t.rng.IntN(2) == 0 && (c.drained == nil || c.setDrain(false) == nil) {
		c.mu.Lock()
		c.spoiled = map[ident.RaftGroupID]int{}
		c.mu.Unlock()

		c.w.count("fault drain", 1)
		c.drained = other()
		_ = c.setDrain(true)
	}
}

func (c *circumstances) fill(n *node, free int64) {
	c.w.say(fmt.Sprintf("the disk of node %d has %d free bytes", n.id, free))
	c.w.check.filled.Or(1 << n.id)
	n.disk.setRoom(free)
}

// shrink makes a new disk too small. The records are tiny beside the raftlog, so few random sizes have room for just
// some of them. That is why most disks get their size when the backfill begins.
func (c *circumstances) shrink(t turn) {
	if t.rng.IntN(4) == 0 {
		c.fill(t.node, 2*diskReserve+t.rng.Int64N(diskReserve))
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shrinks[t.node] = diskReserve - 4<<10 + t.rng.Int64N(8<<10)
}

// compactWithout compacts the topic while a node is down. The output does not reach that node afterwards.
func (c *circumstances) compactWithout(n *node) {
	err := c.load.write(3*time.Second, c.load.keyedRecords()...)
	if err == nil {
		err = c.w.compactKeys(context.Background())
	}
	c.w.say(fmt.Sprintf("compaction without node %d", n.id), "err", err)

	for _, other := range c.w.nodes {
		if r := other.replicaOf(keys, 0); r != nil {
			c.missed[n] = max(c.missed[n], r.Status().AppliedIndex)
		}
	}
	c.hold(transfer{n, snapshot.MethodNamedChunk})
}

// lacksOutput reports whether a node has yet to apply a compaction that it has missed.
func (c *circumstances) lacksOutput(n *node) bool {
	r := n.replicaOf(keys, 0)
	return r != nil && r.Status().AppliedIndex < c.missed[n]
}

// waitedForOutput returns for how long a node has asked in vain for the output of such a compaction.
func (c *circumstances) waitedForOutput(n *node) time.Duration {
	c.mu.Lock()
	since := c.held[transfer{n, snapshot.MethodNamedChunk}]
	c.mu.Unlock()
	if since.IsZero() || !c.lacksOutput(n) {
		return 0
	}
	return time.Since(since)
}

func (c *circumstances) hold(t transfer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held[t] = time.Time{}
}

// admit returns when a request between nodes may be served.
func (c *circumstances) admit(ctx context.Context, t transfer) error {
	for c.isHeld(t) {
		if !task.Sleep(ctx, 4*step) {
			return ctx.Err()
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if free := c.shrinks[t.to]; free > 0 && t.method == snapshot.MethodApplied {
		delete(c.shrinks, t.to)
		c.fill(t.to, free)
	}
	return nil
}

func (c *circumstances) isHeld(t transfer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	since, held := c.held[t]
	if held && since.IsZero() {
		c.held[t] = time.Now()
		c.w.count("transfers held at "+t.method, 1)
	}
	return held
}

func (c *circumstances) resumeTransfers() {
	c.w.say("the transfers go on")
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.held)
}

// repair ends all circumstances but a drain, which must end by itself.
func (c *circumstances) repair() error {
	c.mu.Lock()
	clear(c.held)
	clear(c.shrinks)
	c.mu.Unlock()

	for _, n := range c.w.nodes {
		n.disk.setRoom(0)
	}
	return c.endMaintenance()
}

func (c *circumstances) endMaintenance() (err error) {
	if c.inMaintenance != nil {
		err = c.setMaintenance(false)
	}
	if err == nil {
		c.inMaintenance = nil
	}
	return err
}

func (c *circumstances) setMaintenance(on bool) error {
	id := int32(c.inMaintenance.id)
	what := fmt.Sprintf("maintenance of node %d: %v", id, on)
	return c.request(what, func(ctx context.Context, p admin.Placement) error {
		_, err := p.SetMaintenance(ctx, id, !on, false)
		return err
	})
}

func (c *circumstances) setDrain(on bool) error {
	id := int32(c.drained.id)
	return c.request(fmt.Sprintf("drain of node %d: %v", id, on), func(ctx context.Context, p admin.Placement) error {
		_, err := p.Drain(ctx, id, !on, false)
		return err
	})
}

// request calls the first node that has the metadata.
func (c *circumstances) request(what string, call func(context.Context, admin.Placement) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()

	err := errors.New("no node has the metadata")
	for _, n := range c.w.nodes {
		if src := n.source(); src != nil && src.Cluster().Starting == "" {
			err = call(ctx, src.Placement)
			break
		}
	}
	c.w.say(what, "err", err)
	return err
}

// loses sees the messages of a frame before it is sent, and reports whether it is lost. During a drain, it makes leaders
// begin a hand-over just before they commit an entry, which may be the change of voters. That hand-over fails.
func (c *circumstances) loses(ms []raftmsg.Message) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range ms {
		if m.Kind == timeoutNow && time.Now().Before(c.muted[m.From]) {
			c.w.count("hand-overs that failed during a drain", 1)
			return true
		}
		if m.Kind == raftmsg.AppResp && c.spoiled != nil {
			go c.spoilHandover(m) // a Raft worker must not wait for a node that starts
		}
	}
	return false
}

func (c *circumstances) spoilHandover(ack raftmsg.Message) {
	leader := c.w.replicaByID(ack.To, nil)
	if leader == nil || leader.Spec().Kind == ident.KindMetadata {
		return
	}
	st := leader.Status()
	isPromotable := func(f raftgroup.Follower) bool { return f.Learner && f.KeepsUp() }
	if uint64(st.CommitIndex) >= ack.Index || !slices.ContainsFunc(st.Followers, isPromotable) {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.muted[ack.To]) || c.spoiled[st.Group] == spoiledHandovers || c.w.rand("spoil").IntN(2) == 0 {
		return
	}
	c.spoiled[st.Group]++
	c.muted[ack.To] = time.Now().Add(c.w.nodes[0].cfg.Raft.ElectionTimeout + 2*step)
	leader.TransferLeadership(0)
}
