// Package peers asks the other nodes of the cluster.
package peers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
)

// Peers are the nodes that are connected with this one.
type Peers struct {
	Self      ident.NodeID
	Transport transport.Sender
}

// Within returns a Caller of these nodes. Each call takes no longer than limit.
func (p Peers) Within(limit time.Duration) transport.Caller { return caller{p, limit} }

type caller struct {
	Peers
	limit time.Duration
}

// ErrOldRelease is the error of a node that does not know a method.
var ErrOldRelease = errors.New("it has an older release: finish the upgrade")

// Call implements transport.Caller.
func (c caller) Call(ctx context.Context, node ident.NodeID, method string, req []byte) ([]byte, error) {
	if !c.Transport.Connected(node) {
		return nil, fmt.Errorf("node %d is not connected with it", c.Self)
	}
	ctx, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	b, err := c.Transport.Call(ctx, node, method, req)
	if errors.Is(err, transport.ErrUnknownMethod) {
		return nil, ErrOldRelease
	}
	return b, err
}

// Nodes returns the nodes of the cluster, and this one even if it does not know its cluster yet.
func Nodes(img *metadata.Image, self ident.NodeID) []ident.NodeID {
	brokers := img.Brokers()
	if len(brokers) == 0 {
		return []ident.NodeID{self}
	}
	nodes := make([]ident.NodeID, len(brokers))
	for i, b := range brokers {
		nodes[i] = b.Node
	}
	return nodes
}

// Each calls ask for all nodes at the same time, and returns the answers in the order of the nodes.
func Each[N, T any](nodes []N, ask func(N) T) []T {
	answers := make([]T, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { answers[i] = ask(node) })
	}
	asking.Wait()
	return answers
}
