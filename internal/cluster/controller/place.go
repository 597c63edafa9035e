package controller

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// coming has the nodes of the partitions that proposed commands are about to create. Commands that are proposed at the
// same time would otherwise choose the same nodes.
type coming struct {
	mu  sync.Mutex
	all []*metadata.Placement
}

// place chooses the nodes for a command. It returns nil if there is nothing to choose.
func (c *coming) place(img *metadata.Image, cmd metadata.Command) *metadata.Placement {
	c.mu.Lock()
	defer c.mu.Unlock()
	var nodes [][]ident.NodeID
	for _, p := range c.all {
		nodes = append(nodes, p.Nodes...)
	}
	p := img.Place(cmd, nodes)
	if p != nil {
		c.all = append(c.all, p)
	}
	return p
}

// forget is called when a command has been applied, or has failed.
func (c *coming) forget(p *metadata.Placement) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = slices.DeleteFunc(c.all, func(o *metadata.Placement) bool { return o == p })
}

// proposePlaced proposes a command after it has chosen the nodes of its new partitions. If the cluster has changed so
// that they cannot be used, apply chooses others. So clients get the same answers as without a choice.
func (c *Controller) proposePlaced(
	cmd metadata.Command, data []byte, propose func([]byte) (*metadata.Reply, error),
) (*metadata.Reply, error) {
	p := c.coming.place(c.opt.Metadata.Image(), cmd)
	if p == nil {
		return propose(data)
	}
	defer c.coming.forget(p)
	data, err := metadata.Encode(p.Command)
	if err != nil {
		return nil, err
	}
	reply, err := propose(data)
	if err != nil || reply.Err != nil {
		return reply, err
	}
	rest, topics := p.Outdated(reply.Result)
	if rest == nil {
		return reply, nil
	}
	if data, err = metadata.Encode(rest); err != nil {
		return nil, err
	}
	second, err := propose(data)
	switch {
	case errors.Is(err, ErrNotProposed): // the caller must not repeat the whole command
		return nil, fmt.Errorf("%w: %s", raftgroup.ErrLeadershipLost, err.Error())
	case err != nil || second.Err != nil:
		return second, err
	}
	metadata.Complete(reply.Result, second.Result, topics)
	reply.Index = second.Index
	return reply, nil
}
