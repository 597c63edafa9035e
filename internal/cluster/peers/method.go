package peers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// Method is a question that every node answers. This node answers its own questions directly, without an encoding and
// without a time limit.
type Method[Request, Answer any] struct {
	Name transport.Method[Request, Answer]
	// Timeout is the time that another node has for its answer.
	Timeout time.Duration
}

// Reply is the answer of a node, or the reason why it has given none.
type Reply[Answer any] struct {
	Node   ident.NodeID
	Answer Answer
	Err    error
}

// After these errors, the node has not carried out the request. Their texts continue a sentence about that node or its
// Raft group.
var (
	ErrNotConnected = errors.New("not connected with it")
	ErrOldRelease   = errors.New("it has an older release: finish the upgrade")
	ErrNoLeader     = errors.New("its leader is unknown")
)

// Methods has the functions that answer the calls of other nodes, and the same functions for the calls of this one.
type Methods struct {
	transport.Methods
	own map[string]any
}

// NewMethods returns Methods that answer nothing yet.
func NewMethods() Methods { return Methods{transport.Methods{}, map[string]any{}} }

// Handle has f answer the method.
func (m Method[Request, Answer]) Handle(methods Methods, f func(context.Context, Request) (Answer, error)) {
	methods.own[string(m.Name)] = f
	m.Name.Handle(methods.Methods, func(ctx context.Context, _ transport.PeerInfo, req Request) (Answer, error) {
		return f(ctx, req)
	})
}

// Ask asks one node.
func (m Method[Request, Answer]) Ask(
	ctx context.Context, s Self, node ident.NodeID, req Request,
) (answer Answer, err error) {
	if node == s.Node {
		return s.Methods.own[string(m.Name)].(func(context.Context, Request) (Answer, error))(ctx, req)
	}
	if !s.Sender.Connected(node) {
		return answer, fmt.Errorf("node %d is %w", s.Node, ErrNotConnected)
	}
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	answer, err = m.Name.Call(ctx, s.Sender, node, req)
	if errors.Is(err, transport.ErrUnknownMethod) {
		err = ErrOldRelease
	}
	return answer, err
}

// stalledTimeout is the time that AskEach gives a stalled node. It is enough for an answer from memory.
const stalledTimeout = 250 * time.Millisecond

// AskEach asks some nodes at the same time, and returns the replies in the order of the nodes.
func (m Method[Request, Answer]) AskEach(
	ctx context.Context, s Self, nodes []ident.NodeID, req Request,
) []Reply[Answer] {
	return task.Map(nodes, func(node ident.NodeID) Reply[Answer] {
		limited := m
		if s.fitness(node) == raftgroup.Stalled {
			limited.Timeout = min(m.Timeout, stalledTimeout)
		}
		answer, err := limited.Ask(ctx, s, node, req)
		return Reply[Answer]{node, answer, err}
	})
}

// AskAll is AskEach for all nodes of the cluster.
func (m Method[Request, Answer]) AskAll(ctx context.Context, s Self, req Request) []Reply[Answer] {
	return m.AskEach(ctx, s, s.Nodes(), req)
}

// AskLeader asks the leader of a Raft group once. It gives up as soon as the Raft group has another leader, because a
// node that has died may not have closed its connections.
func (m Method[Request, Answer]) AskLeader(
	ctx context.Context, s Self, g ident.RaftGroupID, req Request,
) Reply[Answer] {
	leader := s.Leaders.Get(g).Node
	if leader == 0 {
		return Reply[Answer]{Err: ErrNoLeader}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		_ = task.Await(ctx, s.Leaders.Changed, func() bool { return s.Leaders.Get(g).Node != leader })
	}()
	answer, err := m.Ask(ctx, s, leader, req)
	return Reply[Answer]{leader, answer, err}
}

// AskLeaders asks the leaders of Raft groups at the same time. request makes the request to a node from the Raft groups
// that it leads. Those without a known leader are left out.
func (m Method[Request, Answer]) AskLeaders(
	ctx context.Context, s Self, groups []ident.RaftGroupID, request func([]ident.RaftGroupID) Request,
) []Reply[Answer] {
	led := map[ident.NodeID][]ident.RaftGroupID{}
	for _, g := range groups {
		if leader := s.Leaders.Get(g).Node; leader != 0 {
			led[leader] = append(led[leader], g)
		}
	}
	return task.Map(slices.Sorted(maps.Keys(led)), func(node ident.NodeID) Reply[Answer] {
		answer, err := m.Ask(ctx, s, node, request(led[node]))
		return Reply[Answer]{node, answer, err}
	})
}
