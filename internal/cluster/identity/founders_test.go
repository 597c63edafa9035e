package identity

import (
	"fmt"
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

func TestKnownFounders(t *testing.T) {
	ours := []ident.NodeID{1, 2, 3}
	for _, c := range []struct {
		node  ident.NodeID
		peers []ident.NodeID
		want  string // of a node that sends only the digest
	}{
		{1, nil, "[1]"}, {1, []ident.NodeID{1}, "[1]"}, {1, ours, "[1 2 3]"}, {4, ours, "[]"}, {1, ours[:2], "unknown"},
	} {
		addrs := map[ident.NodeID]string{}
		for _, n := range c.peers {
			addrs[n] = ""
		}
		h := Hello{Node: c.node, DirectoryID: ident.DirectoryID{1}, State: Blank, PeersHash: PeersHash(addrs)}
		received := func() string {
			founders := testkit.Must(DecodeHello(testkit.Must(h.Encode()))).KnownFounders(ours)
			if founders == nil {
				return "unknown"
			}
			return fmt.Sprint(founders)
		}
		if got := received(); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}

		cfg := settingsOf(c.node, c.peers...)
		for _, cfg.Node.EmptyDir = range []config.EmptyDir{config.AwaitInit, config.RequireFormat} {
			h.Founders = Founders(cfg)
			if got := received(); got != "[]" {
				t.Errorf("%+v, with the rule %d for empty directories: %s", c, cfg.Node.EmptyDir, got)
			}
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
