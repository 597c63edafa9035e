package controller

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/rebalance"
	"chronik/internal/raft/raftgroup"
)

// admitted has the commands that have passed the limit of replicas and may not be applied yet. They count against
// later ones, so concurrent requests cannot exceed the limit together.
type admitted struct {
	mu      sync.Mutex
	running []*metadata.Admission
	// pending have ended without a result. Their entries may still be committed.
	pending []*metadata.Admission
}

// admit also returns the commands without a result that it has counted.
func (d *admitted) admit(
	cache *metadata.Cache, cmd metadata.Command, limit metadata.Limit,
) (a *metadata.Admission, pending []*metadata.Admission) {
	d.mu.Lock()
	defer d.mu.Unlock()
	a = cache.Image().Admit(cmd, limit, slices.Concat(d.pending, d.running))
	d.running = append(d.running, a)
	return a, slices.Clone(d.pending)
}

// end records the result of a proposal. A command that is applied decides all that were proposed before it.
func (d *admitted) end(a *metadata.Admission, before []*metadata.Admission, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.running = slices.DeleteFunc(d.running, func(o *metadata.Admission) bool { return o == a })
	switch {
	case err == nil:
		d.pending = slices.DeleteFunc(d.pending, func(o *metadata.Admission) bool { return slices.Contains(before, o) })
	case a.Command != nil && !errors.Is(err, ErrNotProposed):
		d.pending = append(d.pending, a)
	}
}

// propose proposes the part of a command that the limit admits, and returns the reply to all of it.
func (d *admitted) propose(
	cache *metadata.Cache, cmd metadata.Command, limit metadata.Limit,
	propose func(metadata.Command) (*metadata.Reply, error),
) (*metadata.Reply, error) {
	for {
		a, pending := d.admit(cache, cmd, limit)
		// A refusal must not rest on commands that were lost. An empty command decides them.
		mayFit := a.Refusal() != nil && len(pending) > 0
		reply := &metadata.Reply{Index: cache.Image().Index}
		var err error
		switch {
		case mayFit:
			_, err = propose(&metadata.CreateTopics{})
		case a.Command != nil:
			reply, err = propose(a.Command)
		}
		d.end(a, pending, err)
		if err != nil || reply.Err != nil {
			return reply, err
		}
		if !mayFit {
			reply.Result = a.Complete(reply.Result)
			return reply, nil
		}
	}
}

// proposeWithinLimit is proposeTo for a command that adds replicas.
func (c *Controller) proposeWithinLimit(
	r *raftgroup.Replica, data []byte, deadline time.Time,
) (*metadata.Reply, error) {
	if !r.IsLeader() { // the Image may lack the commands of earlier leaders
		return nil, fmt.Errorf("%w: %w", ErrNotProposed, raftgroup.ErrNotLeader)
	}
	cmd, err := metadata.Decode(data)
	if err != nil {
		return nil, err
	}
	return c.admitted.propose(c.opt.Metadata, cmd, c.opt.ReplicaLimit,
		func(part metadata.Command) (*metadata.Reply, error) {
			encoded, err := metadata.Encode(part)
			if err != nil {
				return nil, err
			}
			return proposeTo(r, encoded, deadline)
		})
}

// checkLimit refuses a whole plan, so that none of its commands is stored if the last one would be refused.
func (r *requests) checkLimit(img *metadata.Image, changes []rebalance.Change) error {
	cmd := &metadata.AssignReplicas{RaftGroups: assignments(changes, ReasonRebalance)}
	if err := img.Admit(cmd, r.limit, nil).Refusal(); err != nil {
		return refusal(err.Message)
	}
	return nil
}
