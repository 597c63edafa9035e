package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/rebalance"
)

const (
	// racksEvery is the time between two looks at the racks of all groups.
	racksEvery = 10 * time.Second
	// spreadAtOnce bounds the stored moves that repair the spread. The later ones are planned when these end, so they
	// also use the nodes that join a new rack meanwhile.
	spreadAtOnce = 256
	// spreadAfter is how long all nodes must have been connected before replicas move for the spread. So nothing moves
	// during a rolling restart, or to the first of several new nodes alone.
	spreadAfter = time.Minute
	// swapAfter is the same for the votes in the metadata group. It is short, because they move no data, and a new
	// cluster begins with the votes on its lowest nodes.
	swapAfter = 5 * time.Second
	// swapTimeout is the time that Rebalance waits for votes that move.
	swapTimeout = 5 * time.Second
)

// racksDue reports whether the racks of all groups are to be looked at now.
func (m *mover) racksDue() bool {
	if !m.metadata.Image().ClusterSettings().BalanceRacks || time.Since(m.racksSeen) < racksEvery {
		return false
	}
	m.racksSeen = time.Now()
	return true
}

// rackMoves returns the next moves that repair the spread of partitions and coordinators.
func (s situation) rackMoves() []rebalance.Change {
	if !s.spread || s.unsettled(spreadAfter) != "" {
		return nil
	}
	stored, evacuating := s.storedMoves()
	if evacuating {
		return nil
	}
	return s.Spread(spreadAtOnce - stored)
}

// storedMoves counts the moves for the spread, and reports whether others empty a node. Those go first.
func (s situation) storedMoves() (forRacks int, evacuating bool) {
	for p := range s.Image.RaftGroups() {
		switch {
		case p.Move == nil:
		case p.Move.Reason == ReasonRacks:
			forRacks++
		case p.Move.Reason == ReasonDrain || p.Move.Reason == ReasonAway:
			evacuating = true
		}
	}
	return forRacks, evacuating
}

// metaSwap returns the next swap that repairs the spread of the metadata's voters, or nil.
func (s situation) metaSwap() *metadata.SwapMetaVoter {
	if !s.balanceRacks {
		return nil
	}
	swaps := s.MetaSwaps(s.metaLeader)
	if len(swaps) == 0 || s.unsettled(swapAfter) != "" {
		return nil
	}
	return swaps[0].Command(s.Image)
}

// unsettled returns why the nodes may not be those that the cluster will have, "" if there is no such reason. Moves for
// the spread would then be wasted. While racks are given to the nodes one by one, the first would get all partitions.
func (s situation) unsettled(connected time.Duration) string {
	for _, b := range s.Image.Brokers() {
		switch {
		case b.Draining:
		case b.Rack == "":
			return fmt.Sprintf("node %d has no node.rack", b.Node)
		case !s.Alive(b.Node) && s.away(b.Node) < goneAfter:
			return fmt.Sprintf("node %d is down", b.Node)
		case b.MaintenanceSince != 0:
			return fmt.Sprintf("node %d is in maintenance", b.Node)
		case s.Alive(b.Node) && s.connectedFor(b.Node) < connected:
			return fmt.Sprintf("node %d has only just connected", b.Node)
		}
	}
	return ""
}

// uselessForRacks reports whether a move for the spread that has not begun should be dropped, because the racks have
// changed or its target takes no replicas. It would take the place of a move that helps.
func (s situation) uselessForRacks(p *metadata.Partition) bool {
	if p.Move == nil || p.Move.Begun || p.Move.Reason != ReasonRacks {
		return false
	}
	crowding := func(nodes []ident.NodeID) int { return availability.Crowding(nodes, s.Image.RackOf) }
	refuses := func(n ident.NodeID) bool { return !s.Takes(n) }
	helps := crowding(p.TargetVoters()) < crowding(p.VoterNodes()) ||
		crowding(p.Move.Nodes) < crowding(p.ReplicaNodes())
	return !helps || slices.ContainsFunc(rebalance.Change{Partition: p, Nodes: p.Move.Nodes}.New(), refuses)
}

// RackSpread has the groups that are not spread over the racks as evenly as the nodes allow.
type RackSpread struct {
	Crowded []*metadata.Partition
	// Automatic is cluster.balance_racks.
	Automatic bool
	// Obstacle is why the automatic repair waits, "" if it is under way.
	Obstacle string
}

// RackSpread describes the spread. It is right on the leader of the metadata, whose mover repairs it.
func (c *Controller) RackSpread() RackSpread {
	return c.mover.situation(c.metadata.Image()).rackSpread()
}

func (s situation) rackSpread() RackSpread {
	out := RackSpread{Crowded: s.Crowded(), Automatic: s.balanceRacks}
	if len(out.Crowded) > 0 && !slices.ContainsFunc(out.Crowded, func(p *metadata.Partition) bool {
		return p.Move != nil
	}) {
		out.Obstacle = s.spreadObstacle()
	}
	return out
}

// spreadObstacle returns why no move for the spread is stored, "" if the next look will store one.
func (s situation) spreadObstacle() string {
	if why := s.unsettled(spreadAfter); why != "" {
		return why
	}
	if _, evacuating := s.storedMoves(); evacuating {
		return "a node is being drained"
	}
	limited := s.Image.LimitedReplicas()
	for _, b := range s.Image.Brokers() {
		switch condition := s.Cluster.Condition(b.Node); {
		case b.Draining:
		case condition == availability.Down:
			return fmt.Sprintf("node %d is down", b.Node)
		case condition == availability.Full:
			return fmt.Sprintf("the disk of node %d is full", b.Node)
		case condition != availability.Healthy:
			return fmt.Sprintf("node %d is degraded", b.Node)
		case s.Limit != nil && limited[b.Node] >= s.Limit(b.Node):
			return fmt.Sprintf("node %d has reached its limit of replicas", b.Node)
		}
	}
	return ""
}

// swap begins a swap of the metadata's voters. It reports false if the group has changed since it was planned.
func (p *planner) swap(ctx context.Context, cmd *metadata.SwapMetaVoter) (bool, error) {
	_, err := p.Submit(ctx, cmd)
	switch {
	case errors.Is(err, metadata.ErrStaleGeneration):
		return false, nil
	case err != nil:
		return false, err
	}
	p.log.Info("a vote in the metadata group moves to another rack", "replica", uint64(cmd.Dead), "to",
		uint64(cmd.With))
	return true, nil
}

// swapAll spreads the voters of the metadata, one swap after the other, and returns those that it has begun. The
// metadata stores only one swap, so those that do not begin within swapTimeout are left to the next call.
func (r *requests) swapAll(ctx context.Context) (begun []Move, _ error) {
	wait, cancel := context.WithTimeout(ctx, swapTimeout)
	defer cancel()
	for wait.Err() == nil {
		s := r.situation(r.metadata.Image())
		swaps := s.MetaSwaps(s.metaLeader)
		if len(swaps) == 0 {
			break
		}
		if accepted, err := r.swap(ctx, swaps[0].Command(s.Image)); !accepted {
			return begun, err
		}
		begun = append(begun, swapMove(s.Image, swaps[0]))

		_, _ = r.metadata.WaitUntil(wait, func(img *metadata.Image) bool { // a timeout ends the loop
			return img.Meta.Successor(swaps[0].Voter.ID) == nil
		})
	}
	return begun, nil
}

func swapMove(img *metadata.Image, sw rebalance.Swap) Move {
	return Move{Partition: img.Meta, Replica: sw.Voter.ID, From: sw.Voter.Node, To: sw.Learner.Node}
}
