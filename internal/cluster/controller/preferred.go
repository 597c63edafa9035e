package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

const (
	// preferredEvery is the time between two looks at the leaderships of a node that gives up all of them.
	preferredEvery = time.Second
	// returnEvery is the time between two rounds in which leaderships return to their preferred leaders. Every round
	// makes clients look for leaders, so there are few rounds: see roundSize.
	returnEvery  = 5 * time.Second
	returnLeast  = 50
	returnFirst  = 200
	returnRounds = 8
	// settleAfter is how long a node must be connected before leaderships return to it. After repeated outages it
	// waits longer: see Options.Flapping. So it does while clients may have its former IP address.
	settleAfter = 5 * time.Second
	// handOversAtOnce bounds the leaderships that a node hands over at the same time. They share the syncs of the
	// disks, so a hundred take little longer than one. In small steps each of them would delay clients again: a produce
	// request with records for many partitions waits for those that are on their way.
	handOversAtOnce = 100
	// handOverMost is the time after which the next ones do not wait any longer for a leadership that has not moved.
	handOverMost = time.Second
)

// handOver is the leadership of one group, and the follower that shall get it.
type handOver struct {
	replica *raftgroup.Replica
	term    ident.Term
	to      raftgroup.Follower
}

// leaderships hands over leaderships of groups.
type leaderships struct {
	*view
	peers
	renewing  func() map[ident.RaftGroupID]bool // Options.Renewing
	flapping  func(ident.NodeID) bool           // Options.Flapping
	moved     func(ident.NodeID) bool           // Transport.Moved
	replacing func() bool                       // many replacements are on their way
	// cutOff is Options.CutOff.
	cutOff func(ident.RaftGroupID, ident.NodeID) bool
}

// peers asks other nodes.
type peers interface {
	askPeers(ctx context.Context, method transport.Method[struct{}, []byte]) map[ident.NodeID]nodeSet
	askProgress(ctx context.Context, node ident.NodeID) progress
	electAt(ctx context.Context, leader ident.NodeID, groups []ident.RaftGroupID) elections
}

// followPreferred transfers leaderships of this node to the preferred leader of each group, the first node of
// Partition.ReplicaNodes that is not skipped. The metadata decides the order, and so how the leaderships are spread. If
// this node drains or is in maintenance, all leaderships go to the next voters that can lead.
//
// Leadership does not go back and forth with watchReach: the preferred leader must reach every member that this node
// reaches. Nor does it with a full disk: a node that refuses records gets no leadership. Nor with a
// node that does not reach the source of a mirror, or lacks the object store of a tiered topic.
//
// The balance can wait. No leadership returns while this node or the preferred leader is overloaded, or while many
// replicas are being replaced.
func (l *leaderships) followPreferred(ctx context.Context) {
	tried, size := leaders.HandOvers{}, 0
	var next time.Time // of the next look for the balance
	for range task.Every(ctx, preferredEvery) {
		img := l.metadata.Image()
		own := l.groups.Fitness(l.node)
		if own.Demoted() {
			continue // the Host hands over by itself
		}
		leave := own == raftgroup.Maintenance
		if !leave && (time.Now().Before(next) || !l.mayBalance()) {
			continue
		}
		next = time.Now().Add(2 * l.PauseLength())
		due := l.misplaced(ctx, img, leave)
		if len(due) == 0 {
			clear(tried)
			size = 0
			continue
		}
		due = slices.DeleteFunc(due, func(h handOver) bool { return !tried.Due(h.replica.Group(), h.term) })
		if !leave {
			due = l.withoutBusy(ctx, due)
		}
		if len(due) == 0 {
			continue
		}
		if !leave {
			size = roundSize(size, len(due))
			due = due[:min(len(due), size)]
			next = time.Now().Add(returnEvery - preferredEvery/2)
		}
		l.log.Info("handing over leaderships", "groups", len(due), "all", leave)
		for batch := range slices.Chunk(due, handOversAtOnce) {
			for _, h := range batch {
				tried.Note(h.replica.Group(), h.term, h.to.Replica)
			}
			if moved := l.handOverBatch(ctx, batch); 2*moved < len(batch) {
				break // further ones would only wait behind these
			}
		}
	}
}

func (l *leaderships) mayBalance() bool {
	return !l.overloaded() && l.metadata.Image().ClusterSettings().BalanceLeaders && !l.replacing()
}

// roundSize returns how many of the due leaderships return in a round. last is the result for the round before, or 0.
// All return in about returnRounds rounds. The first ones are small, so a node that goes away again has got few.
func roundSize(last, due int) int {
	return max(returnLeast, last, min(due/returnRounds, max(returnFirst, 2*last)))
}

// withoutBusy leaves out the hand-overs to nodes that are overloaded.
func (l *leaderships) withoutBusy(ctx context.Context, due []handOver) []handOver {
	busy := nodeSet{}
	return slices.DeleteFunc(due, func(h handOver) bool {
		if _, asked := busy[h.to.Node]; !asked {
			soon, cancel := context.WithTimeout(ctx, reachEvery)
			defer cancel()
			busy[h.to.Node] = l.askProgress(soon, h.to.Node).Busy
		}
		return busy[h.to.Node]
	})
}

// drains reports whether a node is being emptied.
func drains(img *metadata.Image, node ident.NodeID) bool {
	b := img.Broker(node)
	return b != nil && b.Draining
}

// misplaced lists the leaderships that this node should hand over now. With leave these are all, also that of the
// metadata group, which otherwise has no preferred leader: each change of its leader interrupts the work on the
// cluster. Without leave, a partition stays while long jobs of a share group renew their locks in it.
func (l *leaderships) misplaced(ctx context.Context, img *metadata.Image, leave bool) []handOver {
	var led []*raftgroup.Replica
	renewing := l.renewing()
	for _, r := range l.groups.Replicas() {
		if !r.IsLeader() || (!leave && renewing[r.Group()]) {
			continue
		}
		p := img.Partition(r.Group())
		if p != nil && (leave || (p.Kind != ident.KindMetadata && l.hasBetterLeader(p))) {
			led = append(led, r)
		}
	}
	if len(led) == 0 {
		return nil
	}
	check := l.newFitness(ctx, img)
	var due []handOver
	for _, r := range led {
		st := r.Status()
		to := nextLeader(img.Partition(r.Group()), l.node, leave, l.skipped, func(id ident.ReplicaID) bool {
			f := followerOf(st, id)
			return f != nil && (leave || l.mayReturn(r.Group(), f.Node)) && check.unfit(st, *f) == ""
		})
		if to != 0 && st.Role == raftgroup.RoleLeader {
			due = append(due, handOver{replica: r, term: st.Term, to: *followerOf(st, to)})
		}
	}
	return due
}

// hasBetterLeader reports whether another node should lead the group, if it can.
func (l *leaderships) hasBetterLeader(p *metadata.Partition) bool {
	return nextLeader(p, l.node, false, l.skipped, func(ident.ReplicaID) bool { return true }) != 0
}

// mayReturn reports whether a node may get the leadership of a group back.
func (l *leaderships) mayReturn(group ident.RaftGroupID, node ident.NodeID) bool {
	return l.away.connectedFor(node) >= settleAfter && !l.flapping(node) && !l.moved(node) && !l.cutOff(group, node)
}

// preferredLeader returns the node that should lead the group.
func preferredLeader(p *metadata.Partition) ident.NodeID {
	for _, r := range p.Replicas {
		if r.Voter() {
			return r.Node
		}
	}
	return 0
}

// isIncompleteOn reports whether the replica of a group on a node backfills old records, so that it shall not lead.
func isIncompleteOn(p *metadata.Partition, node ident.NodeID) bool {
	r := p.OnNode(node)
	return r != nil && r.Incomplete
}

// firstToLead returns the first of the nodes that is not skipped, and has no incomplete replica of the group.
func (v *view) firstToLead(p *metadata.Partition, nodes []ident.NodeID) ident.NodeID {
	return v.firstOf(slices.DeleteFunc(slices.Clone(nodes), func(n ident.NodeID) bool { return isIncompleteOn(p, n) }))
}

// nextLeader returns the voter that should lead the group in place of the one on node, 0 if there is none. Only the
// preferred leader is better than the present one, or the next voter if that one is incomplete or its node is skipped.
// No voter is better while the group moves: its preferred leader may be the one that leaves, and may just have handed
// over for that. With leave, any complete voter is better, the first of successors most.
func nextLeader(
	p *metadata.Partition, node ident.NodeID, leave bool, skipped func(ident.NodeID) bool,
	canLead func(ident.ReplicaID) bool,
) ident.ReplicaID {
	if !leave && p.Move != nil && p.Move.Begun {
		return 0
	}
	voters := p.Replicas
	if leave {
		voters = successors(p)
	}
	for _, r := range voters {
		switch {
		case !r.Voter() || (r.Node != node && (r.Incomplete || r.Witness || skipped(r.Node))):
			continue
		case r.Node != node && !r.Lost && canLead(r.ID):
			return r.ID
		case !leave:
			return 0
		}
	}
	return 0
}

// successors returns the group's replicas in the order in which they shall lead after its move, those that leave last.
func successors(p *metadata.Partition) []metadata.Replica {
	place := func(r metadata.Replica) int {
		if i := slices.Index(p.TargetNodes(), r.Node); i >= 0 {
			return i
		}
		return len(p.TargetNodes())
	}
	return slices.SortedStableFunc(slices.Values(p.Replicas), func(a, b metadata.Replica) int {
		return cmp.Compare(place(a), place(b))
	})
}

func followerOf(st raftgroup.Status, id ident.ReplicaID) *raftgroup.Follower {
	if i := slices.IndexFunc(st.Followers, func(f raftgroup.Follower) bool { return f.Replica == id }); i >= 0 {
		return &st.Followers[i]
	}
	return nil
}

// fitness has this node's knowledge of the others when it hands over leaderships.
type fitness struct {
	img     *metadata.Image
	skipped func(ident.NodeID) bool
	of      func(ident.NodeID) raftgroup.Fitness
	// mine are the nodes that this node reaches, theirs those that each node reaches that serves clients.
	mine   nodeSet
	theirs map[ident.NodeID]nodeSet
}

func (l *leaderships) newFitness(ctx context.Context, img *metadata.Image) fitness {
	return fitness{
		img: img, skipped: l.skipped, of: l.groups.Fitness,
		mine: setOf(l.Reached()), theirs: l.askPeers(ctx, methodServing),
	}
}

// unfit returns why a follower cannot take over the leadership now, "" if it can.
func (k fitness) unfit(st raftgroup.Status, f raftgroup.Follower) string {
	switch why := leaders.Hindrance(f); {
	case why != "":
		return why
	case k.of(f.Node) != raftgroup.Fit:
		return whyUnfit(k.img, f.Node, k.of(f.Node))
	case k.theirs[f.Node] == nil:
		return fmt.Sprintf("node %d does not serve clients yet", f.Node)
	}
	for _, m := range st.Members {
		if k.mine[m.Node] && !k.theirs[f.Node][m.Node] {
			return fmt.Sprintf("node %d does not reach node %d", f.Node, m.Node)
		}
	}
	return ""
}

// readySoon reports whether an unfit follower is probably fit in a moment: its node has just started, or the leader is
// comparing their logs.
func (k fitness) readySoon(f raftgroup.Follower) bool {
	return f.Alive && (f.State == "StateProbe" || k.theirs[f.Node] == nil)
}

// handOverBatch transfers leaderships at the same time, and returns how many have moved within handOverMost.
func (l *leaderships) handOverBatch(ctx context.Context, batch []handOver) (moved int) {
	if ctx.Err() != nil {
		return 0
	}
	for _, h := range batch {
		h.replica.TransferLeadership(h.to.Replica)
	}
	return l.awaitMoved(ctx, batch, handOverMost)
}

// awaitMoved returns how many groups have a new leader, as soon as all have one or the time is up.
func (l *leaderships) awaitMoved(ctx context.Context, batch []handOver, limit time.Duration) int {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	left := slices.Clone(batch)
	_ = task.Await(ctx, l.leaders.Changed, func() bool { // left has the outcome
		left = slices.DeleteFunc(left, func(h handOver) bool {
			now := l.leaders.Get(h.replica.Group())
			return now.Node != 0 && now.Term > h.term
		})
		return len(left) == 0
	})
	return len(batch) - len(left)
}
