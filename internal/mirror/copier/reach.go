package copier

import (
	"context"
	"errors"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/peers"
	"chronik/internal/mirror/link"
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
var methodReach = peers.Method[reachRequest, struct{}]{Name: "mirror.reach", Timeout: link.AskTimeout}

type reachRequest struct {
	Mirror string `json:"mirror"`
	// Addr is that of a broker; empty: any.
	Addr string `json:"addr,omitempty"`
}

func (n *Node) serveReach(ctx context.Context, from transport.PeerInfo, req reachRequest) (struct{}, error) {
	c := n.copier(req.Mirror)
	if c == nil {
		return struct{}{}, errors.New("the mirror has not started here")
	}
	if err := c.reach(ctx, req.Addr); err != nil {
		return struct{}{}, err
	}
	c.cutOff.Add(from.Node)
	return struct{}{}, nil
}

func (c *Copier) reach(ctx context.Context, addr string) error {
	if addr == "" {
		_, err := c.link.Src.Layout(ctx, []string{})
		return err
	}
	conn, err := c.link.Src.Dial(ctx, addr)
	if err == nil {
		_ = conn.Close() // it has answered
	}
	return err
}

// IsCutOff reports whether a node does not reach the source of a group that this node copies.
func (c *Copier) IsCutOff(group ident.RaftGroupID, node ident.NodeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.partitions[group]
	return f != nil && (f.active() || f.back != nil) && c.cutOff.Has(node, cutOffFor)
}

// watchReach hands over the partitions whose source this node has not reached for a while. It goes on asking the
// other nodes until it reaches the source again, so that the leaderships stay away.
func (c *Copier) watchReach(ctx context.Context) {
	onlyOthers := map[string]bool{} // the addresses that other nodes reach, and this one does not
	tried := leaders.HandOvers{}
	for range task.Every(ctx, cutOffAfter/3) {
		all := c.unreached()
		if len(all) == 0 {
			clear(tried)
		}
		for addr := range onlyOthers {
			if _, leads := all[addr]; !leads && c.reach(ctx, addr) != nil {
				all[addr] = nil
			}
		}
		clear(onlyOthers)
		for addr, groups := range all {
			if reaching := c.nodesThatReach(ctx, addr); len(reaching) > 0 {
				onlyOthers[addr] = true
				c.handOver(addr, groups, reaching, tried)
			}
		}
	}
}

// unreached returns the groups by the address that does not answer; by "" if no broker names their leaders.
func (c *Copier) unreached() map[string][]ident.RaftGroupID {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[string][]ident.RaftGroupID{}
	for group, f := range c.partitions {
		switch {
		case f.fetcher != nil && f.fetcher.failure.Lasts(cutOffAfter):
			all[f.fetcher.addr] = append(all[f.fetcher.addr], group)
		case f.fetcher == nil && f.active() && c.layoutFailure.Lasts(cutOffAfter):
			all[""] = append(all[""], group)
		case f.back != nil:
			if addr, ok := f.back.Unreached(cutOffAfter); ok {
				all[addr] = append(all[addr], group)
			}
		}
	}
	return all
}

// nodesThatReach asks the other nodes to connect to an address, and returns those that can.
func (c *Copier) nodesThatReach(ctx context.Context, addr string) (reaching []ident.NodeID) {
	for _, r := range methodReach.AskEach(ctx, c.link.Opt.Self, c.link.Opt.Others(), reachRequest{c.link.Name, addr}) {
		if r.Err == nil {
			reaching = append(reaching, r.Node)
		}
	}
	return reaching
}

// handOver gives each partition to a voter on a node that reaches the source.
func (c *Copier) handOver(addr string, groups []ident.RaftGroupID, reaching []ident.NodeID, tried leaders.HandOvers) {
	img := c.link.Opt.Metadata.Image()
	moved := 0
	for _, group := range groups {
		r := c.link.Opt.Host.Replica(group)
		if r != nil && tried.Try(r, leaders.Successors(img, group, reaching)) != nil {
			moved++
		}
	}
	if moved > 0 {
		c.link.Log.Warn("handing over leaderships: other nodes reach the source", "groups", moved, "addr", addr)
	}
}
