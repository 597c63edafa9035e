package cluster

import (
	"context"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/client/probe"
	"chronik/internal/server/health"
)

// tryAddresses tries the Kafka address of each node that is up, and adds the outcome to the verdict. A stalled node
// ends its connections on purpose, and the verdict has its cause already.
func (t *target) tryAddresses(ctx context.Context, v *health.View) {
	_, opts, err := t.b.Options(ctx)
	var nodes []api.Node
	if err == nil {
		nodes, err = t.kafkaAddresses(ctx, v.Cluster)
	}
	if err != nil {
		v.AddAttempts([]health.Attempt{{Address: t.b.Addrs, Err: err}})
		return
	}
	nodes = slices.DeleteFunc(nodes, func(n api.Node) bool {
		isUp := func(h api.NodeHealth) bool {
			return h.Node == n.ID && h.State == api.NodeUp && !h.Degradation.Stalled()
		}
		return !slices.ContainsFunc(v.Nodes, isUp)
	})
	attempts := task.Map(nodes, func(n api.Node) health.Attempt {
		n.Cluster = v.Cluster.ClusterID
		return health.Attempt{Node: n.ID, Address: n.Kafka, Err: probe.Reach(ctx, opts, n, connect.ConnectTimeout)}
	})
	// With --admin, the client file need not fit the Kafka addresses. So a refusal says nothing.
	v.AddAttempts(slices.DeleteFunc(attempts, func(a health.Attempt) bool {
		if t.admin == "" || a.Err == nil {
			return false
		}
		cause, _ := connect.Refusal(connect.ClientFileOf(ctx), a.Err)
		return cause != ""
	}))
}

// kafkaAddresses returns the nodes with their addresses for the listener of --bootstrap, or else for the main one.
func (t *target) kafkaAddresses(ctx context.Context, cl *api.Cluster) ([]api.Node, error) {
	if t.admin != "" {
		return slices.Clone(cl.Nodes), nil
	}
	ctx, cancel := context.WithTimeout(ctx, connect.ConnectTimeout)
	defer cancel()
	kafka, err := t.b.Client(ctx)
	if err != nil {
		return nil, err
	}
	defer kafka.Close()
	return probe.Nodes(ctx, kafka.SeedBrokers()[0])
}
