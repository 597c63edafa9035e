//go:build integration

package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
)

// waitsForConfirmation checks that nodes serve no client, and say what to run.
func (c *trio) waitsForConfirmation(nodes ...int) {
	c.t.Helper()
	time.Sleep(20 * time.Second)
	for _, node := range nodes {
		if err := c.parts(node).observe.Ready(); err == nil || !strings.Contains(err.Error(), "cluster confirm moved") {
			c.t.Fatalf("the readiness of node %d says %v", node, err)
		}
	}
}

// The wait survives a restart, and a node that joins empty does not end it.
func TestMovedClusterWaits(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		c.Stop(1, 2, 3)
		moved := c.snapshot()
		moved.Node(3).Disk = vfs.NewCrashableMem()
		for range 2 {
			moved.Stop(1, 2, 3)
			moved.Start(1, 2, 3)
			moved.waitsForConfirmation(1, 2, 3)
		}

		staging := moved.Disk(1).CrashClone(vfs.CrashCloneCfg{})
		rep := testkit.Must(restore.Recover(t.Context(),
			restore.RecoverOptions{FS: staging, Dir: inproc.DataDir, Staging: true}))
		for node := 1; node <= 3; node++ {
			if !slices.Contains(rep.OriginalAddresses, c.Addr(node)) {
				t.Errorf("a staging cluster would avoid only %v", rep.OriginalAddresses)
			}
		}

		moved.ConfirmMoved()
		moved.serving(1, 2, 3)
		moved.Stop(1, 2, 3)
		moved.Start(1, 2, 3)
		moved.serving(1, 2, 3)
		moved.produce(5, 5)
	})
}

func TestNodesMoveOneAtATime(t *testing.T) {
	withRecords(t, 3, func(_ *testing.T, c *trio) {
		moved, peers := c.snapshot(), slices.Clone(c.config(1).Cluster.Peers)
		for node := 1; node <= 3; node++ {
			c.Stop(node)
			peers[node-1] = config.Peer{ID: peers[node-1].ID, Addr: moved.RaftAddr(node)}
			moved.Node(node).Disk, moved.config(node).Cluster.Peers = c.Disk(node), slices.Clone(peers)
			moved.Start(node)
			moved.serving(node)
		}
		moved.produce(5, 5)
	})
}
