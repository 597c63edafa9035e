package identity

import (
	"slices"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

func settingsOf(node ident.NodeID, peers ...ident.NodeID) *config.Config {
	cfg := &config.Config{Node: config.Node{ID: node, EmptyDir: config.FoundCluster}}
	for _, n := range peers {
		cfg.Cluster.Peers = append(cfg.Cluster.Peers, config.Peer{ID: n})
	}
	return cfg
}

// TestFoundersAgreeWithDecide: an empty node proposes exactly if the others of its Founders are there.
func TestFoundersAgreeWithDecide(t *testing.T) {
	for _, peers := range [][]ident.NodeID{nil, {1}, {2}, {2, 1}, {2, 3}, {1, 2, 3}} {
		for _, there := range [][]ident.NodeID{nil, {2}, {3}, {2, 3}} {
			s := Situation{Node: 1, Peers: peers, Me: Hello{Node: 1, State: Blank}, Live: map[ident.NodeID]Hello{}}
			for _, n := range there {
				s.Live[n] = Hello{Node: n, DirectoryID: ident.DirectoryID{byte(n)}, State: Blank}
			}
			keepsDisk := func(n ident.NodeID) bool { return n != 1 && !slices.Contains(there, n) }
			if act := Decide(s); (act.Kind == ActPropose) != FoundsUnasked(Founders(settingsOf(1, peers...)), keepsDisk) {
				t.Errorf("peers %v, empty nodes %v: %s", peers, there, say(act))
			}
		}
	}
}

func TestANodeThatWaitsFoundsNoCluster(t *testing.T) {
	cfg := settingsOf(1, 1, 2, 3)
	for _, cfg.Node.EmptyDir = range []config.EmptyDir{config.AwaitInit, config.RequireFormat} {
		h := Hello{Node: 1, DirectoryID: ident.DirectoryID{1}, State: Blank, Founders: Founders(cfg)}

		// A node of release 0.10 takes nil for unknown founders.
		if got := testkit.Must(DecodeHello(testkit.Must(h.Encode()))).Founders; got == nil || len(got) > 0 {
			t.Errorf("with the rule %d for empty directories: %#v", cfg.Node.EmptyDir, got)
		}
	}
}

// TestHeardMemberPreventsFounding: a member has said Hello, and is not connected in both directions.
func TestHeardMemberPreventsFounding(t *testing.T) {
	blank := Hello{Node: 1, DirectoryID: ident.DirectoryID{1}, State: Blank}
	prepared := blank
	prepared.State, prepared.Genesis = Prepared, genesisOf(1, blank.DirectoryID)
	member := map[ident.NodeID]Hello{2: {Node: 2, State: Member, Cluster: "old"}}
	for want, s := range map[string]Situation{
		"wait for [2]": {Me: blank, Heard: member},
		"unprepare":    {Me: prepared, Heard: member},
		"wait":         {Me: blank, Early: true},
		"join via 2":   {Me: blank, Early: true, Heard: member, Live: member},
		"propose":      {Me: blank, Heard: map[ident.NodeID]Hello{2: {Node: 2, State: Blank}}},
	} {
		s.Node = 1
		if got := say(Decide(s)); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
