package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// Methods of calls between controllers.
const (
	// methodSubmit forwards an encoded metadata command to the metadata leader.
	methodSubmit transport.Method[[]byte, []byte] = "meta.submit"
	// methodReached asks a peer which nodes it is connected with.
	methodReached transport.Method[struct{}, []byte] = "peers.reached"
	// methodServing asks the same, but a peer that serves no clients answers with an error.
	methodServing transport.Method[struct{}, []byte] = "peers.serving"
	// methodElect asks a peer to hand over leaderships to their preferred leaders.
	methodElect transport.Method[[]ident.RaftGroupID, elections] = "leaders.elect"
	// methodLoads asks a peer for the sizes and loads of the groups that it leads.
	methodLoads transport.Method[[]byte, []byte] = "groups.loads"
	// methodProgress asks a peer how far it is with its own work.
	methodProgress transport.Method[struct{}, progress] = "peers.progress"
	// methodRemaining asks a peer what it leads, and which of that it cannot hand over.
	methodRemaining transport.Method[struct{}, api.Leaderships] = "leaders.remaining"
)

// The first byte of the answer to methodSubmit.
const (
	submitReply   = 0 // an encoded metadata.Reply follows
	submitRefused = 1 // ErrNotProposed; the reason follows
	submitUnknown = 2 // the outcome is unknown; the reason follows
	submitLate    = 3 // as submitUnknown, because the time was up
)

// ErrNotProposed means that the command was certainly not proposed, so it may be sent again.
var ErrNotProposed = errors.New("metadata leader refused")

// errNotServing is the answer to methodServing of a node that starts or stops.
var errNotServing = errors.New("this node does not serve clients")

// SubmitTimeout bounds the time that a command takes.
const SubmitTimeout = 15 * time.Second

// AddMethods adds the methods that the Controller answers.
func (c *Controller) AddMethods(m transport.Methods) {
	methodSubmit.Handle(m, c.serveSubmit)
	methodReached.Handle(m, c.serveReached)
	methodServing.Handle(m, c.serveServing)
	methodElect.Handle(m, c.serveElect)
	methodLoads.Handle(m, c.serveLoads)
	methodProgress.Handle(m, c.serveProgress)
	methodRemaining.Handle(m, c.serveRemaining)
}

// Submit has the metadata leader apply cmd. It returns the result once this node's Image includes the change.
func (c *Controller) Submit(ctx context.Context, cmd metadata.Command) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, SubmitTimeout)
	defer cancel()
	reply, err := c.Propose(ctx, cmd)
	if err != nil {
		return nil, fmt.Errorf("metadata %s: %w", cmd.Kind(), err)
	}
	if reply.Err != nil {
		return reply.Result, reply.Err
	}
	if _, err := c.opt.Metadata.WaitFor(ctx, reply.Index); err != nil {
		return nil, fmt.Errorf("metadata %s: applied at index %d, not yet here: %w", cmd.Kind(), reply.Index, err)
	}
	return reply.Result, nil
}

// Propose has the metadata leader apply cmd and returns its reply. It repeats only a command that was certainly not
// proposed. After another error the outcome may be unknown.
func (c *Controller) Propose(ctx context.Context, cmd metadata.Command) (*metadata.Reply, error) {
	if reply := c.tooNew(cmd); reply != nil { // a leader of an older release would not know the command
		return reply, nil
	}
	for {
		changed := c.opt.Leaders.Changed()
		reply, err := c.proposeOnce(ctx, cmd)
		if !errors.Is(err, ErrNotProposed) {
			return reply, err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w (%w)", err, ctx.Err())
		case <-changed:
		case <-time.After(50 * time.Millisecond): // the leader may become ready without a change of leadership
		}
	}
}

// tooNew returns the refusal of a command that some nodes cannot apply yet, or nil. It is a reply and not
// ErrNotProposed, after which the caller would repeat the command.
func (c *Controller) tooNew(cmd metadata.Command) *metadata.Reply {
	if refusal, ok := errors.AsType[*metadata.Error](c.features.Require(metadata.FeatureOf(cmd))); ok {
		return &metadata.Reply{Err: refusal}
	}
	return nil
}

func (c *Controller) proposeOnce(ctx context.Context, cmd metadata.Command) (*metadata.Reply, error) {
	data, err := metadata.Encode(cmd)
	if err != nil {
		return nil, err
	}
	leader := c.opt.Leaders.Get(ident.MetaRaftGroup)
	switch leader.Node {
	case 0:
		return nil, fmt.Errorf("%w: no metadata leader is known", ErrNotProposed)
	case c.opt.Node:
		return c.proposeHere(ctx, data)
	}
	return c.forward(ctx, leader.Node, cmd.Kind(), data)
}

// forward sends an encoded command to the metadata leader on another node.
func (c *Controller) forward(
	ctx context.Context, node ident.NodeID, kind string, data []byte,
) (*metadata.Reply, error) {
	b, err := methodSubmit.Call(ctx, c.opt.Transport, node, data)
	switch {
	case errors.Is(err, transport.ErrNotSent):
		return nil, fmt.Errorf("%w: %w", ErrNotProposed, err)
	case errors.Is(err, transport.ErrUnreachable): // the leader may have proposed it before the connection ended
		return nil, fmt.Errorf("%w: %w", raftgroup.ErrLeadershipLost, err)
	case err != nil:
		return nil, err
	}
	if len(b) == 0 {
		return nil, fmt.Errorf("node %d: empty response to %s", node, methodSubmit)
	}
	switch b[0] {
	case submitReply:
		return metadata.DecodeReply(kind, b[1:])
	case submitRefused:
		return nil, fmt.Errorf("%w: node %d: %s", ErrNotProposed, node, b[1:])
	case submitLate:
		return nil, fmt.Errorf("%w: node %d: %s", raftgroup.ErrTimeout, node, b[1:])
	default: // the same error as on the leader itself, so that clients know that they may ask again
		return nil, fmt.Errorf("%w: node %d: %s", raftgroup.ErrLeadershipLost, node, b[1:])
	}
}

// serveSubmit answers methodSubmit.
func (c *Controller) serveSubmit(ctx context.Context, _ transport.PeerInfo, data []byte) ([]byte, error) {
	reply, err := c.proposeHere(ctx, data)
	switch {
	case errors.Is(err, ErrNotProposed):
		return append([]byte{submitRefused}, err.Error()...), nil
	case errors.Is(err, raftgroup.ErrTimeout):
		return append([]byte{submitLate}, err.Error()...), nil
	case err != nil:
		return append([]byte{submitUnknown}, err.Error()...), nil
	}
	b, err := metadata.EncodeReply(reply)
	if err != nil {
		return nil, err
	}
	return append([]byte{submitReply}, b...), nil
}

// proposeHere proposes an encoded command on this node, the metadata leader.
func (c *Controller) proposeHere(ctx context.Context, data []byte) (*metadata.Reply, error) {
	r := c.opt.Host.Replica(ident.MetaRaftGroup)
	if r == nil {
		return nil, fmt.Errorf("%w: no metadata replica here", ErrNotProposed)
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(SubmitTimeout)
	}
	cmd, err := metadata.Decode(data)
	if errors.Is(err, codec.ErrNewer) {
		return nil, fmt.Errorf("%w: %w", ErrNotProposed, err) // from a newer node: this release could not apply it
	}
	if metadata.FeatureOf(cmd) != feature.Base && !c.isCurrent() {
		return nil, fmt.Errorf("%w: it does not know yet whether the upgrade is held", ErrNotProposed)
	}
	if reply := c.tooNew(cmd); reply != nil {
		return reply, nil
	}
	if !metadata.AddsReplicas(cmd) {
		return proposeTo(r, data, deadline)
	}
	return c.proposePlaced(cmd, data,
		func(data []byte) (*metadata.Reply, error) { return c.proposeWithinLimit(r, data, deadline) })
}

// proposeTo proposes an encoded command to this node's replica of the metadata group, the leader.
func proposeTo(r *raftgroup.Replica, data []byte, deadline time.Time) (*metadata.Reply, error) {
	var res raftgroup.Result
	done := make(chan error, 1)
	r.Propose(data, raftgroup.ProposeOptions{Deadline: deadline}, waiterFunc(func(r raftgroup.Result, err error) {
		res = r
		done <- err
	}))
	err := <-done // bounded by the deadline
	switch {
	case errors.Is(err, raftgroup.ErrNotLeader), errors.Is(err, raftgroup.ErrBusy):
		return nil, fmt.Errorf("%w: %w", ErrNotProposed, err)
	case err != nil:
		return nil, err
	}
	reply, ok := res.(*metadata.Reply)
	if !ok {
		return nil, fmt.Errorf("metadata group answered %T", res)
	}
	return reply, nil
}

// submitInBackground submits cmd unless the same command is under way.
func (c *Controller) submitInBackground(ctx context.Context, cmd metadata.Command) {
	data, err := metadata.Encode(cmd)
	if err != nil {
		c.log.Error("command not encoded", "err", err)
		return
	}
	key := "submit " + string(data)
	if !c.begin(key) {
		return
	}
	c.tasks.Go(func() {
		defer c.end(key)
		if _, err := c.Submit(ctx, cmd); err != nil && ctx.Err() == nil &&
			!errors.Is(err, metadata.ErrStaleGeneration) {
			c.log.Warn("command not applied yet", "err", err)
			task.Sleep(ctx, reconcileEvery)
		}
	})
}

// ReadMetadata returns once this node's Image is as new as the cluster's was at the call, or with an error when ctx
// ends. Without a deadline in ctx it waits for SubmitTimeout at most.
func (c *Controller) ReadMetadata(ctx context.Context) error {
	r := c.opt.Host.Replica(ident.MetaRaftGroup)
	if r == nil {
		return errors.New("no metadata replica here")
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(SubmitTimeout)
	}
	done := make(chan error, 1)
	r.ReadIndex(deadline, func(_ ident.Index, err error) { done <- err })
	return <-done // bounded by the deadline
}
