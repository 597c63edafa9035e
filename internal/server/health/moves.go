package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
)

const (
	// metaGroup is the name of the metadata's Raft group.
	metaGroup = "__meta"
	// offsetsTopic and txnTopic begin the names of the coordinators' Raft groups.
	offsetsTopic = "__consumer_offsets-"
	txnTopic     = "__transaction_state-"
)

// moves returns the changes of replicas that have not ended, and the nodes that are being emptied.
func (v *View) moves() api.Moves {
	out := api.Moves{Moves: []api.MoveProgress{}, Draining: []api.Draining{}}
	transfers := map[string][]*api.Transfer{}
	for i, t := range v.Transfers {
		transfers[t.RaftGroup] = append(transfers[t.RaftGroup], &v.Transfers[i])
	}
	for _, p := range v.groups {
		if p.Move != nil {
			out.Moves = append(out.Moves, v.moveOf(p, transfers[p.RaftGroup]))
		}
	}
	for _, n := range v.Cluster.Nodes {
		if n.Draining {
			out.Draining = append(out.Draining, v.draining(n.ID))
		}
	}
	return out
}

// markDrained marks the draining nodes that are empty.
func (v *View) markDrained() {
	for i := range v.Nodes {
		v.Nodes[i].Drained = slices.ContainsFunc(v.Moves.Draining, func(d api.Draining) bool {
			return d.Node == v.Nodes[i].Node && d.Replicas+d.Leaders == 0
		})
	}
}

// moveOf returns the progress of a partition that moves. The transfers are those of this partition.
func (v *View) moveOf(p *api.Partition, transfers []*api.Transfer) api.MoveProgress {
	size := v.sizeOf(p)
	topic, _ := cutPartition(p.RaftGroup)
	m := api.MoveProgress{
		RaftGroup: p.RaftGroup, RaftGroupID: p.RaftGroupID, Topic: topic, From: assignedNodes(p),
		FromWitness: witnessNode(p), Reason: p.Move.Reason,
	}
	m.To, m.ToWitness = target(p)

	var away, stalled, receiving []int32
	takes := func(node int32) bool {
		switch {
		case v.isDown(node):
			away = append(away, node)
		case v.model.Condition(ident.NodeID(node)) == availability.Stalled:
			stalled = append(stalled, node)
		default:
			return true
		}
		return false
	}
	for _, node := range m.To {
		if slices.Contains(m.From, node) {
			continue
		}
		done, rate := v.received(p, node, size, transfers)
		m.BytesTotal += size
		m.BytesDone += done
		m.BytesPerSecond += rate
		if takes(node) && (rate > 0 || done < size) {
			receiving = append(receiving, node)
		}
	}
	if getsNewWitness(&m) {
		takes(m.ToWitness)
		addWitnessTransfer(&m, transfers)
	}

	at, short := v.missingQuorums[p.RaftGroup]
	switch {
	case p.Move.Cancelled:
		m.State = api.MoveCancelling
		m.WaitsFor = fmt.Sprintf("%s discards its new replicas", p.RaftGroup)
	case p.Move.Begun:
		m.State = api.MoveUnderWay
		m.WaitsFor, m.Stalled = v.nextEvent(p, &m, receiving)
	default:
		m.State = api.MoveWaiting
		m.WaitsFor = fmt.Sprintf("%s waits for its turn to move", p.RaftGroup)
	}
	switch {
	case v.waitsForAcceptedLoss(p, &m):
		m.WaitsFor, m.Stalled = p.RaftGroup+" keeps its replicas until its loss of writes is accepted", true
	case short:
		m.WaitsFor, m.Stalled = v.missingQuorumText(at), true
	case len(away) > 0 && !p.Move.Cancelled:
		m.WaitsFor, m.Stalled = fmt.Sprintf("%s moves to %s, which does not answer", p.RaftGroup, nodesText(away)), true
	case len(stalled) > 0 && !p.Move.Cancelled:
		m.WaitsFor, m.Stalled = fmt.Sprintf("%s moves to %s, which has stalled", p.RaftGroup, nodesText(stalled)), true
	}
	return m
}

// addWitnessTransfer counts the newest records, which a new witness gets. Only their transfer knows their size.
func addWitnessTransfer(m *api.MoveProgress, transfers []*api.Transfer) {
	for _, t := range transfers {
		if t.Target == m.ToWitness {
			m.BytesDone += int64(t.BytesDone)
			m.BytesTotal += int64(t.BytesTotal)
			m.BytesPerSecond += t.BytesPerSecond
		}
	}
}

// nextEvent says what a move that has begun waits for, and whether that needs the operator.
func (v *View) nextEvent(p *api.Partition, m *api.MoveProgress, receiving []int32) (text string, stalled bool) {
	backfill, backfillStalls := v.awaitedBackfill(p, m)
	witness, witnessStalls := v.awaitedWitness(m)
	switch {
	case backfillStalls:
		return backfill, true
	case witnessStalls:
		return witness, true
	case len(receiving) == 1:
		return fmt.Sprintf("%s receives %s", nodesText(receiving), p.RaftGroup), false
	case len(receiving) > 1:
		return fmt.Sprintf("%s receive %s", nodesText(receiving), p.RaftGroup), false
	}
	return cmp.Or(backfill, witness, fmt.Sprintf("the replicas of %s change places", p.RaftGroup)), false
}

// assignedNodes returns the nodes of the partition's voters but the witness, the preferred leader first.
func assignedNodes(p *api.Partition) []int32 {
	nodes := []int32{}
	for _, r := range p.Replicas {
		if votes(r) && !r.Witness {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// voters returns the number of the partition's voters.
func voters(p *api.Partition) (n int) {
	for _, r := range p.Replicas {
		if !r.Joining && !r.Learner {
			n++
		}
	}
	return n
}

// replicas returns the replication factor of a partition: its voters without the witness.
func replicas(p *api.Partition) int { return len(assignedNodes(p)) }

// sizeOf returns the bytes of a partition on the replica that has the most.
func (v *View) sizeOf(p *api.Partition) (size int64) {
	if l, ok := v.led[p.RaftGroup]; ok {
		size = l.SizeBytes
	}
	for _, r := range p.Replicas {
		if row := v.rows[r.ReplicaID]; row != nil {
			size = max(size, row.SizeBytes)
		}
	}
	return size
}

// received returns how many of the partition's bytes its new replica on the node has, and how many it gets a second.
func (v *View) received(p *api.Partition, node int32, size int64, transfers []*api.Transfer) (int64, float64) {
	for _, t := range transfers {
		if t.Target == node {
			return min(size, int64(t.BytesDone)), t.BytesPerSecond
		}
	}
	for _, r := range p.Replicas {
		row := v.rows[r.ReplicaID]
		if row == nil || r.Node != node || row.State != stateRunning {
			continue
		}
		if r.Witness { // it has the log, and backfills the rest
			return min(size, row.SizeBytes), 0
		}
		if progress, known := v.progress[r.ReplicaID]; known || row.Role != "learner" {
			return max(0, size-progress.LagBytes), 0
		}
	}
	return 0, 0
}

// draining returns the replicas and leaderships that a node still has, without its replica of the metadata.
func (v *View) draining(node int32) api.Draining {
	out := api.Draining{Node: node, Blocked: []api.Blocked{}}
	for group, l := range v.led {
		if l.node == node && group != metaGroup {
			out.Leaders++
		}
	}
	for _, p := range v.groups {
		if p.RaftGroup == metaGroup ||
			!slices.ContainsFunc(p.Replicas, func(r api.PartitionReplica) bool { return r.Node == node }) {
			continue
		}
		out.Replicas++
		if reason := v.staysOn(p); reason != "" {
			out.Blocked = append(out.Blocked, api.Blocked{RaftGroup: p.RaftGroup, Reason: reason})
		}
	}
	return out
}

// staysOn returns the reason why a partition cannot leave a draining node, "" if it can.
func (v *View) staysOn(p *api.Partition) string {
	if at, short := v.missingQuorums[p.RaftGroup]; short {
		return v.missingQuorumText(at)
	}
	others := 0
	for _, n := range v.Cluster.Nodes {
		if !n.Draining && !v.isDown(n.ID) {
			others++
		}
	}
	if strings.HasPrefix(p.RaftGroup, offsetsTopic) || strings.HasPrefix(p.RaftGroup, txnTopic) {
		return "" // the cluster gives it fewer replicas if there are too few nodes
	}
	if want := replicas(p); p.Move == nil && want > others {
		return fmt.Sprintf("%s has %s, and only %s can have one: add a node, or lower the replication factor",
			p.RaftGroup,
			count(want, "replica"), count(others, "other node"))
	}
	return ""
}

// moveProblems reports draining nodes and moves. Those that wait for the operator are warnings. A Raft group without a
// majority is left out there, because it is a problem of its own.
func (v *View) moveProblems() (out []api.Problem) {
	var moving, stalled []string
	firstReason, known := "", map[string]bool{}
	stall := func(group, reason string) {
		if !v.lacksMajority(group) && !known[group] {
			known[group], stalled, firstReason = true, append(stalled, group), cmp.Or(firstReason, reason)
		}
	}
	for _, d := range v.Moves.Draining {
		p := finding.Draining.On(d.Node).With(d.Node).Textf("node %d is being drained: %s and %s are left", d.Node,
			count(d.Replicas, "replica"), count(d.Leaders, "leadership"))
		if d.Replicas+d.Leaders == 0 {
			p.Text = fmt.Sprintf("node %d is empty and gets no replicas", d.Node)
			p.Advice = fmt.Sprintf("'chronik cluster decommission %d' removes it; after 'chronik cluster drain %d "+
				"--cancel' it takes replicas again", d.Node, d.Node)
		}
		out = append(out, p)
		for _, b := range d.Blocked {
			stall(b.RaftGroup, b.Reason)
		}
	}

	left := int64(0)
	for _, m := range v.Moves.Moves {
		moving = append(moving, m.RaftGroup)
		left += m.BytesTotal - m.BytesDone
		if m.Stalled {
			stall(m.RaftGroup, m.WaitsFor)
		}
	}
	text := listed(moving, "with replicas that move")
	if left >= 1e6 {
		text += fmt.Sprintf("; %d MB are left", left/1e6)
	}
	return slices.Concat(out, ifAny(finding.Moving.In(moving...).Text(text)), ifAny(finding.Stalled.In(stalled...).
		Textf("%s with replicas that cannot move: %s", countPartitions(stalled), firstReason)))
}
