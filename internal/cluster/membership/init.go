package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/transport"
)

// An empty node cannot tell a new disk from a missing volume, so it takes part in a founding only with an operator's
// permission. That of 'chronik cluster init' is a lease in memory, which the node that got the request renews on all
// founders. So nothing remains of a request that has ended.

// methodInit renews the lease of a founder.
const methodInit transport.Method[struct{}, struct{}] = "boot.init"

// initLease is the time for which one renewal permits a founding.
const initLease = 2 * time.Second

// Init permits the founding of a cluster until the data directory belongs to one, or ctx ends. founded is false if that
// cluster existed before.
func (m *Member) Init(ctx context.Context) (founded bool, _ error) {
	dir := m.opt.DataDir
	if dir.ClusterID() != "" {
		return false, nil
	}
	if err := m.boot.checkFounder(); err != nil {
		return false, err
	}

	for dir.ClusterID() == "" {
		m.boot.renewLeases(ctx)
		if !task.Sleep(ctx, bootRetry) {
			return false, ctx.Err()
		}
	}
	return dir.Genesis() != nil, nil
}

// checkFounder returns an error if no request can make this node a founder.
func (b *bootstrapper) checkFounder() error {
	switch {
	case b.opt.DataDir.JoinOnly():
		return hint.With(api.Errorf(api.ErrRefused, "node %d may only join a cluster: it was in one before, or was "+
			"formatted with --join", b.opt.Node), "start the other nodes of its cluster")
	case len(b.peers) > 0 && !slices.Contains(b.peers, b.opt.Node):
		return hint.With(api.Errorf(api.ErrRefused, "node %d may only join a cluster: it is not in its cluster.peers",
			b.opt.Node), "send the command to a node of cluster.peers")
	}
	return nil
}

// renewLeases goes from the highest id to the lowest. That node proposes, and then finds the others willing.
func (b *bootstrapper) renewLeases(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, initLease)
	defer cancel()

	for _, node := range slices.Backward(identity.FoundersAmong(b.opt.Node, b.peers)) {
		if node == b.opt.Node {
			b.renewLease()
		} else if b.opt.Transport.Connected(node) {
			// A founder that misses the call refuses the founding, and says so. Release 0.10 needs no lease.
			_, _ = methodInit.Call(ctx, b.opt.Transport, node, struct{}{})
		}
	}
}

func (b *bootstrapper) serveInit(_ context.Context, from transport.PeerInfo, _ struct{}) (done struct{}, _ error) {
	if !slices.Contains(b.peers, from.Node) {
		return done, fmt.Errorf("node %d is not in cluster.peers of node %d", from.Node, b.opt.Node)
	}
	b.renewLease()
	return done, nil
}

func (b *bootstrapper) renewLease() {
	b.mu.Lock()
	b.leaseEnd = time.Now().Add(initLease)
	b.mu.Unlock()
	b.changed.Notify()
}

func (b *bootstrapper) hasLease() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Now().Before(b.leaseEnd)
}

// mayFound reports whether this node may propose a cluster, or consent to one. A prepared data directory got its
// permission before.
func (b *bootstrapper) mayFound() bool {
	dir := b.opt.DataDir
	return b.opt.Config.Node.EmptyDir == config.FoundCluster || dir.FormattedForNewCluster() ||
		dir.State() == identity.Prepared || b.hasLease()
}

// initAdvice says how the wait of an empty node ends.
func (b *bootstrapper) initAdvice() string {
	command := "chronik cluster init"
	if dir := b.opt.Config.Node.DataDir; dir != config.Default().Node.DataDir {
		command += " --local " + dir
	}
	return "if the cluster exists, mount this node's volume or start the other nodes. Only for a new cluster, run '" +
		command + "' on one node"
}
