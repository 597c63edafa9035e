package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// nodes finds the nodes that clients can reach and the leaders of partitions, and waits for new ones.
type nodes struct {
	cluster interface {
		Metadata
		Leaders
		Replicas
	}
}

// handOverWait bounds the time for which an answer waits until leaderships have moved.
const handOverWait = 500 * time.Millisecond

// afterHandOver calls answer when awaitHandOver has returned, at once if no leadership moves.
func (n *nodes) afterHandOver(ctx context.Context, partitions []*metadata.Partition, answer func()) {
	n.wantLeaders(partitions)
	if !n.anyMoves(partitions) {
		answer()
		return
	}
	go func() {
		n.awaitHandOver(ctx, partitions)
		answer()
	}()
}

// awaitHandOver waits until all partitions whose leadership is being handed over have a new leader. Without that, the
// client would get no leader from the answer or from Metadata, and would pause before it asks again. A partition that
// has been without a leader for longer delays nothing.
func (n *nodes) awaitHandOver(ctx context.Context, partitions []*metadata.Partition) {
	if !n.anyMoves(partitions) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverWait)
	defer cancel()
	n.await(ctx, func(*metadata.Image) bool {
		for len(partitions) > 0 && !n.moves(partitions[0]) { // each change of any leader leads here
			partitions = partitions[1:]
		}
		return len(partitions) == 0
	})
}

// awaitElection waits a moment for coordinator shards without a leader, as after a start. Kafka names a coordinator
// that still loads, and franz-go's admin requests fail at once without one. While a node is away, a shard may stay
// without a leader, so nothing waits then.
func (n *nodes) awaitElection(ctx context.Context, shards []*metadata.Partition) {
	if n.led(shards) || len(n.dead(n.cluster.Image())) > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverWait)
	defer cancel()
	n.await(ctx, func(*metadata.Image) bool { return n.led(shards) })
}

// wantLeaders reports those of a client's partitions that have no leader.
func (n *nodes) wantLeaders(partitions []*metadata.Partition) {
	for _, mp := range partitions {
		if _, _, ok := n.cluster.Leader(mp.RaftGroup); !ok {
			n.cluster.Want(mp.RaftGroup)
		}
	}
}

func (n *nodes) anyMoves(partitions []*metadata.Partition) bool {
	return slices.ContainsFunc(partitions, n.moves)
}

// moves reports whether a partition that this node does not lead will have a leader in a moment.
func (n *nodes) moves(mp *metadata.Partition) bool {
	node, _, ok := n.cluster.Leader(mp.RaftGroup)
	if !ok {
		return n.cluster.Changing(mp.RaftGroup)
	}
	if node != n.cluster.Self() {
		return false
	}
	p := n.cluster.Partition(mp.RaftGroup)
	if p == nil {
		return false
	}
	leads, _ := p.Leader()
	return !leads // it has just lost the leadership
}

// leader returns the local replica that leads a partition. If it is not here, the metadata
// partition is returned with the error, so that the response can name the leader.
func (n *nodes) leader(t *metadata.Topic, partition int32) (*metadata.Partition, Partition, error) {
	mp, err := findPartition(t, partition)
	if err != nil {
		return nil, nil, err
	}
	p := n.cluster.Partition(mp.RaftGroup)
	if p == nil {
		return mp, nil, kerr.NotLeaderForPartition
	}
	if ok, _ := p.Leader(); !ok {
		return mp, nil, kerr.NotLeaderForPartition
	}
	return mp, p, nil
}

// endpoint is a broker as responses show it to a client.
type endpoint struct {
	node int32
	host string
	port int32
	rack *string // nil: it has none
}

// endpointOf returns a broker with the address of the listener on which the client is connected (A27). ok is false if b
// is nil or has no such listener.
func endpointOf(c *acl.Client, b *metadata.Broker) (e endpoint, ok bool) {
	if b == nil {
		return e, false
	}
	e.node, e.rack = int32(b.Node), orNil(b.Rack)
	if c.Listener == acl.MainListener || c.Local {
		e.host, e.port = b.KafkaHost, b.KafkaPort
		if c.HiddenHost != "" && e.host == c.HiddenHost {
			e.host = "127.0.0.1"
		}
		return e, true
	}
	for _, l := range b.Listeners {
		if l.Name == c.Listener {
			e.host, e.port = l.Host, l.Port
			return e, true
		}
	}
	return e, false
}

// endpointsOf returns the nodes that have an endpoint for the client, each once. Negative ids stand for no node.
func endpointsOf(img *metadata.Image, c *acl.Client, nodes []int32) []endpoint {
	var all []endpoint
	slices.Sort(nodes)
	for _, node := range slices.Compact(nodes) {
		if e, ok := endpointOf(c, img.JoinedBroker(ident.NodeID(node))); ok {
			all = append(all, e)
		}
	}
	return all
}

// alive reports whether a node can be reached.
func (n *nodes) alive(node ident.NodeID) bool {
	return node == n.cluster.Self() || n.cluster.Alive(node)
}

// dead returns the registered nodes that this node or clients cannot use. New replicas go to other nodes.
func (n *nodes) dead(img *metadata.Image) []ident.NodeID {
	var nodes []ident.NodeID
	for _, b := range img.Brokers() {
		if !n.alive(b.Node) || n.cluster.Standing(b.Node) >= Unreachable {
			nodes = append(nodes, b.Node)
		}
	}
	return nodes
}

// isLive reports whether clients can be sent to a node.
func (n *nodes) isLive(img *metadata.Image, node ident.NodeID) bool {
	return n.alive(node) && img.JoinedBroker(node) != nil
}

// led reports whether every Raft group has a leader that can be reached.
func (n *nodes) led(groups []*metadata.Partition) bool {
	for _, mp := range groups {
		if node, _, ok := n.cluster.Leader(mp.RaftGroup); !ok || !n.alive(node) {
			return false
		}
	}
	return true
}

// awaitLeaders waits until every partition of the topics has had a leader that can be reached, or ctx ends. Each
// election wakes it, so it continues where it has stopped.
func (n *nodes) awaitLeaders(ctx context.Context, names []string) {
	next := 0
	n.await(ctx, func(img *metadata.Image) bool {
		for ; len(names) > 0; names = names[1:] {
			for t := img.Topic(names[0]); t != nil && next < len(t.Partitions); next++ {
				if !n.led(t.Partitions[next : next+1]) {
					return false
				}
			}
			next = 0
		}
		return true
	})
}

// await waits until cond holds. It returns false if ctx ends first.
func (n *nodes) await(ctx context.Context, cond func(*metadata.Image) bool) bool {
	defer waits(ctx)()
	for {
		image, leaders := n.cluster.Changed()
		if cond(n.cluster.Image()) {
			return true
		}
		select {
		case <-image:
		case <-leaders:
		case <-ctx.Done():
			return false
		}
	}
}
