package observe

import (
	"maps"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

// While a wiped node's replica is replaced, the group has two followers on that node. Two equal series would make all
// of /metrics an error.
func TestNewestOnTellsANodeOnce(t *testing.T) {
	got := map[ident.NodeID]uint64{}
	for _, f := range newestByNode([]raftgroup.Follower{
		{Node: 2, Replica: 5, Lag: 1}, {Node: 3, Replica: 9, Lag: 20}, {Node: 3, Replica: 6, Lag: 999},
	}) {
		got[f.Node] += f.Lag
	}
	want := map[ident.NodeID]uint64{2: 1, 3: 20}
	if !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// TestIsBehind: a group counts as under-replicated if a voter is away, halted, receives a snapshot or lags. A learner
// does not count: it is an additional replica.
func TestIsBehind(t *testing.T) {
	good := raftgroup.Follower{Alive: true, State: "StateReplicate", Lag: 10}
	away := good
	halted := good
	snapshot := good
	lags := good
	learner := good
	away.Alive = false
	halted.Halted = true
	snapshot.State = "StateSnapshot"
	lags.Lag = 10_000
	learner.Learner, learner.State = true, "StateSnapshot"
	for _, c := range []struct {
		f    raftgroup.Follower
		want bool
	}{{good, false}, {away, true}, {halted, true}, {snapshot, true}, {lags, true}, {learner, false}} {
		if isBehind(c.f) != c.want {
			t.Errorf("%+v: %v", c.f, !c.want)
		}
	}
}
