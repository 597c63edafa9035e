//go:build integration

package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/test/lib/harness/inproc"
)

// snapshot returns nodes on other hosts, which have what a power cut would leave of the disks.
func (c *trio) snapshot() *trio {
	cfg := c.config(1)
	copied := &trio{c.env.NewCluster("copy", 3, map[string]string{
		"raftlog.max_bytes": "8MiB", "raftlog.file_bytes": fmt.Sprint(logFile), "registry.listen": "",
		"raft.heartbeat_interval": cfg.Raft.HeartbeatInterval.String(),
		"raft.election_timeout":   cfg.Raft.ElectionTimeout.String(),
	}), c.t, c.env}
	for node := 1; node <= 3; node++ {
		copied.Node(node).Disk = c.Disk(node).CrashClone(vfs.CrashCloneCfg{})
	}
	return copied
}

func (c *trio) identities() (all []ident.DirectoryID) {
	for _, node := range c.Running() {
		all = append(all, c.parts(node).dataDir.ID())
	}
	return all
}

// exitsWith waits for the end of a node's process.
func (c *trio) exitsWith(node int, text string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	if err := c.Wait(ctx, node); err == nil || !strings.Contains(err.Error(), text) {
		c.t.Fatalf("node %d: %v", node, err)
	}
}

// isUnharmed checks the original, which has 5 records, and returns what its health says of copies.
func (c *trio) isUnharmed(was []ident.DirectoryID) (notes []string) {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	if now := c.identities(); !slices.Equal(now, was) {
		c.t.Fatalf("the identities were %v, and are %v", was, now)
	}
	c.produce(5, 5)
	c.awaitWipeSignals()
	for _, p := range c.broker(1).Source().Health(c.t.Context()).Problems {
		if p.Kind == "intruder" && p.Level == api.LevelNote {
			notes = append(notes, p.Text)
		}
	}
	return notes
}

func TestCopiedClusterEnds(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		was, copied := c.identities(), c.snapshot()
		for range 3 { // its counters pass those of the original
			copied.Start(1, 2, 3)
			for node := 1; node <= 3; node++ {
				copied.exitsWith(node, "this node is a copy")
			}
		}
		if notes := c.isUnharmed(was); !slices.Contains(notes,
			"a copy of node 1 at "+copied.RaftAddr(1)+" has tried to connect in the last hour, and was refused") {
			t.Errorf("%q", notes)
		}
	})
}

// The copy is not behind in any counter, and the original of its node 2 is down.
func TestCopyWithAHistoryOfItsOwnIsRefused(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		was := c.identities()
		c.Stop(2)
		copied := c.snapshot()
		c.env.Net.Cut(inproc.Everyone, c.RaftAddr(1), c.RaftAddr(3))
		copied.Start(1, 2, 3)
		copied.ConfirmMoved()
		copied.serving(1, 2, 3)
		copied.produce(5, 20)
		copied.Stop(1, 2, 3)
		c.env.Net.Heal(inproc.Everyone, c.RaftAddr(1), c.RaftAddr(3))

		copied.Configure(func(cfg *config.Config) {
			cfg.Cluster.Peers = []config.Peer{{ID: 1, Addr: c.RaftAddr(1)}, {ID: 3, Addr: c.RaftAddr(3)}}
		})
		copied.Start(2)
		time.Sleep(10 * time.Second)
		if c.parts(1).tr.Connected(2) {
			t.Error("the original has accepted the copy")
		}
		c.Start(2)
		if notes := c.isUnharmed(was); len(notes) != 1 {
			t.Errorf("%q", notes)
		}
	})
}

// A cloned machine has the settings of its original, and listens on another address.
func TestClonedNodeEnds(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		was, copied := c.identities(), c.snapshot()
		copied.Configure(func(cfg *config.Config) { cfg.Cluster.Peers = c.config(1).Cluster.Peers })
		copied.Start(2)
		time.Sleep(3 * time.Second)
		if err := copied.parts(2).observe.Ready(); err == nil || !strings.Contains(err.Error(), "copies.md") {
			t.Errorf("its readiness says %v", err)
		}
		copied.exitsWith(2, "running in another process")
		if notes := c.isUnharmed(was); len(notes) != 1 || !strings.HasPrefix(notes[0], "a copy of node 2 at ") {
			t.Errorf("%q", notes)
		}
	})
}

func TestCopyOfOneNodeEnds(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		was, copied := c.identities(), c.snapshot()
		copied.Configure(func(cfg *config.Config) {
			cfg.Cluster.Peers = slices.Clone(c.config(1).Cluster.Peers)
			cfg.Cluster.Peers[1].Addr = copied.RaftAddr(2)
		})
		copied.Start(2)
		copied.exitsWith(2, "this node is a copy")
		if notes := c.isUnharmed(was); len(notes) != 1 {
			t.Errorf("%q", notes)
		}
	})
}

// A peer that has the copy's address must not make it the successor of a node that only restarts.
func TestOlderCopyElsewhereKeepsItsIdentity(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		was, copied := c.identities(), c.snapshot()
		time.Sleep(time.Minute)
		c.Stop(3)
		copied.Configure(func(cfg *config.Config) {
			cfg.Cluster.Peers = slices.Clone(c.config(1).Cluster.Peers)
			cfg.Cluster.Peers[2].Addr = copied.RaftAddr(3)
		})
		copied.Start(3)
		time.Sleep(time.Second)
		c.parts(1).tr.SetPeer(3, copied.RaftAddr(3))
		copied.exitsWith(3, "this node is a copy")

		c.Start(3)
		c.isUnharmed(was)
	})
}

// The copy is of a disk that has been replaced since. So no peer knows a later state of it.
func TestReplacedCopyElsewhereCannotJoin(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		c.Stop(3)
		copied := c.snapshot()
		c.Node(3).Disk = vfs.NewCrashableMem()
		c.Start(3)
		c.awaitHealth()
		was := c.identities()

		c.Stop(3)
		copied.Configure(func(cfg *config.Config) {
			cfg.Cluster.Peers = slices.Clone(c.config(1).Cluster.Peers)
			cfg.Cluster.Peers[2].Addr = copied.RaftAddr(3)
		})
		copied.Start(3)
		time.Sleep(20 * time.Second)
		if err := copied.parts(3).observe.Ready(); err == nil || !strings.Contains(err.Error(), "copies.md") {
			t.Errorf("its readiness says %v", err)
		}
		c.Start(3)
		c.isUnharmed(was)
	})
}

// The copy has decommissioned its node 3, and answers at the address that the original's node 3 has for node 2.
func TestRemovalInACopyEndsNoOriginal(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		was := c.identities()
		c.Stop(1, 2, 3)
		copied := c.snapshot()
		copied.Start(1, 2, 3)
		copied.ConfirmMoved()
		copied.serving(1, 2, 3)
		copied.vacate(3, 1, 2)
		copied.submit(&metadata.RetireBroker{Node: 3, Forever: true})
		copied.exitsWith(3, "was removed")

		c.Start(1, 3)
		c.serving(1, 3)
		c.parts(3).tr.SetPeer(2, copied.RaftAddr(2))
		time.Sleep(20 * time.Second)
		copied.Stop(1, 2)
		c.Start(2)
		c.isUnharmed(was)
	})
}

func TestAllAddressesChange(t *testing.T) {
	for _, oldHosts := range []string{"are off", "refuse"} {
		withRecords(t, 3, func(t *testing.T, c *trio) {
			was := c.identities()
			c.Stop(1, 2, 3)
			if oldHosts == "are off" {
				c.env.Net.Hang(inproc.Everyone, c.RaftAddr(1), c.RaftAddr(2), c.RaftAddr(3))
			}
			moved := c.snapshot()
			moved.Start(1, 2)
			moved.waitsForConfirmation(1, 2)
			moved.ConfirmMoved()
			moved.serving(1, 2)
			time.Sleep(10 * time.Second)
			moved.Start(3)
			moved.serving(3)
			if notes := moved.isUnharmed(was); len(notes) > 0 {
				t.Errorf("%q", notes)
			}
		})
	}
}

// A clone with the settings of node 3 has run with a clone of node 1, and has got a new identity there.
func TestNoEvidenceFromANewIdentity(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		was, h := c.identities(), c.parts(3).member.Hello()
		c.Stop(3)
		time.Sleep(time.Second)
		h.DirectoryID, h.State, h.JoinOnly = ident.NewDirectoryID(), identity.Blank, true
		h.Seen = []identity.Sighting{{DirectoryID: was[0], Boot: 100, Run: 1}}
		if _, err := c.parts(1).network.AcceptHello(testkit.Must(h.Encode())); err == nil {
			t.Error("the Hello is accepted")
		}
		c.Start(3)
		c.isUnharmed(was)
	})
}

func TestNoEvidenceFromARefusedPeer(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		was, h := c.identities(), c.parts(3).member.Hello()
		c.Stop(3)
		time.Sleep(time.Second)
		h.Run += 2 // the same boot in another run
		h.Seen = []identity.Sighting{{DirectoryID: was[0], Boot: 100, Run: 1}}
		if _, err := c.parts(1).network.AcceptHello(testkit.Must(h.Encode())); err == nil {
			t.Error("the Hello is accepted")
		}
		c.Start(3)
		c.isUnharmed(was)
	})
}
