package mirror

import (
	"context"
	"errors"
	"time"

	"chronik/internal/ident"
	"chronik/internal/metadata"
	"chronik/internal/peers"
	"chronik/internal/task"
	"chronik/internal/transport"
)

// This file hands leaderships over if this node does not reach the source and another one does.

const (
	// cutOffAfter is how long a node fails to reach a broker before it asks the others.
	cutOffAfter = 15 * time.Second
	// cutOffFor is how long such a node does not get the leaderships back.
	cutOffFor = 5 * time.Minute
)

// methodReach asks a node whether it reaches the source. The asking node does not.
const methodReach transport.Method[reachRequest, struct{}] = "mirror.reach"

type reachRequest struct {
	Mirror string `json:"mirror"`
	// Addr is that of a broker; empty: any.
	Addr string `json:"addr,omitempty"`
}

func (m *Mirrors) serveReach(ctx context.Context, from transport.PeerInfo, req reachRequest) (struct{}, error) {
	l := m.link(req.Mirror)
	if l == nil {
		return struct{}{}, errors.New("the mirror has not started here")
	}
	if err := l.reach(ctx, req.Addr); err != nil {
		return struct{}{}, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cutOff[from.Node] = time.Now()
	return struct{}{}, nil
}

func (l *link) reach(ctx context.Context, addr string) error {
	if addr == "" {
		_, err := l.src.Layout(ctx, []string{})
		return err
	}
	conn, err := l.src.Dial(ctx, addr)
	if err == nil {
		_ = conn.Close() // it has answered
	}
	return err
}

// CutOff reports whether a node should not lead a group, because it does not reach the source of the group's mirror.
func (m *Mirrors) CutOff(group ident.GroupID, node ident.NodeID) bool {
	for _, l := range m.allLinks() {
		l.mu.Lock()
		f, asked := l.followers[group], l.cutOff[node]
		cutOff := f != nil && f.active() && time.Since(asked) < cutOffFor
		l.mu.Unlock()
		if cutOff {
			return true
		}
	}
	return false
}

// watchReach hands over the partitions whose source this node has not reached for a while.
func (l *link) watchReach(ctx context.Context) {
	for range task.Every(ctx, cutOffAfter/3) {
		for addr, groups := range l.unreached() {
			l.handOver(ctx, addr, groups)
		}
	}
}

// unreached returns the groups by the address that does not answer; by "" if no broker names their leaders.
func (l *link) unreached() map[string][]ident.GroupID {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string][]ident.GroupID{}
	for group, f := range l.followers {
		switch {
		case f.lane != nil && f.lane.failure.lasts(cutOffAfter):
			all[f.lane.addr] = append(all[f.lane.addr], group)
		case f.lane == nil && f.active() && l.layout.lasts(cutOffAfter):
			all[""] = append(all[""], group)
		}
	}
	return all
}

func (l *link) handOver(ctx context.Context, addr string, groups []ident.GroupID) {
	img := l.opt.Metadata.Image()
	nodes := peers.Nodes(img, l.opt.Node)
	reaches := map[ident.NodeID]bool{}
	for i, ok := range peers.Each(nodes, func(node ident.NodeID) bool {
		if node == l.opt.Node {
			return false
		}
		_, err := methodReach.Call(ctx, l.opt.Peers.Within(askTimeout), node, reachRequest{l.name, addr})
		return err == nil
	}) {
		reaches[nodes[i]] = ok
	}
	moved := 0
	for _, group := range groups {
		if r, to := l.opt.Host.Replica(group), voterOn(img.Partition(group), reaches); r != nil && to != 0 {
			r.TransferLeadership(to)
			moved++
		}
	}
	if moved > 0 {
		l.log.Warn("handing over leaderships: other nodes reach the source", "groups", moved, "addr", addr)
	}
}

// voterOn returns the first voter of a group on one of the nodes; 0 if there is none.
func voterOn(mp *metadata.Partition, nodes map[ident.NodeID]bool) ident.ReplicaID {
	if mp == nil {
		return 0
	}
	for _, r := range mp.Replicas {
		if r.Voter() && !r.Lost && nodes[r.Node] {
			return r.ID
		}
	}
	return 0
}
