package mirror

import (
	"context"
	"errors"
	"slices"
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
	// cutOffFor is how long such a node does not get the leaderships back after its last question.
	cutOffFor = 2 * time.Minute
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

// watchReach hands over the partitions whose source this node has not reached for a while. It goes on asking the
// other nodes until it reaches the source again, so that the leaderships stay away.
func (l *link) watchReach(ctx context.Context) {
	onlyOthers := map[string]bool{} // the addresses that other nodes reach, and this one does not
	for range task.Every(ctx, cutOffAfter/3) {
		all := l.unreached()
		for addr := range onlyOthers {
			if _, leads := all[addr]; !leads && l.reach(ctx, addr) != nil {
				all[addr] = nil
			}
		}
		clear(onlyOthers)
		for addr, groups := range all {
			if reaching := l.nodesThatReach(ctx, addr); len(reaching) > 0 {
				onlyOthers[addr] = true
				l.handOver(addr, groups, reaching)
			}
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
		case f.fetcher != nil && f.fetcher.failure.lasts(cutOffAfter):
			all[f.fetcher.addr] = append(all[f.fetcher.addr], group)
		case f.fetcher == nil && f.active() && l.layout.lasts(cutOffAfter):
			all[""] = append(all[""], group)
		}
	}
	return all
}

// nodesThatReach asks the other nodes to connect to an address, and returns those that can.
func (l *link) nodesThatReach(ctx context.Context, addr string) (reaching []ident.NodeID) {
	others := slices.DeleteFunc(peers.Nodes(l.opt.Metadata.Image(), l.opt.Node), func(node ident.NodeID) bool {
		return node == l.opt.Node
	})
	errs := peers.Each(others, func(node ident.NodeID) error {
		_, err := methodReach.Call(ctx, l.opt.Peers.Within(askTimeout), node, reachRequest{l.name, addr})
		return err
	})
	for i, err := range errs {
		if err == nil {
			reaching = append(reaching, others[i])
		}
	}
	return reaching
}

func (l *link) handOver(addr string, groups []ident.GroupID, reaching []ident.NodeID) {
	img := l.opt.Metadata.Image()
	moved := 0
	for _, group := range groups {
		if r, to := l.opt.Host.Replica(group), voterOn(img.Partition(group), reaching); r != nil && to != 0 {
			r.TransferLeadership(to)
			moved++
		}
	}
	if moved > 0 {
		l.log.Warn("handing over leaderships: other nodes reach the source", "groups", moved, "addr", addr)
	}
}

// voterOn returns the first voter of a group on one of the nodes; 0 if there is none.
func voterOn(mp *metadata.Partition, nodes []ident.NodeID) ident.ReplicaID {
	if mp == nil {
		return 0
	}
	for _, r := range mp.Replicas {
		if r.Voter() && !r.Lost && slices.Contains(nodes, r.Node) {
			return r.ID
		}
	}
	return 0
}
