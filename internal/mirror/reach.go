package mirror

import (
	"context"
	"errors"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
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
func (m *Mirrors) CutOff(group ident.RaftGroupID, node ident.NodeID) bool {
	for _, l := range m.allLinks() {
		l.mu.Lock()
		f, asked := l.partitions[group], l.cutOff[node]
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
	tried := map[ident.RaftGroupID]ident.ReplicaID{}
	for range task.Every(ctx, cutOffAfter/3) {
		all := l.unreached()
		if len(all) == 0 {
			clear(tried)
		}
		for addr := range onlyOthers {
			if _, leads := all[addr]; !leads && l.reach(ctx, addr) != nil {
				all[addr] = nil
			}
		}
		clear(onlyOthers)
		for addr, groups := range all {
			if reaching := l.nodesThatReach(ctx, addr); len(reaching) > 0 {
				onlyOthers[addr] = true
				l.handOver(addr, groups, reaching, tried)
			}
		}
	}
}

// unreached returns the groups by the address that does not answer; by "" if no broker names their leaders.
func (l *link) unreached() map[string][]ident.RaftGroupID {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string][]ident.RaftGroupID{}
	for group, f := range l.partitions {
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

// handOver gives each group to a successor. tried has the last one of each group, so that the next try takes another.
func (l *link) handOver(
	addr string, groups []ident.RaftGroupID, reaching []ident.NodeID, tried map[ident.RaftGroupID]ident.ReplicaID,
) {
	img := l.opt.Metadata.Image()
	moved := 0
	for _, group := range groups {
		r := l.opt.Host.Replica(group)
		if r == nil {
			continue
		}
		if fit := successors(img, r.Status().Followers, reaching); len(fit) > 0 {
			tried[group] = fit[(slices.Index(fit, tried[group])+1)%len(fit)]
			r.TransferLeadership(tried[group])
			moved++
		}
	}
	if moved > 0 {
		l.log.Warn("handing over leaderships: other nodes reach the source", "groups", moved, "addr", addr)
	}
}

// successors returns the voters on the nodes that can lead and copy at once.
func successors(img *metadata.Image, partitions []raftgroup.Follower, nodes []ident.NodeID) (fit []ident.ReplicaID) {
	for _, f := range partitions {
		b := img.Broker(f.Node)
		wanted := b != nil && !b.Draining && slices.Contains(nodes, f.Node)
		hindered := f.Learner || f.Halted || f.Waits || f.Full
		current := f.Alive && f.State == "StateReplicate" && f.Lag <= metadata.CatchUpEntries
		if wanted && !hindered && current {
			fit = append(fit, f.Replica)
		}
	}
	slices.Sort(fit)
	return fit
}
