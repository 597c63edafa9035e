//go:build long

package nodes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
)

// TestCancelledMove moves one replica of each partition to another node and cancels the moves when half of them are
// done. Each partition must then be where it was or where it should go, and nothing may be left of the other state.
func TestCancelledMove(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 4})
	partitions := size(1000, 60)
	l := startLoad(t, c, partitions, 2*partitions)
	adm := kadm.NewClient(c.Client())
	adm.SetTimeoutMillis(60_000)
	before, target := assignments(t, adm), map[int32][]int32{}
	var req kadm.AlterPartitionAssignmentsReq
	for p, nodes := range before {
		target[p] = exchanged(nodes)
		req.Assign(topic, p, target[p])
	}
	alter(t, adm, req)
	moving := reassigned(t, adm, partitions)
	c.Eventually(10*time.Minute, "half of the moves are done", func() error {
		if moving = reassigned(t, adm, partitions); len(moving) > partitions/2 {
			return fmt.Errorf("%d are not", len(moving))
		}
		return nil
	})
	var cancel kadm.AlterPartitionAssignmentsReq
	for _, p := range moving {
		cancel.Assign(topic, p, nil)
	}
	began := time.Now()
	alter(t, adm, cancel)
	c.Eventually(time.Minute, "nothing moves", func() error { return still(c) })
	t.Logf("cancelled %d moves: nothing moves after %v; %v", len(moving), time.Since(began).Round(time.Millisecond),
		l.look())

	moved := 0
	for p, nodes := range assignments(t, adm) {
		switch {
		case slices.Equal(nodes, target[p]):
			moved++
		case !slices.Equal(nodes, before[p]):
			t.Errorf("partition %d is on %v, neither on %v nor on %v", p, nodes, before[p], target[p])
		}
	}
	if done := partitions - len(moving); moved < done {
		t.Errorf("%d partitions have moved, %d had before the cancellation", moved, done)
	}
	t.Logf("%d of %d partitions have moved", moved, partitions)
	c.Eventually(time.Minute, "the nodes have exactly the replicas of the metadata",
		func() error { return exact(t, c) })
	l.finish()
}

// exchanged returns a partition's nodes with the last one replaced by the node of the four that has no replica.
func exchanged(nodes []int32) []int32 {
	out := slices.Clone(nodes)
	out[len(out)-1] = 1 + 2 + 3 + 4 - nodes[0] - nodes[1] - nodes[2]
	return out
}

// assignments returns the nodes of each partition, the preferred leader first.
func assignments(t *testing.T, adm *kadm.Client) map[int32][]int32 {
	t.Helper()
	topics, err := adm.ListTopics(t.Context(), topic)
	if err != nil || topics.Error() != nil {
		t.Fatal(err, topics.Error())
	}
	all := map[int32][]int32{}
	for _, p := range topics[topic].Partitions {
		all[p.Partition] = p.Replicas
	}
	return all
}

// alter reassigns partitions, or cancels that. A move that ended meanwhile cannot be cancelled, which is no error here.
func alter(t *testing.T, adm *kadm.Client, req kadm.AlterPartitionAssignmentsReq) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	resp, err := adm.AlterPartitionAssignments(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range resp.Sorted() {
		if p.Err != nil && (req[topic][p.Partition] != nil || !errors.Is(p.Err, kerr.NoReassignmentInProgress)) {
			t.Fatalf("partition %d: %v %s", p.Partition, p.Err, p.ErrMessage)
		}
	}
}

// reassigned returns the partitions that move, as Kafka's tools see them.
func reassigned(t *testing.T, adm *kadm.Client, partitions int) []int32 {
	t.Helper()
	var all kadm.TopicsSet
	for p := range partitions {
		all.Add(topic, int32(p))
	}
	resp, err := adm.ListPartitionReassignments(t.Context(), all)
	if err != nil {
		t.Fatal(err)
	}
	var moving []int32
	for _, p := range resp.Sorted() {
		moving = append(moving, p.Partition)
	}
	return moving
}

// still returns an error while a node knows a move or a new replica.
func still(c *harness.Cluster) error {
	for _, n := range c.Nodes() {
		var v api.Cluster
		if err := c.Get(n.ID, "/v1/cluster", &v); err != nil {
			return err
		}
		for _, p := range v.Topic(topic).Partitions {
			if p.Move != nil || slices.ContainsFunc(p.Replicas, func(r api.PartitionReplica) bool {
				return r.Joining || r.Learner || r.Lost
			}) {
				return fmt.Errorf("node %d: %s has %+v and moves to %+v", n.ID, p.RaftGroup, p.Replicas, p.Move)
			}
		}
	}
	return nil
}

// exact returns an error unless each node runs and stores exactly the replicas that the metadata gives it, and sends
// and receives no snapshot.
func exact(t *testing.T, c *harness.Cluster) error {
	v := view(t, c)
	groups := slices.Clone(v.Internal)
	for _, topic := range v.Topics {
		groups = append(groups, topic.Partitions...)
	}
	for _, n := range c.Nodes() {
		var want []string
		for _, g := range groups {
			for _, r := range g.Replicas {
				if int(r.Node) == n.ID {
					want = append(want, fmt.Sprintf("%s.%d", g.RaftGroup, r.ReplicaID))
				}
			}
		}
		var rs api.Replicas
		if err := c.Get(n.ID, "/v1/replicas", &rs); err != nil {
			return err
		}
		var runs []string
		for _, r := range rs.Replicas {
			runs = append(runs, fmt.Sprintf("%s.%d", r.RaftGroup, r.ReplicaID))
			if r.State != "running" || (r.Role == "learner" && r.RaftGroup != "__meta") { // its number of voters is odd
				return fmt.Errorf("node %d: %s is a %s, %s %s", n.ID, r.RaftGroup, r.Role, r.State, r.Reason)
			}
		}
		slices.Sort(want)
		slices.Sort(runs)
		if !slices.Equal(runs, want) {
			return fmt.Errorf("node %d runs %v, the metadata has %v", n.ID, runs, want)
		}
		if err := clean(c, n, len(want)); err != nil {
			return err
		}
	}
	return nil
}

// clean returns an error if a node has other directories than one for each replica, each with one generation, or
// if it transfers anything.
func clean(c *harness.Cluster, n harness.Node, replicas int) error {
	var transfers struct {
		Transfers []api.Transfer `json:"transfers"`
	}
	if err := c.Get(n.ID, "/v1/transfers", &transfers); err != nil {
		return err
	}
	if len(transfers.Transfers) > 0 {
		return fmt.Errorf("node %d: %+v", n.ID, transfers.Transfers)
	}
	root := filepath.Join(n.Dir, "replicas")
	dirs, err := os.ReadDir(root)
	if err != nil {
		return err
	}
	if len(dirs) > replicas { // an empty replica has none
		return fmt.Errorf("node %d has %d directories for %d replicas", n.ID, len(dirs), replicas)
	}
	for _, d := range dirs {
		generations, err := os.ReadDir(filepath.Join(root, d.Name()))
		if err != nil {
			return err
		}
		if len(generations) != 1 || strings.Contains(generations[0].Name(), "staging") {
			return fmt.Errorf("node %d: %s has %v", n.ID, d.Name(), generations)
		}
	}
	return nil
}
