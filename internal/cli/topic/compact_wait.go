package topic

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

const (
	// followerPatience is how long a follower may apply nothing before 'topic compact --wait' gives it up.
	followerPatience = time.Minute
	followerPoll     = 100 * time.Millisecond
)

// askLeaders sends a request to all nodes. It does not wait for the others once all partitions have an answer.
func askLeaders(
	ctx context.Context, cl *api.Cluster, req adminapi.CompactTopic, partitions int,
) (answers []api.Compactions, errs []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers, errs = make([]api.Compactions, len(cl.Nodes)), make([]error, len(cl.Nodes))
	var mu sync.Mutex
	answered := map[int32]bool{}
	connect.AtOnce(cl, func(i int) {
		answers[i], errs[i] = connect.Ask(ctx, cl.Nodes[i], req)
		mu.Lock()
		defer mu.Unlock()
		for _, p := range answers[i].Partitions {
			answered[p.Partition] = true
		}
		if len(answered) == partitions {
			cancel()
		}
	})
	return answers, errs
}

// awaitFollowers returns when all replicas of a topic have applied what its leaders have now. Until then, a follower
// has the old values, and may serve them to consumers in its rack.
func awaitFollowers(ctx context.Context, cl *api.Cluster, t *api.Topic, patience time.Duration) error {
	want := map[int32]uint64{}
	var before uint64
	for moved, isFirst := time.Now(), true; ; isFirst = false {
		answers, errs := connect.AskEach(ctx, cl, adminapi.ListReplicas{})
		var sum uint64
		for _, a := range answers {
			for _, r := range a.Replicas {
				if r.Topic != t.Topic {
					continue
				}
				sum += min(r.AppliedIndex, want[r.Partition])
				if isFirst {
					want[r.Partition] = max(want[r.Partition], r.AppliedIndex)
				}
			}
		}
		if sum != before {
			before, moved = sum, time.Now()
		}

		var silent, lagging []error
		for i, n := range cl.Nodes {
			lags := func(r api.Replica) bool { return r.Topic == t.Topic && r.AppliedIndex < want[r.Partition] }
			if errs[i] != nil && hasReplica(t, n.ID) {
				silent = append(silent, fmt.Errorf("node %d may have old values until it returns: %w", n.ID, errs[i]))
			} else if slices.ContainsFunc(answers[i].Replicas, lags) {
				lagging = append(lagging, fmt.Errorf("node %d lags, and may still have old values", n.ID))
			}
		}
		if len(lagging) == 0 || time.Since(moved) >= patience || !task.Sleep(ctx, followerPoll) {
			return kafkaerr.Join(slices.Concat(silent, lagging))
		}
	}
}

func hasReplica(t *api.Topic, node int32) bool {
	return slices.ContainsFunc(t.Partitions, func(p api.Partition) bool {
		return slices.ContainsFunc(p.Replicas, func(r api.PartitionReplica) bool { return r.Node == node })
	})
}
