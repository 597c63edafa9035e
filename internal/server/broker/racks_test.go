//go:build integration

package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/test/lib/harness/inproc"
)

// startInRacks starts four nodes. The first voters of the metadata, and topic t, are in the racks a, b, b.
func (c *trio) startInRacks(balance bool) {
	c.t.Helper()
	for i, rack := range []string{"a", "b", "b", "c"} {
		c.config(i + 1).Node.Rack = rack
		inproc.SetClusterValue(c.config(i+1), "cluster.balance_racks", balance)
	}
	c.Start(1, 2, 3, 4)
	c.serving(1, 2, 3, 4)
	c.place(1, 2, 3)
	c.produce(0, 3)
}

// awaitSpread waits until node 4 votes in all groups.
func (c *trio) awaitSpread(limit time.Duration) {
	c.t.Helper()
	c.env.Eventually(limit, "all groups have a voter in rack c", func() error {
		for p := range c.parts(1).meta.Image().RaftGroups() {
			if nodes := p.ReplicaNodes(); !slices.Contains(nodes, 4) || !slices.Contains(nodes, 1) {
				return fmt.Errorf("%s is on %v", p.Name(), nodes)
			}
		}
		return nil
	})
}

func TestSpreadIsRepaired(t *testing.T) {
	inVirtualTime(t, 4, func(t *testing.T, c *trio) {
		c.startInRacks(true)
		c.explains("rack_spread", time.Minute, maskNode)
		c.awaitSpread(2 * time.Minute)

		c.Crash(2, 3)
		c.produce(3, 3)
		testkit.Must(kadm.NewClient(c.client(1)).CreateTopic(t.Context(), 1, 1, nil, "later"))
	})
}

func TestRebalanceRepairsTheSpread(t *testing.T) {
	inVirtualTime(t, 4, func(t *testing.T, c *trio) {
		c.startInRacks(false)
		time.Sleep(90 * time.Second)
		c.explains("rack_spread", time.Minute, maskNode)

		plan := rebalance(t, c.broker(1), true).Planned
		if len(plan) != 2 || plan[0].RaftGroup != metadata.MetaTopic || plan[0].To != 4 || plan[1].To != 4 {
			t.Fatalf("%+v", plan)
		}
		if got := rebalance(t, c.broker(1), false); len(got.Begun) != 2 {
			t.Errorf("%+v", got)
		}
		c.awaitSpread(10 * time.Second)
	})
}

// TestMetadataLeaderGivesUpItsVote: it hands over first, so the metadata does not wait for an election.
func TestMetadataLeaderGivesUpItsVote(t *testing.T) {
	inVirtualTime(t, 4, func(t *testing.T, c *trio) {
		c.startInRacks(false)
		s := c.parts(4)
		meta, leader := s.meta.Image().Meta, s.leaders.Get(ident.MetaRaftGroup).Node
		c.submit(&metadata.SwapMetaVoter{
			Generation: meta.Generation, Dead: meta.OnNode(leader).ID, With: meta.OnNode(4).ID,
		})
		c.env.Eventually(c.config(4).Raft.ElectionTimeout/2, "the former leader is a learner", func() error {
			if r := s.meta.Image().Meta.OnNode(leader); !r.Learner {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	})
}
