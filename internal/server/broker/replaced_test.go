package broker

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/transport"
)

// TestReplacedDiskComesBack puts a disk back whose data directory was replaced while it was away. The disk is not older
// than any state of it that a peer saw.
func TestReplacedDiskComesBack(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 3)
	c.records(3, 3)
	c.stop(3)
	first := c.disk(3)
	c.fs[3] = vfs.NewCrashableMem()
	c.start(3)
	c.serving(3)
	c.records(3, 3)
	c.stop(3)
	c.fs[3] = first
	c.start(3)
	c.serving(3)
	c.produce(3, 3)
	c.records(3, 6)
}

// TestReplacedDiskIsStillAVoter puts a disk back before its successor, which is registered and not caught up, has
// taken its place in the metadata group. The disk's replica there still has a leader and is current. It is about to
// be removed, so the node must not register over its successor.
func TestReplacedDiskIsStillAVoter(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 3)
	first := c.b[3].session().dataDir.ID()
	c.stop(3)
	successor := ident.DirectoryID{1, 2, 3}
	reg, err := c.b[1].session().member.Registration()
	if err != nil {
		t.Fatal(err)
	}
	reg.ClusterID, reg.Node, reg.RaftAddr = c.b[1].session().meta.Image().ClusterID, 3, c.cfg[3].Raft.Listen
	reg.DirectoryID, reg.Previous = successor, first
	if _, err := c.b[1].session().controller.Submit(t.Context(), reg); err != nil {
		t.Fatal(err)
	}
	c.start(3)
	c.serving(3)
	c.produce(3, 3)
	c.records(3, 6)
	for n := 1; n <= 3; n++ {
		if got, own := c.b[n].session().meta.Image().DirectoryIDOf(3), c.b[3].session().dataDir.ID(); got != own ||
			own == first || own == successor {
			t.Errorf("node %d has store %s for node 3, which is %s and was %s", n, got, own, first)
		}
	}
}

// TestSuccessorOutlivesAClaim starts a node on an empty disk before its peers have noticed the end of the process
// before it. They refuse the node, and it waits until they accept it.
func TestSuccessorOutlivesAClaim(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	before := c.b[3]
	addr := testkit.Addr(t)
	c.cfg[3] = testConfig(t, map[string]string{
		"node.id": "3", "raft.listen": addr, "group.partitions": "1",
		"cluster.peers": fmt.Sprintf("1@%s,2@%s,3@%s", c.cfg[1].Raft.Listen, c.cfg[2].Raft.Listen, addr),
	})
	c.fs[3], c.b[3] = vfs.NewCrashableMem(), nil
	c.start(3)
	eventually(t, "both refuse the successor", func() error {
		refused := 0
		for _, p := range c.b[3].session().tr.Peers() {
			if p.Refusal.Code == refusedNodeTaken {
				refused++
			}
		}
		if refused < 2 {
			return fmt.Errorf("%d do", refused)
		}
		return nil
	})
	before.Stop()
	if err := before.Wait(t.Context()); err != nil {
		t.Error(err)
	}
	c.serving(3)
}

// TestTakenNodeID: a peer refuses a node for longer than claimGrace because another process runs with the node's id.
// The node ends with advice, also if the peer is a node up to release 0.4.0 and sends only the text.
func TestTakenNodeID(t *testing.T) {
	for name, refusal := range map[string]error{
		"by code": transport.Refusal{Code: refusedNodeTaken, Text: "reworded"},
		"by text": errors.New("node id is taken: node 1 is running with store 1"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addrs := []string{"", testkit.Addr(t), testkit.Addr(t)}
			s := unstarted(t, testConfig(t, map[string]string{
				"raft.listen": addrs[1], "cluster.peers": fmt.Sprintf("1@%s,2@%s", addrs[1], addrs[2]),
			}))
			s.tr.Start()
			h := identity.Hello{
				Node:        2,
				DirectoryID: ident.NewDirectoryID(),
				State:       identity.Member,
				Cluster:     identity.NewClusterID(),
				Boot:        1,
				Run:         1,
				RaftAddr:    addrs[2],
			}
			fakeThat(t, refusal, h, addrs[1], nil)
			select {
			case err := <-s.fatal:
				if !strings.Contains(hint.Of(err), "choose another node.id") {
					t.Errorf("ended with %v, hint %q", err, hint.Of(err))
				}
			case <-time.After(waitTimeout):
				t.Error("the node does not end")
			}
		})
	}
}
