//go:build integration

package broker

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/transport"
)

// TestFirstNodeOfAGrownCluster: node 1 has only itself as a peer, at an address that other machines might reach. The
// others refuse the loss of its disk, also while it is down. It rejoins nevertheless.
func TestFirstNodeOfAGrownCluster(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.Configure(func(cfg *config.Config) { cfg.Cluster.Peers = slices.Clone(cfg.Cluster.Peers[:1]) })
	_, port, _ := net.SplitHostPort(c.RaftAddr(1))
	c.Node(1).Config.Cluster.Peers[0].Addr = ":" + port
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	if !strings.Contains(c.env.Logs(), "listening for members") {
		t.Error("node 1 has founded its cluster at once")
	}

	refuses := func() error {
		check, err := c.broker(2).Source().MayStop(t.Context(), api.StopQuestion{Nodes: []int32{1}, Destroy: true})
		if err != nil || len(check.Risks) != 1 || check.Risks[0].Kind != api.WouldFound {
			return fmt.Errorf("%+v, %w", check, err)
		}
		return nil
	}
	eventually(t, "only its settings keep node 1 from losing its disk", refuses)
	c.awaitProblem(api.WouldFound)
	c.Stop(1)
	eventually(t, "the others remember its settings", refuses)

	c.Node(1).Disk = vfs.NewCrashableMem()
	c.Start(1)
	c.serving(1)
	if n := strings.Count(c.env.Logs(), "founded cluster"); n != 1 {
		t.Errorf("%d clusters were founded", n)
	}
}

// TestNoConsentAfterAMember: the founders were wiped together, and a later member has reached only one of them.
func TestNoConsentAfterAMember(t *testing.T) {
	t.Parallel()
	first, mine := testkit.Addr(t), testkit.Addr(t)
	cfg := testConfig(t, map[string]string{
		"node.id": "2", "raft.listen": mine, "cluster.peers": "1@" + first + ",2@" + mine,
	})
	s := openWithoutRunning(t, unopened(t, cfg, vfs.NewCrashableMem()))
	defer func() { testkit.NoErr(t, s.Stop(t.Context())) }()

	proposer := identity.Hello{Node: 1, DirectoryID: ident.NewDirectoryID(), State: identity.Blank, Boot: 1}
	g := identity.NewGenesis(identity.Situation{
		Node: 1, Peers: []ident.NodeID{1, 2}, Me: proposer, Live: map[ident.NodeID]identity.Hello{2: s.member.Hello()},
	}, 1)
	member := identity.Hello{Node: 3, DirectoryID: ident.NewDirectoryID(), MaxVersion: feature.Latest, Boot: 1, Run: 1}
	methods := transport.Methods{}
	s.member.AddMethods(methods)

	// The founding goes on when that member is wiped, too.
	for _, state := range []identity.State{identity.Member, identity.Blank} {
		member.State, member.Cluster = state, map[identity.State]string{identity.Member: "old"}[state]
		testkit.Must(s.member.AcceptHello(testkit.Must(member.Encode())))
		from := transport.PeerInfo{Node: 1, DirectoryID: proposer.DirectoryID}
		_, err := methods.Call(t.Context(), from, "boot.prepare", testkit.Must(json.Marshal(g)))
		if (err == nil) != (state == identity.Blank) {
			t.Errorf("after the Hello of a node that is %s: %v", state, err)
		}
	}
}
