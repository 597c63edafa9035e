package mirror

import (
	"context"
	"errors"
	"net"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/peers"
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
var methodReach = peers.Method[reachRequest, struct{}]{Name: "mirror.reach", Timeout: askTimeout}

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
	l.cutOff.Add(from.Node)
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
		f := l.partitions[group]
		cutOff := f != nil && (f.active() || f.back != nil) && l.cutOff.Has(node, cutOffFor)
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
	tried := leaders.HandOvers{}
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
		case f.back != nil && f.back.trouble.lasts(cutOffAfter) && isUnanswered(f.back.trouble.err):
			all[f.back.state.addr] = append(all[f.back.state.addr], group)
		}
	}
	return all
}

// isUnanswered reports whether an error means that a broker could not be reached, or was silent.
func isUnanswered(err error) bool {
	_, is := errors.AsType[net.Error](err)
	return is
}

// nodesThatReach asks the other nodes to connect to an address, and returns those that can.
func (l *link) nodesThatReach(ctx context.Context, addr string) (reaching []ident.NodeID) {
	for _, r := range methodReach.AskEach(ctx, l.opt.Self, l.opt.Others(), reachRequest{l.name, addr}) {
		if r.Err == nil {
			reaching = append(reaching, r.Node)
		}
	}
	return reaching
}

// handOver gives each partition to a voter on a node that reaches the source.
func (l *link) handOver(addr string, groups []ident.RaftGroupID, reaching []ident.NodeID, tried leaders.HandOvers) {
	img := l.opt.Metadata.Image()
	moved := 0
	for _, group := range groups {
		r := l.opt.Host.Replica(group)
		if r != nil && tried.Try(r, leaders.Successors(img, group, reaching)) != nil {
			moved++
		}
	}
	if moved > 0 {
		l.log.Warn("handing over leaderships: other nodes reach the source", "groups", moved, "addr", addr)
	}
}
