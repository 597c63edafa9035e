package connect

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/server/health"
)

// getOutline asks for the metadata, but for the topics only if the cluster is small.
var getOutline = adminapi.GetCluster{MaxPartitions: new(int32(200))}

// patience returns the time that a node has for an answer about all partitions.
func patience(cl *api.Cluster) time.Duration {
	n := cl.OmittedPartitions
	for _, t := range cl.Topics {
		n += len(t.Partitions)
	}
	return min(AskTimeout+time.Duration(n)*3*time.Millisecond, time.Minute)
}

// AddTopics adds the topics to the outline of a large cluster.
func AddTopics(ctx context.Context, cl *api.Cluster) error {
	if cl.OmittedPartitions == 0 {
		return nil
	}
	whole, err := AskOneNode(ctx, cl, adminapi.GetCluster{}, patience(cl))
	if err != nil {
		return err
	}
	whole.Nodes = cl.Nodes // they have the addresses that work from here
	*cl = whole
	return nil
}

// Verdict returns the health of the cluster with this outline. In a small cluster, it asks each node for all replicas.
// In a large one, a node judges, and the View has only what an api.Status has. With allGroups, each problem names all
// its Raft groups.
func Verdict(ctx context.Context, cl *api.Cluster, allGroups bool) (*health.View, error) {
	if cl.OmittedPartitions == 0 {
		return majorityView(ctx, cl), nil
	}
	var best *health.View
	var errs []error
	for _, n := range readyFirst(cl) {
		v, err := verdictOf(ctx, cl, n, allGroups)
		if err != nil {
			errs = append(errs, fmt.Errorf("node %d: %w", n.ID, err))
			continue
		}
		if best == nil || len(v.Missing) < len(best.Missing) {
			best = v
		}
		if 2*len(best.Missing) < len(best.Nodes) { // otherwise that node may be the one that is cut off
			break
		}
	}
	if best == nil {
		return nil, cmp.Or(ctx.Err(), kafkaerr.Join(errs))
	}
	findRunning(ctx, cl, best)
	findStarting(ctx, cl, best)
	return best, nil
}

// majorityView is ViewOf with the metadata of the majority. A node that is cut off knows neither new topics nor new
// leaders.
func majorityView(ctx context.Context, cl *api.Cluster) *health.View {
	v := ViewOf(ctx, cl)
	better := v.BetterInformed()
	if better == nil {
		return v
	}
	theirs, err := Ask(ctx, *better, adminapi.GetCluster{})
	if err != nil {
		return v // it names the broken links, too
	}

	addressNodes(&theirs)
	for i := range theirs.Nodes {
		n := &theirs.Nodes[i]
		if known := cl.NodeByID(n.ID); known != nil { // it has the addresses that work from here
			n.Admin, n.Outside = known.Admin, known.Outside
		}
	}
	return ViewOf(ctx, &theirs)
}

// findRunning corrects the verdict about nodes that seem to be down, but answer this command.
func findRunning(ctx context.Context, cl *api.Cluster, v *health.View) {
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	runs := task.Map(v.Missing, func(id int32) bool {
		n := cl.NodeByID(id)
		return n != nil && n.Admin != "" && clientOf(*n).CheckIdentity(ctx) == nil
	})
	for i, id := range v.Missing {
		if runs[i] {
			v.Runs(id)
		}
	}
}

// findStarting corrects the verdict about nodes whose state is unknown because they have just started.
func findStarting(ctx context.Context, cl *api.Cluster, v *health.View) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	steps := task.Map(v.Nodes, func(h api.NodeHealth) string {
		var own api.Cluster
		if n := cl.NodeByID(h.Node); n != nil && h.State == api.NodeUnknown {
			// Without an answer, it stays unknown.
			own, _ = Ask(ctx, *n, adminapi.GetCluster{MaxPartitions: new(int32(0))})
		}
		return own.Starting
	})
	for i, step := range steps {
		if step != "" {
			v.Starts(v.Nodes[i].Node, step)
		}
	}
}

// verdictOf asks one node for its verdict.
func verdictOf(ctx context.Context, cl *api.Cluster, n api.Node, allGroups bool) (*health.View, error) {
	limit := ConnectTimeout
	if n.Alive {
		limit += patience(cl)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	st, err := Get(ctx, n, adminapi.GetStatus{AllGroups: allGroups})
	if err != nil {
		return nil, err
	}
	if st.Cluster.ClusterID != cl.ClusterID || len(st.Health.Nodes) != len(st.Cluster.Nodes) {
		return nil, fmt.Errorf("it does not know cluster %s yet", cl.ClusterID)
	}
	v := &health.View{Cluster: &st.Cluster, Health: st.Health, Transfers: st.Transfers, Replicas: st.Compacting}
	for i, h := range v.Nodes {
		if known := cl.NodeByID(h.Node); known != nil {
			v.Cluster.Nodes[i].Admin = known.Admin
		}
		if h.State == api.NodeUnreachable {
			v.Missing = append(v.Missing, h.Node)
		}
	}
	return v, nil
}
