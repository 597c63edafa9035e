package clock

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
)

// Rules E1 to E3. All numbers are the hours by which a date is ahead.
func TestDates(t *testing.T) {
	const down, never = 100, 101
	errs := map[int]error{down: peers.ErrNotConnected}
	type rounds [][]int
	for name, tc := range map[string]struct {
		own, step           int
		others              rounds
		reached, now, ahead int
	}{
		"single node":       {own: 5, others: rounds{{}}, reached: 5, now: 5},
		"not compared":      {reached: never},
		"no answer":         {others: rounds{{down, down}}, reached: never},
		"ahead":             {own: 5, others: rounds{{0, 0}}, ahead: 5},
		"behind":            {own: -5, others: rounds{{0, 0}}, reached: -5, ahead: -5},
		"another is ahead":  {others: rounds{{5, 0}}},
		"another is behind": {others: rounds{{-5, 0, 0}}},
		"two of five":       {own: 5, others: rounds{{5, 0, 0, 0}}, ahead: 5},
		"one goes down":     {others: rounds{{5, 0}, {5, down}}},
		"one is removed":    {others: rounds{{5}, {}}},
		"tie":               {own: -5, others: rounds{{0, down}}, reached: -5, ahead: -5},
		"step ahead":        {step: 5, others: rounds{{0, 0}}, now: 5},
		"step back":         {step: -5, others: rounds{{0, 0}}, reached: -5},
	} {
		synctest.Test(t, func(t *testing.T) {
			in := func(hours int) time.Time { return time.Now().Add(time.Duration(hours) * time.Hour).Round(0) }
			c := New(func() time.Time { return in(tc.own) })
			for _, round := range tc.others {
				var replies []peers.Reply[reading]
				for i, hours := range round {
					replies = append(replies, peers.Reply[reading]{
						Node: ident.NodeID(i + 2), Answer: reading{in(hours), time.Now()}, Err: errs[hours],
					})
				}
				c.store(c.read(), replies)
				time.Sleep(time.Minute)
			}
			tc.own += tc.step
			reached := in(tc.reached)
			if tc.reached == never {
				reached = time.UnixMilli(0)
			}
			if !c.Reached().Equal(reached) || !c.Now().Equal(in(tc.now)) || c.Ahead().Hours() != float64(tc.ahead) {
				t.Errorf("%s: reached %v, now %v, ahead %v", name, c.Reached(), c.Now(), c.Ahead())
			}
		})
	}
}

func TestFoundersCountBeforeTheyRegister(t *testing.T) {
	cache := metadata.NewCache()
	sm := testkit.Must(metadata.Open(cache)(nil, "g1", nil, nil))
	genesis := &metadata.Genesis{ClusterID: "c", Coordinators: 1, Level: 1}
	for n := range byte(3) {
		genesis.Members = append(genesis.Members, metadata.GenesisMember{
			Node: ident.NodeID(n + 1), DirectoryID: ident.DirectoryID{n + 1}, Replica: ident.ReplicaID(n + 1),
		})
	}
	testkit.Must(sm.Apply([]raftgroup.Entry{{Index: 1, Term: 1, Data: testkit.Must(metadata.Encode(genesis))}}))
	if got := otherNodes(peers.Self{Node: 2, Metadata: cache}); !slices.Equal(got, []ident.NodeID{1, 3}) {
		t.Errorf("node 2 asks %v", got)
	}
}
