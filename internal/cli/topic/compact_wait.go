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
	// Each look asks all nodes for all their replicas.
	firstFollowerPoll, longestFollowerPoll = 50 * time.Millisecond, 2 * time.Second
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
	var pause time.Duration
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
			missing := partitionsOn(t, n.ID) // a node that starts or rebuilds does not list its replica yet
			for _, r := range answers[i].Replicas {
				if r.Topic == t.Topic && r.AppliedIndex >= want[r.Partition] {
					delete(missing, r.Partition)
				}
			}
			if errs[i] != nil && len(missing) > 0 {
				silent = append(silent, fmt.Errorf("node %d may have old values until it returns: %w", n.ID, errs[i]))
			} else if len(missing) > 0 {
				lagging = append(lagging, fmt.Errorf("node %d lags, and may still have old values", n.ID))
			}
		}
		pause = task.NextBackoff(pause, firstFollowerPoll, longestFollowerPoll)
		if len(lagging) == 0 || time.Since(moved) >= patience || !task.Sleep(ctx, pause) {
			return kafkaerr.Join(slices.Concat(silent, lagging))
		}
	}
}

// partitionsOn returns the partitions of a topic with a replica on a node.
func partitionsOn(t *api.Topic, node int32) map[int32]bool {
	own := map[int32]bool{}
	for _, p := range t.Partitions {
		if slices.ContainsFunc(p.Replicas, func(r api.PartitionReplica) bool { return r.Node == node && !r.Lost }) {
			own[p.Partition] = true
		}
	}
	return own
}
