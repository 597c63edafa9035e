//go:build integration

package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"testing"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/segment"
)

// TestReplacedDiskComesBack puts a disk back whose data directory was replaced while it was away. The disk is not older
// than any state of it that a peer saw.
func TestReplacedDiskComesBack(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 3)
		c.records(3, 3)
		c.Stop(3)
		first := c.copyOfDisk(3)
		c.Node(3).Disk = vfs.NewCrashableMem()
		c.Start(3)
		c.serving(3)
		c.records(3, 3)
		c.Stop(3)
		c.Node(3).Disk = first
		c.Start(3)
		c.serving(3)
		c.produce(3, 3)
		c.records(3, 6)
	})
}

// TestReplacedDiskIsStillAVoter puts a disk back before its successor, which is registered and not caught up, has
// taken its place in the metadata group. The disk's replica there still has a leader and is current. It is about to
// be removed, so the node must not register over its successor.
func TestReplacedDiskIsStillAVoter(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 3)
		first := c.parts(3).dataDir.ID()
		c.Stop(3)
		successor := ident.DirectoryID{1, 2, 3}
		reg, err := c.parts(1).member.Registration()
		if err != nil {
			t.Fatal(err)
		}
		reg.ClusterID, reg.Node, reg.RaftAddr = c.parts(1).meta.Image().ClusterID, 3, c.RaftAddr(3)
		reg.DirectoryID, reg.Previous = successor, first
		if _, err := c.parts(1).controller.Submit(t.Context(), reg); err != nil {
			t.Fatal(err)
		}
		c.Start(3)
		c.serving(3)
		c.produce(3, 3)
		c.records(3, 6)
		for n := 1; n <= 3; n++ {
			if got, own := c.parts(n).meta.Image().DirectoryIDOf(3), c.parts(3).dataDir.ID(); got != own ||
				own == first || own == successor {
				t.Errorf("node %d has directory id %s for node 3, which is %s and was %s", n, got, own, first)
			}
		}
	})
}

// TestSuccessorOutlivesAClaim starts a node on an empty disk before its peers have noticed the end of the process
// before it. They refuse the node, and it waits until they accept it.
func TestSuccessorOutlivesAClaim(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	before := c.broker(3)
	addr := testkit.Addr(t)
	c.Node(3).Config = testConfig(t, map[string]string{
		"node.id": "3", "raft.listen": addr, "group.partitions": "1",
		"cluster.peers": fmt.Sprintf("1@%s,2@%s,3@%s", c.RaftAddr(1), c.RaftAddr(2), addr),
	})
	c.Node(3).Disk, c.Node(3).Process = vfs.NewCrashableMem(), nil
	c.Start(3)
	eventually(t, "both refuse the successor", func() error {
		refused := 0
		for _, p := range c.parts(3).tr.Peers() {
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
// The node ends with advice.
func TestTakenNodeID(t *testing.T) {
	t.Parallel()
	refusal := transport.Refusal{Code: refusedNodeTaken, Text: "reworded"}
	addrs := []string{"", testkit.Addr(t), testkit.Addr(t)}
	s := unstarted(t, testConfig(t, map[string]string{
		"raft.listen": addrs[1], "cluster.peers": fmt.Sprintf("1@%s,2@%s", addrs[1], addrs[2]),
	}))
	s.tr.Start()
	h := identity.Hello{
		MaxVersion:  feature.Latest,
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
	case err := <-s.Failed():
		testkit.Golden(t, "hint", hint.Of(err))
	case <-time.After(waitTimeout):
		t.Error("the node does not end")
	}
}

// TestRemovedNode removes a node while it runs. It ends with advice, also when it is started again, and does not
// disturb the others. Once it is readmitted, it joins with an empty disk under the same id.
func TestRemovedNode(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 3)
		remove := &metadata.RetireBroker{Node: 3, Forever: true}
		if _, err := c.parts(1).controller.Submit(t.Context(), remove); !errors.Is(err, metadata.ErrBrokerInUse) {
			t.Fatalf("a node with replicas: %v", err)
		}
		c.vacate(3, 1, 2)
		if _, err := c.parts(1).controller.Submit(t.Context(), remove); err != nil {
			t.Fatal(err)
		}
		for i, when := range []string{"removed while it runs", "started again"} {
			if i > 0 {
				c.Start(3)
			}
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			err := c.Wait(ctx, 3)
			cancel()
			if err == nil || errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("%s: ended with %v", when, err)
			}
			testkit.Golden(t, when, err.Error()+"\n"+hint.Of(err), testkit.MaskIDs)
			c.produce(3+i, 1)
		}
		testkit.Must(c.parts(1).controller.ReadmitNode(t.Context(), 3, false))
		c.Node(3).Disk = vfs.NewCrashableMem()
		c.Start(3)
		c.serving(1, 2, 3)
		c.produce(5, 1)
	})
}

// vacate moves all replicas of a node away: each group keeps those on the other nodes.
func (c *trio) vacate(node ident.NodeID, others ...ident.NodeID) {
	c.t.Helper()
	ctl := c.parts(int(others[0])).controller
	assign, begin := &metadata.AssignReplicas{}, &metadata.BeginMoves{}
	for p := range c.parts(int(others[0])).meta.Image().PartitionsOn(node) {
		if p.Kind != ident.KindMetadata {
			assign.RaftGroups = append(assign.RaftGroups, metadata.NewAssignment{RaftGroup: p.RaftGroup, Nodes: others})
			begin.RaftGroups = append(begin.RaftGroups, p.RaftGroup)
		}
	}
	drain := &metadata.DrainBroker{Node: node, Draining: true} // so that it keeps no witness
	for _, cmd := range []metadata.Command{drain, assign, begin} {
		if _, err := ctl.Submit(c.t.Context(), cmd); err != nil {
			c.t.Fatal(err)
		}
	}
	eventually(c.t, "the node has no replicas", func() error {
		for p := range c.parts(int(others[0])).meta.Image().PartitionsOn(node) {
			if p.Kind != ident.KindMetadata {
				return fmt.Errorf("%s: %+v", p.Name(), p)
			}
		}
		return nil
	})
}

// TestCorruptMetadataReplicaIsReplaced flips a byte in node 3's metadata checkpoint. The replica is halted, and
// a new one replaces it although the node receives no Image before that.
func TestCorruptMetadataReplicaIsReplaced(t *testing.T) {
	for what, corruption := range map[string]func(t *testing.T, fs vfs.FS, id ident.ReplicaID){
		"checkpoint": flipMetadata,
		"creation": func(t *testing.T, fs vfs.FS, _ ident.ReplicaID) {
			const name = "/data/raftlog/00000002.log"
			b := testkit.Must(vfs.ReadFile(fs, name, 1<<30))
			at := bytes.Index(b, []byte(metadata.MetaTopic))
			b[at] ^= 1
			b[at+vfs.BlockBytes] ^= 1 // the parity restores a single block
			testkit.NoErr(t, vfs.WriteFileSync(fs, name, b))
		},
	} {
		t.Run(what, func(t *testing.T) {
			inVirtualTime(t, 3, func(t *testing.T, c *trio) { corruptMetadataReplica(t, c, corruption) })
		})
	}
}

func corruptMetadataReplica(t *testing.T, c *trio, corruption func(t *testing.T, fs vfs.FS, id ident.ReplicaID)) {
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 3)
	c.records(3, 3)
	before := c.parts(3)
	old := before.host.Replica(ident.MetaRaftGroup).ID()
	topic := before.host.Replica(before.meta.Image().TopicPartition("t", 0).RaftGroup).ID()
	c.Stop(3)
	corruption(t, c.Disk(3), old)
	c.produce(3, 3)
	c.Start(3)
	eventually(t, "node 3's metadata replica is another and votes", func() error {
		s := c.parts(3)
		if s == nil {
			return errors.New("no node")
		}
		r := s.host.Replica(ident.MetaRaftGroup)
		if r == nil || r.ID() == old {
			return errors.New("the old one")
		}
		if st := r.Status(); st.State != raftgroup.StateRunning || st.Role == raftgroup.RoleLearner ||
			len(st.Members) != 3 {
			return fmt.Errorf("%v %v of %d", st.State, st.Role, len(st.Members))
		}
		if s.host.ByID(old) != nil {
			return errors.New("the old one is still here")
		}
		return nil
	})
	c.serving(3)
	c.records(3, 6)
	c.produce(6, 1)
	// No other file was changed: unreadable metadata is no reason to delete data (docs/internals/architecture.md).
	s := c.parts(3)
	p := s.meta.Image().TopicPartition("t", 0)
	if r := s.host.Replica(p.RaftGroup); r.ID() != topic || r.Status().SnapshotsInstalled != 0 {
		t.Errorf("the topic's replica is %d, was %d, with %d installs", r.ID(), topic, r.Status().SnapshotsInstalled)
	}
}

// TestLostAnswerAboutAMetadataLearner corrupts a metadata learner whose successor was named in a lost answer. The
// metadata does not know the learner any more, and the node still creates the successor.
func TestLostAnswerAboutAMetadataLearner(t *testing.T) {
	inVirtualTime(t, 2, func(t *testing.T, c *trio) {
		c.Start(1, 2)
		c.serving(1, 2)
		r := c.parts(2).host.Replica(ident.MetaRaftGroup)
		old, role := r.ID(), r.Status().Role
		if role != raftgroup.RoleLearner {
			t.Fatalf("node 2's metadata replica is a %v", role)
		}
		c.Stop(2)
		flipMetadata(t, c.Disk(2), old)
		if _, err := c.parts(1).controller.Submit(t.Context(),
			&metadata.ReplaceReplica{RaftGroup: ident.MetaRaftGroup, Replica: old, Reason: "corrupt"}); err != nil {
			t.Fatal(err)
		}
		c.Start(2)
		c.serving(2)
		if id, want := c.parts(2).host.Replica(ident.MetaRaftGroup).ID(),
			c.parts(1).meta.Image().Meta.OnNode(2).ID; id != want || id == old {
			t.Errorf("node 2 has metadata replica %d, the metadata names %d", id, want)
		}
	})
}

// flipMetadata corrupts the checkpoint of a metadata replica, and its copy.
func flipMetadata(t *testing.T, fs vfs.FS, id ident.ReplicaID) {
	flip(t, fs, fmt.Sprintf("/data/replicas/meta.%d/g1/checkpoint", id))
	flip(t, fs, fmt.Sprintf("/data/replicas/meta.%d/g1/checkpoint.copy", id))
}

// flip flips a bit in the middle of a file.
func flip(t *testing.T, fs vfs.FS, name string) {
	t.Helper()
	b, err := vfs.ReadFile(fs, name, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := vfs.WriteFileSync(fs, name, b); err != nil {
		t.Fatal(err)
	}
}

// TestScrubFindsCorruption: a flipped bit in a record that no client reads is repaired.
func TestScrubFindsCorruption(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		for i := 1; i <= 3; i++ {
			c.config(i).Node.ScrubInterval = time.Second
		}
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 10)
		c.records(2, 10)
		s := c.parts(2)
		group := s.meta.Image().TopicPartition("t", 0).RaftGroup
		flipLastByte(t, c.Disk(2), s.store.replicasDir())
		eventually(t, "the repair", func() error {
			if c.logged("repaired replica") == 0 {
				return errors.New("not yet")
			}
			return nil
		})
		c.records(2, 10)
		if _, err := s.served.partitions.Get(group).Digest(t.Context(), -1, -1); err != nil {
			t.Error(err)
		}
		if found := corruptionOf(t, c.broker(2)); found["scrub"] != 1 || len(found) != 6 || found["read"] != 0 {
			t.Errorf("counted corruption: %v", found)
		}
		testkit.Golden(t, "corruption", c.broker(2).Source().Replicas().Corruption, testkit.MaskTimes,
			testkit.MaskPattern(`(t-0: ).*`, "${1}<cause>"))
		if found := corruptionOf(t, c.broker(1)); len(found) != 6 || found["scrub"] != 0 ||
			c.broker(1).Source().Replicas().Corruption != "" {
			t.Errorf("another node counted corruption: %v", found)
		}
	})
}

// corruptionOf returns the metric chronik_broker_damage_total of a node by kind.
func corruptionOf(t *testing.T, b *Broker) map[string]float64 {
	t.Helper()
	families, err := b.reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]float64{}
	for _, f := range families {
		if f.GetName() != "chronik_broker_damage_total" {
			continue
		}
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if l.GetName() == "kind" {
					found[l.GetValue()] = m.GetCounter().GetValue()
				}
			}
		}
	}
	return found
}

// flipLastByte changes the last byte of the only segment below dir.
func flipLastByte(t *testing.T, fs vfs.FS, dir string) {
	t.Helper()
	names, err := vfs.List(fs, dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		full := path.Join(dir, name)
		if st, err := fs.Stat(full); err == nil && st.IsDir() {
			flipLastByte(t, fs, full)
		}
		if name != segment.FileName(0) {
			continue
		}
		f, err := fs.OpenReadWrite(full)
		if err != nil {
			t.Fatal(err)
		}
		st, err := f.Stat()
		b := make([]byte, 1)
		if err == nil {
			_, err = f.ReadAt(b, st.Size()-1)
		}
		b[0] ^= 1
		if err == nil {
			_, err = f.WriteAt(b, st.Size()-1)
		}
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
