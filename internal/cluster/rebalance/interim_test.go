package rebalance

import (
	"fmt"
	"slices"
	"testing"

	"chronik/internal/base/ident"
)

// afterDeath counts the partitions that each node leads after the death of one.
func (l layout) afterDeath(dead ident.NodeID) []int {
	var leads []int
	for n := range l.racks {
		if ident.NodeID(n+1) != dead {
			leads = append(leads, 0)
		}
	}
	for _, nodes := range slices.Concat(l.topics...) {
		interimLeader := slices.DeleteFunc(slices.Clone(nodes), func(n ident.NodeID) bool { return n == dead })[0]
		if interimLeader > dead {
			interimLeader--
		}
		leads[interimLeader-1]++
	}
	return leads
}

// oldLayout returns the partitions of a cluster in which apply has chosen the nodes.
func oldLayout(t *testing.T, nodes, racks int, partitions int32, replication int16) layout {
	t.Helper()
	l := layout{racks: make([]string, nodes), topics: make([][][]ident.NodeID, 1)}
	m := newCluster(t, nodes)
	for i := range nodes {
		if racks > 1 {
			l.racks[i] = fmt.Sprint("r", i%racks)
		}
		c := registration(i + 1)
		c.Rack = l.racks[i]
		m.must(c)
	}
	m.topic("t0", partitions, replication)
	for _, p := range m.Image().Topic("t0").Partitions {
		l.topics[0] = append(l.topics[0], p.ReplicaNodes())
	}
	return l
}

// mostAfterDeath returns the most partitions that any node would lead after the death of another, in percent of the
// mean. It leaves out differences of up to two partitions.
func (l layout) mostAfterDeath() int {
	most := 0
	for n := range l.racks {
		after := l.afterDeath(ident.NodeID(n + 1))
		sum := 0
		for _, leads := range after {
			sum += leads
		}
		if best := (sum + len(after) - 1) / len(after); slices.Max(after) > best+2 {
			most = max(most, slices.Max(after)*len(after)*100/sum)
		}
	}
	return most
}

// In a cluster in which apply has chosen the nodes, one node is the interim leader of nearly all partitions of another.
// New orders of the voters help without any copy of data if there are three replicas. Even also moves replicas, where
// that is necessary:
// after that, no death leaves a node with a quarter more leaderships than the mean.
func TestEvenAfterDeath(t *testing.T) {
	t.Parallel()
	for nodes := 3; nodes <= 12; nodes++ {
		for _, racks := range []int{1, 3} {
			for _, replication := range []int16{2, 3} {
				for _, partitions := range []int32{7, 105, 500} {
					name := fmt.Sprintf("%d partitions with %d replicas on %d nodes in %d racks", partitions,
						replication, nodes, racks)
					testEvenAfterDeath(t, name, oldLayout(t, nodes, racks, partitions, replication))
				}
			}
		}
	}
}

func testEvenAfterDeath(t *testing.T, name string, l layout) {
	t.Helper()
	before := l.mostAfterDeath()
	orders := l.state(t).Leaders()
	for _, c := range orders {
		if len(c.New()) > 0 {
			t.Errorf("%s: a new order copies data: %v", name, c.Nodes)
		}
	}
	ordered := l.after(orders).mostAfterDeath()
	most := 150
	if len(l.racks) <= 4 {
		most = 115
	}
	if replicas := len(l.topics[0][0]); replicas == 3 && ordered > most {
		t.Errorf("%s: after a death a node leads %d %% of the mean, with new orders %d %%", name, before, ordered)
	}
	next := l.after(l.state(t).Even())
	if most := next.mostAfterDeath(); most > 130 {
		t.Errorf("%s: after a death a node leads %d %% of the mean, after the plan %d %%", name, before, most)
	}
	if replicas, leaders := next.counts(); !evenEnough(leaders) || (l.racks[0] == "" && !evenEnough(replicas)) {
		t.Errorf("%s: replicas %v, leaders %v", name, replicas, leaders)
	}
	if again := next.state(t).Even(); len(again) > 0 {
		t.Errorf("%s: a second plan of %d changes", name, len(again))
	}
}
