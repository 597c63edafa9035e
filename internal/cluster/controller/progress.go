package controller

import (
	"context"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/raft/transport"
)

const (
	// lateFrom is the delay of a node's own work from which the node counts as overloaded.
	lateFrom = 250 * time.Millisecond
	// delayEvery is the time between two measurements of that delay.
	delayEvery = time.Second
)

// progress is what a node says about its own work.
type progress struct {
	// Created is the id below which the node has created the replicas that the metadata names for it.
	Created ident.ReplicaID `json:"created"`
	// Busy: the node is overloaded, and wants no leaderships only for the balance.
	Busy bool `json:"busy,omitempty"`
}

// overloaded reports whether this node is late with its work, or has elections that wait.
func (v *view) overloaded() bool {
	r := v.groups.Recovery()
	return r.Waiting > 0 || r.Late >= lateFrom
}

func (c *Controller) ownProgress() progress {
	return progress{Created: ident.ReplicaID(c.replicas.created.Load()), Busy: c.overloaded()}
}

// serveProgress answers methodProgress.
func (c *Controller) serveProgress(context.Context, transport.PeerInfo, struct{}) (progress, error) {
	return c.ownProgress(), nil
}

// askProgress asks a node. One that does not answer counts as busy.
func (c *Controller) askProgress(ctx context.Context, node ident.NodeID) progress {
	if node == c.node {
		return c.ownProgress()
	}
	ctx, cancel := context.WithTimeout(ctx, SubmitTimeout)
	defer cancel()
	p, err := methodProgress.Call(ctx, c.opt.Transport, node, struct{}{})
	if err != nil {
		return progress{Busy: true}
	}
	return p
}

// watchDelay takes the time in which this node stood still, or was late, out of the absence of the others. It could
// not have connected with them then. A tenth still counts while it runs, so that a dead node is replaced in the end.
func (v *view) watchDelay(ctx context.Context) {
	for last := time.Now(); task.Sleep(ctx, delayEvery); last = time.Now() {
		stood := time.Since(last) - delayEvery
		if late := stood + min(v.groups.Recovery().Late, delayEvery*9/10); late >= lateFrom {
			v.away.excuse(late)
		}
	}
}
