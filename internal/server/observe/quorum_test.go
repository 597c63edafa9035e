package observe

import (
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

func TestShortfall(t *testing.T) {
	dirID := func(n byte) ident.DirectoryID { return ident.DirectoryID{n} }
	voter := func(n byte) raftgroup.Member {
		return raftgroup.Member{Replica: ident.ReplicaID(n), Node: ident.NodeID(n), DirectoryID: dirID(n)}
	}
	three := []raftgroup.Member{voter(1), voter(2), voter(3)}
	type stores map[ident.NodeID]ident.DirectoryID
	for _, tc := range []struct {
		name    string
		voters  []raftgroup.Member
		at      stores
		short   bool
		lost    bool
		present int
	}{
		{"all there", three, stores{1: dirID(1), 2: dirID(2), 3: dirID(3)}, false, false, 0},
		{"one away", three, stores{1: dirID(1), 3: dirID(3)}, false, false, 0},
		{"one replaced", three, stores{1: dirID(1), 2: dirID(9), 3: dirID(3)}, false, false, 0},
		{"two away", three, stores{1: dirID(1)}, true, false, 1},
		{
			"one away, one replaced", three,
			stores{1: dirID(1), 2: dirID(9)},
			true, false, 1,
		},
		{
			"two replaced", three,
			stores{1: dirID(1), 2: dirID(9), 3: dirID(8)},
			true, true, 1,
		},
		{
			"two replaced, the third away", three,
			stores{2: dirID(9), 3: dirID(8)},
			true, true, 0,
		},
		{"one of two replaced", three[:2], stores{1: dirID(1), 2: dirID(9)}, true, true, 1},
		{"two stalled", three, stores{1: dirID(1), 2: dirID(2), 3: dirID(3)}, true, false, 1},
		{"alone", three[:1], stores{1: dirID(1)}, false, false, 0},
		{"nobody known", nil, stores{1: dirID(1)}, false, false, 0},
	} {
		nodes := map[ident.NodeID]presentNode{}
		for id, directory := range tc.at {
			nodes[id] = presentNode{directory, id != 1 && strings.Contains(tc.name, "stalled")}
		}
		f := shortfallOf(tc.voters, presenceOf(nodes), 0)
		if f == nil != !tc.short {
			t.Errorf("%s: %+v", tc.name, f)
			continue
		}
		if f == nil {
			continue
		}
		text := shortfallText([]api.MissingQuorum{*f}, 10)
		testkit.Golden(t, tc.name, text)
		if f.Lost != tc.lost || f.Present != tc.present || f.Present+len(f.Missing) != f.Voters {
			t.Errorf("%s: %+v, %q", tc.name, f, text)
		}
		// Recovery is proposed only after other disks were seen in the place of the lost ones.
		f.RaftGroup = metadata.MetaTopic
		if hint := api.MissingQuorumHint([]api.MissingQuorum{*f}); tc.lost != strings.Contains(hint,
			"cluster recover") {
			t.Errorf("%s: hint %q", tc.name, hint)
		}
		// A node that is away may have the last copy, so the hint must protect its disk.
		testkit.Golden(t, tc.name+": hint", api.MissingQuorumHint([]api.MissingQuorum{*f}))
	}
}

func TestShortfallTextIsBounded(t *testing.T) {
	fs := []api.MissingQuorum{{RaftGroup: "a"}, {RaftGroup: "b"}, {RaftGroup: "c"}}
	testkit.Golden(t, "", shortfallText(fs, 2))
}

// TestQuorumIsToldOnce: a state that lasts for two checks is logged once, and so is its end.
func TestQuorumIsToldOnce(t *testing.T) {
	var w quorumWatch
	var got []quorumChange
	for _, text := range []string{"", "a", "", "a", "a", "a", "b", "b", "b", "", "", ""} {
		got = append(got, w.look(text))
	}
	want := []quorumChange{0, 0, 0, 0, quorumShort, 0, 0, quorumShort, 0, 0, quorumBack, 0}
	if !slices.Equal(got, want) {
		t.Fatalf("%v, want %v", got, want)
	}
}

// The voter on node 1 is unsure. Nodes behind the present ones are away.
func TestShortfallOfAnUnsureVoter(t *testing.T) {
	for _, tc := range []struct {
		voters, present int
		isLastReplaced  bool
		want            string
	}{
		{voters: 1, present: 1},
		{voters: 3, present: 3},
		{voters: 5, present: 4},
		{voters: 3, present: 2, want: api.UnsureHint},
		{voters: 5, present: 3, want: api.UnsureHint},
		{voters: 3, present: 3, isLastReplaced: true, want: api.MissingQuorumHint([]api.MissingQuorum{{Lost: true}})},
	} {
		var voters []raftgroup.Member
		nodes := map[ident.NodeID]presentNode{}
		for n := 1; n <= tc.voters; n++ {
			voters = append(voters, raftgroup.Member{Replica: ident.ReplicaID(n), Node: ident.NodeID(n)})
			if n <= tc.present {
				nodes[ident.NodeID(n)] = presentNode{}
			}
		}
		if tc.isLastReplaced {
			voters[tc.voters-1].DirectoryID = ident.DirectoryID{9}
		}

		got := ""
		if f := shortfallOf(voters, presenceOf(nodes), 1); f != nil {
			got = api.MissingQuorumHint([]api.MissingQuorum{*f})
		}
		if got != tc.want {
			t.Errorf("%+v: %q", tc, got)
		}
	}
}
