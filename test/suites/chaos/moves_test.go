//go:build long

package chaos

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// moveNemeses change which nodes have the replicas, and which of them lead. test/suites/cluster/nodes has more nodes, and
// drains them.
var moveNemeses = []nemesis{
	{"take replicas away", takeReplicas},
	{"elect leaders", electLeaders},
}

// takeReplicas takes one replica of some partitions away and gives it back, often before it has gone. In half of the
// cases a node is killed meanwhile.
func takeReplicas(e *env) string {
	adm := e.admin()
	fewer, all := kadm.AlterPartitionAssignmentsReq{}, kadm.AlterPartitionAssignmentsReq{}
	for p := range int32(e.l.o.partitions) {
		nodes := e.shuffled()
		if e.rng.IntN(2) == 0 {
			fewer.Assign(e.l.o.topic, p, nodes[:2])
			all.Assign(e.l.o.topic, p, e.shuffled())
		}
	}
	e.assign(adm, fewer)
	d := e.between(0, time.Second)
	killed := ""
	if e.rng.IntN(2) == 0 {
		id := e.anyNode()
		e.signal(id, syscall.SIGKILL)
		e.gone(id)
		e.c.Restart(id)
		killed = fmt.Sprintf(", node %d killed", id)
	}
	e.assign(adm, all)
	return fmt.Sprintf("of %d partitions, back after %v%s", len(fewer[e.l.o.topic]), d, killed)
}

// electLeaders gives every partition another preferred leader and lets it lead at once.
func electLeaders(e *env) string {
	adm := e.admin()
	req := kadm.AlterPartitionAssignmentsReq{}
	for p := range int32(e.l.o.partitions) {
		req.Assign(e.l.o.topic, p, e.shuffled())
	}
	e.assign(adm, req)
	elected := 0
	e.c.Eventually(20*time.Second, "an election is answered", func() error {
		ctx, cancel := context.WithTimeout(e.t.Context(), 5*time.Second)
		defer cancel()
		var all kadm.TopicsSet
		for p := range int32(e.l.o.partitions) {
			all.Add(e.l.o.topic, p)
		}
		results, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, all)
		elected = 0
		for _, r := range results[e.l.o.topic] {
			if r.Err == nil {
				elected++
			}
		}
		return err
	})
	return fmt.Sprintf("%d of %d moved", elected, e.l.o.partitions)
}

func (e *env) admin() *kadm.Client {
	adm := kadm.NewClient(e.c.Client())
	adm.SetTimeoutMillis(5000)
	return adm
}

// shuffled returns the three nodes in random order.
func (e *env) shuffled() []int32 {
	nodes := []int32{1, 2, 3}
	e.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// assign repeats a reassignment until each partition has accepted it: other nemeses may still replace replicas.
func (e *env) assign(adm *kadm.Client, req kadm.AlterPartitionAssignmentsReq) {
	e.t.Helper()
	e.c.Eventually(40*time.Second, "a reassignment is accepted", func() error {
		ctx, cancel := context.WithTimeout(e.t.Context(), 5*time.Second)
		defer cancel()
		resp, err := adm.AlterPartitionAssignments(ctx, req)
		errs := []error{err}
		for _, p := range resp.Sorted() {
			if errors.Is(p.Err, kerr.InvalidReplicaAssignment) {
				e.t.Fatalf("partition %d to %v: %v %s", p.Partition, req[p.Topic][p.Partition], p.Err, p.ErrMessage)
			}
			errs = append(errs, p.Err)
		}
		return errors.Join(errs...)
	})
}
