package group

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/share/sharestate"
)

// reread returns the state after a checkpoint.
func reread(m *StateMachine) *state {
	var b bytes.Buffer
	testkit.Must(m.st.WriteTo(&b))
	return testkit.Must(readState(b.Bytes()))
}

// Rule P5 for share groups: records that get the offsets of lost ones are not finished.
func TestShareStateEndsWithItsPartition(t *testing.T) {
	before := sharestate.State{Number: 3, Start: 10, Runs: sharestate.RunsOf(
		sharestate.Run{First: 12, End: 16, FailedDeliveries: sharestate.Finished},
		sharestate.Run{First: 18, End: 20, FailedDeliveries: 2},
	)}
	cut := sharestate.Run{First: 12, End: 14, FailedDeliveries: sharestate.Finished}
	for end, want := range map[int64]sharestate.State{
		7:  {Number: 3, Start: 7},
		12: {Number: 3, Start: 10},
		14: {Number: 3, Start: 10, Runs: sharestate.RunsOf(cut)},
		20: before,
	} {
		m := &StateMachine{st: newState()}
		share := nextgen.New("s", nextgen.Share, 1)
		share.Version = 1
		m.st.groups.Set("s", &groupState{nextGen: share})
		m.st.shareState.Set(shareStateKey("s", 5), &before)
		m.Limit(&metadata.Image{}, map[ident.RaftGroupID]int64{5: end})
		got := reread(m).shareStateOf("s")[0]
		if !slices.Equal(got.Append(nil), want.Append(nil)) {
			t.Errorf("end %d: %+v, want %+v", end, got.State, want)
		}
	}
}

func TestDropMembers(t *testing.T) {
	m := &StateMachine{st: newState()}
	m.st.put(&Group{ID: "classic", Version: 4, Generation: 7, Leader: "a", Members: []Member{{ID: "a"}}})
	nextGen := nextgen.New("modern", nextgen.Consumer, 7)
	nextGen.Version, nextGen.Members = 4, []*nextgen.Member{{ID: "a", Epoch: 7}}
	m.st.groups.Set("modern", &groupState{nextGen: nextGen})
	m.DropMembers(time.UnixMilli(1234))
	for _, id := range []string{"classic", "modern"} {
		if g := reread(m).group(id); g.hasMembers() || g.generation() != 8 || g.emptySinceMs() != 1234 {
			t.Errorf("%s: %+v, %+v", id, g.meta, g.nextGen)
		}
	}
}

// The metadata of a new cluster may be older than its shards. Then it gives out the ids of lost partitions again.
func TestNewPartitionsInheritNothingAfterALoss(t *testing.T) {
	m := &StateMachine{st: newState()}
	share := nextgen.New("s", nextgen.Share, 1)
	share.Version = 1
	m.st.groups.Set("s", &groupState{nextGen: share})
	m.st.shareState.Set(shareStateKey("s", 20), &sharestate.State{Number: 1, Start: 500})
	m.st.shareState.Set(shareStateKey("s", subscriptionMarkKey("t")), &sharestate.State{Number: 1, Start: 21})
	m.Limit(&metadata.Image{NextRaftGroup: 20}, nil)
	if got := reread(m).shareStateOf("s"); len(got) != 1 || got[0].Start != 20 {
		t.Errorf("%+v", got)
	}
}
