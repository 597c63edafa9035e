package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/transport"
)

// TestSurvivorRestartsBesideForeignNodes restarts a node that is its cluster's only voter. It serves again although
// nodes of another cluster answer at its configured peers' addresses and refuse it before it leads.
func TestSurvivorRestartsBesideForeignNodes(t *testing.T) {
	addrs := []string{"", testkit.Addr(t), testkit.Addr(t), testkit.Addr(t)}
	mem := vfs.NewCrashableMem()
	b := standalone(t, testConfig(t, map[string]string{"raft.listen": addrs[1]}), mem)
	serves := func(b *Broker) func() error {
		return func() error {
			if s := b.session(); s == nil || !s.serving.Load() {
				return errors.New("not yet")
			}
			return nil
		}
	}
	eventually(t, "it serves", serves(b))
	b.Stop()
	if err := b.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, n := range []ident.NodeID{2, 3} {
		h := identity.Hello{
			Node:        n,
			DirectoryID: ident.NewDirectoryID(),
			State:       identity.Member,
			Cluster:     identity.NewClusterID(),
			Boot:        1,
			Run:         1,
			RaftAddr:    addrs[n],
		}
		fakeThat(t, transport.Refusal{Code: refusedForeignCluster, Text: "another cluster"}, h, addrs[1], nil)
	}
	cfg := testConfig(t, map[string]string{
		"raft.listen": addrs[1], "cluster.peers": fmt.Sprintf("1@%s,2@%s,3@%s", addrs[1], addrs[2], addrs[3]),
	})
	for range 3 {
		again, err := Start(t.Context(),
			Options{Config: cfg, Log: slog.New(slog.DiscardHandler), Version: "test", FS: mem})
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, "it serves again", serves(again))
		eventually(t, "both peers refuse it", func() error {
			for _, p := range again.session().tr.Peers() {
				if !p.RefusedLast || p.Refusal.Code != refusedForeignCluster {
					return fmt.Errorf("node %d does not", p.Node)
				}
			}
			return nil
		})
		if err := again.session().member.CheckForeignCluster(); err != nil {
			t.Errorf("it would end: %v", err)
		}
		again.Stop()
		if err := again.Wait(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
