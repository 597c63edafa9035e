package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// remainingTimeout is the time that a node has to answer methodRemaining.
const remainingTimeout = 3 * time.Second

// SetMaintenance begins the maintenance of a node at a date, or ends it. The node itself then hands over its
// leaderships: see followPreferred.
func (r *requests) SetMaintenance(ctx context.Context, node ident.NodeID, now time.Time, on, dryRun bool) error {
	ctx, cancel := context.WithTimeout(ctx, SubmitTimeout)
	defer cancel()
	img, err := r.readWith(ctx, node)
	if err != nil {
		return err
	}
	if is := img.Broker(node).MaintenanceSince != 0; is == on {
		return nil
	}
	cmd := &metadata.SetMaintenance{Node: node}
	if on {
		cmd.Since = max(1, now.UnixMilli())
		err = r.checkOthersLead(img, node)
	}
	if err == nil && !dryRun {
		_, err = r.Submit(ctx, cmd)
	}
	return err
}

// readWith returns the newest Image. It refuses a node that is not in it.
func (r *requests) readWith(ctx context.Context, node ident.NodeID) (*metadata.Image, error) {
	if err := r.ReadMetadata(ctx); err != nil {
		return nil, notRead(err)
	}
	img := r.metadata.Image()
	if img.JoinedBroker(node) == nil {
		return nil, refuse("'chronik status' shows the nodes", "node %d is not in the cluster", node)
	}
	return img, nil
}

// checkOthersLead refuses unless another node can lead now.
func (v *view) checkOthersLead(img *metadata.Image, node ident.NodeID) error {
	var reasons []string
	for _, b := range img.JoinedBrokers() {
		switch why := whyUnfit(img, b.Node, v.groups.Fitness(b.Node)); {
		case b.Node == node:
		case !v.Alive(b.Node):
			reasons = append(reasons, fmt.Sprintf("node %d is not connected", b.Node))
		case why != "":
			reasons = append(reasons, why)
		default:
			return nil
		}
	}
	if len(reasons) == 0 {
		return refuse("add another node first", "node %d is the only node of the cluster", node)
	}
	return refuse("'chronik status' shows the nodes, and 'chronik cluster maintenance NODE --cancel' ends a maintenance",
		"no node would be left to lead: %s", strings.Join(reasons, "; "))
}

// whyUnfit returns why a node with this fitness shall not lead, "" if it may.
func whyUnfit(img *metadata.Image, node ident.NodeID, f raftgroup.Fitness) string {
	switch {
	case f == raftgroup.Fit:
		return ""
	case f == raftgroup.Full:
		return fmt.Sprintf("the disk of node %d is full", node)
	case f.Demoted():
		return fmt.Sprintf("node %d is degraded, or was a short time ago", node)
	case drains(img, node):
		return fmt.Sprintf("node %d is being drained", node)
	}
	return fmt.Sprintf("node %d is in maintenance", node)
}

// Leaderships returns how many groups a node leads, and those that no other node can take now.
func (c *Controller) Leaderships(ctx context.Context, node ident.NodeID) (api.Leaderships, error) {
	if _, err := c.readWith(ctx, node); err != nil {
		return api.Leaderships{}, err
	}
	return c.KnownLeaderships(ctx, node), nil
}

// KnownLeaderships is Leaderships with this node's Image, which may be a moment old.
func (c *Controller) KnownLeaderships(ctx context.Context, node ident.NodeID) (out api.Leaderships) {
	img := c.metadata.Image()
	if node == c.node {
		out = c.remaining(ctx)
	} else {
		ctx, cancel := context.WithTimeout(ctx, remainingTimeout)
		defer cancel()
		var err error
		if out, err = methodRemaining.Call(ctx, c.opt.Transport, node, struct{}{}); err != nil {
			out = c.lastLedBy(img, node)
		}
	}
	b := img.Broker(node)
	out.Node, out.InMaintenance = int32(node), b != nil && b.MaintenanceSince != 0
	return out
}

// lastLedBy lists the groups whose last known leader is a node that does not answer.
func (v *view) lastLedBy(img *metadata.Image, node ident.NodeID) api.Leaderships {
	out := api.Leaderships{Blocked: []api.Blocked{}}
	reason := fmt.Sprintf("node %d does not answer, and no other leader is known", node)
	for p := range img.RaftGroups() {
		if v.leaders.Get(p.RaftGroup).Node == node {
			out.Leaders++
			out.Blocked = append(out.Blocked, api.Blocked{RaftGroup: p.Name(), Reason: reason})
		}
	}
	return out
}

// serveRemaining answers methodRemaining.
func (c *Controller) serveRemaining(ctx context.Context, _ transport.PeerInfo, _ struct{}) (api.Leaderships, error) {
	return c.remaining(ctx), nil
}

// remaining describes the leaderships of this node.
func (l *leaderships) remaining(ctx context.Context) api.Leaderships {
	img := l.metadata.Image()
	check, out := l.newFitness(ctx, img), api.Leaderships{Blocked: []api.Blocked{}}
	for _, r := range l.groups.Replicas() {
		p := img.Partition(r.Group())
		if p == nil || !r.IsLeader() {
			continue
		}
		out.Leaders++
		if why := check.noSuccessor(r.Status()); why != "" {
			out.Blocked = append(out.Blocked, api.Blocked{RaftGroup: p.Name(), Reason: why})
		}
	}
	return out
}

// noSuccessor returns why no follower can take over a leadership now, "" if one can.
func (k fitness) noSuccessor(st raftgroup.Status) string {
	var reasons []string
	for _, f := range st.Followers {
		reasons = append(reasons, k.unfit(st, f))
	}
	if st.Role != raftgroup.RoleLeader || slices.Contains(reasons, "") {
		return ""
	}
	slices.Sort(reasons)
	return cmp.Or(strings.Join(reasons, "; "), "there is no other replica")
}
